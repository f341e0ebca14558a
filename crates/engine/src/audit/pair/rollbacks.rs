//! Finds the rollbacks and purges that later messages hide from the counts.
//!
//! After a rollback, a stream lacks the last message of its backup, and older ones have returned. A crash can bring those back
//! too, but keeps the last one. After either, a bucket lacks values that nothing has replaced.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::{MAX_EARLIER_READS, Pair};
use crate::audit::absence::{Absence, AbsenceKind};
use crate::backup::{LastValues, replaces_values, subject_digest};
use crate::jetstream::{Connection, Lookup, ReadAhead, RequestError, StreamInfo};
use lifeboat_archive::Sequences;
use lifeboat_archive::model::{Retention, count};

/// The number of subjects that are read before the bytes are counted again, and the most bytes for one stream.
const SUBJECTS_AT_ONCE: usize = 64;
const MAX_READ_BYTES: usize = 64 << 20;
/// The most subjects of one stream whose first message is read.
const MAX_READ_SUBJECTS: usize = 4096;

const UNCOMPARED_KEYS: &str = "whether these buckets were rolled back or purged, because not all keys that have changed since their backup could be compared";
const FINISHED_JOBS: &str = "whether these queues were rolled back, because the last job of their backup is gone, as if it were done";

/// What the search for a rollback has found.
pub(super) enum Rollback {
    None,
    Found(Box<Absence>),
    /// Why a backup was not compared completely.
    Unproved(&'static str),
}

/// The first message of a subject.
#[derive(Clone, Copy)]
struct First {
    sequence: u64,
    is_rollup: bool,
}

/// A message of a backup that a bucket may lack.
struct Suspect {
    sequence: u64,
    /// Not set for the chunk of an object that still exists, which nothing replaces.
    digest: Option<u64>,
    /// Whether no later message of the backup is left, so that a rollback can have brought back an older value.
    is_late: bool,
}

/// What was read of a stream. All of its backups use it.
struct Present<'a> {
    connection: Connection,
    info: &'a StreamInfo,
    config: &'a Map<String, Value>,
    stored: Sequences,
    /// Whether `stored` has all of its sequences, and no others.
    is_listed: bool,
    /// The name and the number of messages of each subject, by its digest.
    subjects: BTreeMap<u64, (String, u64)>,
    /// By the same digests. Not set for a subject without messages.
    firsts: BTreeMap<u64, Option<First>>,
}

impl Pair<'_> {
    /// The newest backup comes first.
    pub(super) async fn find_rollback(
        pairs: &[Self],
        connection: &Connection,
        info: &StreamInfo,
    ) -> Result<Rollback, RequestError> {
        let Some(config) = info.config.as_object() else {
            return Ok(Rollback::None);
        };
        let (is_bucket, state) = (replaces_values(config), info.state);
        let recent = pairs.iter().take(1 + MAX_EARLIER_READS);
        let recent = Vec::from_iter(recent.filter_map(|one| {
            let newest = one.baseline.live().max()?;
            (!one.baseline.has_expired_in(info)).then_some((one, newest))
        }));
        let can_return = |one: &(_, u64)| state.has_gaps() && state.first_seq < one.1;
        let ends = (recent.iter().any(|one| is_bucket || can_return(one)))
            .then(|| Vec::from_iter(recent.iter().map(|one| one.1)));
        let mut present = Present::read(connection, (info, config), ends).await?;
        let stored = &present.stored;
        let (mut suspects, mut outcome) = (Vec::new(), Rollback::None);
        for (one, newest) in recent {
            let returned = one.baseline.count_returned(stored);
            // An incomplete backup lacks messages that were never removed.
            if returned > 0 && one.backup.missing.is_empty() {
                return Ok(one.found(&format!(
                    "it lacks the last message of its backup, and has {} again that it had removed before, as after a rollback",
                    count(returned, "message")
                ), false));
            }
            let kept = (stored.rank(newest).checked_sub(1)).and_then(|rank| stored.select(rank));
            let (kept, last) = (kept.unwrap_or(0), one.baseline.last_values());
            let last = last.filter(|_| !one.baseline.has_other_limits_than(info));
            let is_queue = config.get("retention").is_some_and(|one| one != "limits");
            if is_queue && one.backup == pairs[0].backup && kept < newest {
                outcome = Rollback::Unproved(FINISHED_JOBS);
            } else if is_bucket && !present.can_compare(one, last) {
                outcome = Rollback::Unproved(UNCOMPARED_KEYS);
            }
            suspects.extend(last.map(|last| (*one, present.find_suspects(last, kept))));
        }
        let all = Vec::from_iter(suspects.iter().flat_map(|(_, own)| own));
        if !all.is_empty() && !present.read_subjects(&all).await? {
            outcome = Rollback::Unproved(UNCOMPARED_KEYS);
        }
        for (one, suspects) in suspects {
            match present.find_lost_values(one, &suspects).await? {
                Rollback::None => {}
                Rollback::Found(absence) => return Ok(Rollback::Found(absence)),
                Rollback::Unproved(reason) => outcome = Rollback::Unproved(reason),
            }
        }
        Ok(outcome)
    }

    fn found(self, what: &str, is_critical: bool) -> Rollback {
        let absence = self.absence(AbsenceKind::MessagesGone, what, is_critical);
        Rollback::Found(Box::new(absence))
    }
}

impl<'a> Present<'a> {
    /// Lists its sequences if there are `ends`. If its gaps are too many for that, it has only its first one, and the last one up
    /// to each end.
    async fn read(
        connection: &Connection,
        (info, config): (&'a StreamInfo, &'a Map<String, Value>),
        ends: Option<Vec<u64>>,
    ) -> Result<Self, RequestError> {
        let (mut connection, stream) = (connection.clone(), info.name());
        let (mut stored, mut is_listed) = (Sequences::default(), false);
        if let Some(ends) = ends {
            connection = connection.guarded(info).await;
            let listing = connection.list_sequences(stream, None).await?;
            (stored, is_listed) = (listing.sequences, listing.is_exact);
            if !is_listed {
                stored = Sequences::from_iter(stored.min());
                for end in ends {
                    let last = connection.message_up_to(stream, end).await?;
                    stored.extend(last.map(|one| one.sequence));
                }
            }
        } else {
            stored.insert_range(info.state.first_seq..=info.state.last_seq);
        }
        Ok(Self {
            connection,
            info,
            config,
            stored,
            is_listed,
            subjects: BTreeMap::new(),
            firsts: BTreeMap::new(),
        })
    }

    /// Whether the last values of a backup include all that the stream can have lost.
    fn can_compare(&self, pair: &Pair<'_>, last: Option<&LastValues>) -> bool {
        let gone = pair.baseline.lacking_in(&self.stored);
        last.map_or(gone.is_empty(), |last| {
            last.covers(&gone) && (self.is_listed || !last.has_objects())
        })
    }

    /// `kept` is the last message of the backup that it still has. The newest value comes first.
    fn find_suspects(&self, last: &LastValues, kept: u64) -> Vec<Suspect> {
        let values = last
            .values
            .iter()
            .rev()
            .filter(|one| !self.stored.contains(one.0));
        let values = values.map(|(sequence, digest)| (*sequence, Some(*digest)));
        let chunks = last.lost_chunks(&self.stored).filter(|_| self.is_listed);
        let all = values.chain(chunks.map(|sequence| (sequence, None)));
        Vec::from_iter(all.map(|(sequence, digest)| Suspect {
            sequence,
            digest,
            is_late: sequence > kept,
        }))
    }

    async fn find_lost_values(
        &self,
        pair: Pair<'_>,
        suspects: &[Suspect],
    ) -> Result<Rollback, RequestError> {
        let describe = |what: String| {
            format!(
                "it lacks {what}, which no newer one has replaced, as after a rollback or a purge"
            )
        };
        let mut gone = Sequences::default();
        for one in suspects {
            let known = (one.digest).map(|digest| (digest, self.firsts.get(&digest)));
            let is_gone = match known {
                None | Some((_, Some(None))) => true,
                Some((_, Some(Some(first)))) if one.is_late && first.sequence < one.sequence => {
                    return Ok(pair.found(&describe(format!("message {}", one.sequence)), false));
                }
                // It takes requests, and one is enough.
                Some((digest, Some(Some(first)))) if one.is_late && gone.is_empty() => {
                    self.lacks_successors(digest, *first).await?
                }
                Some(_) => false,
            };
            gone.extend(is_gone.then_some(one.sequence));
        }
        let Some(newest) = gone.max() else {
            return Ok(Rollback::None);
        };
        if pair.baseline.has_used_ttls(self.config) {
            return Ok(Rollback::Unproved(UNCOMPARED_KEYS));
        }
        let first = self.connection.next_message(self.info.name(), 1).await?;
        let first = first.map_or(u64::MAX, |one| one.sequence);
        let stream = (&self.connection, self.info);
        let lost = pair.baseline.count_unevicted(stream, gone, first).await;
        let what = match lost {
            0 => return Ok(Rollback::None),
            1 => format!("message {newest}"),
            _ => format!("{lost} messages, such as message {newest}"),
        };
        Ok(pair.found(&describe(what), pair.is_most(lost)))
    }

    /// Finds the subjects that are gone, and reads the first messages of the late ones. Returns whether that was possible.
    async fn read_subjects(&mut self, suspects: &[&Suspect]) -> Result<bool, RequestError> {
        let stream = self.info.name();
        let Some(listed) = self.connection.count_by_subject(stream).await? else {
            return Ok(false);
        };
        let listed = (listed.into_iter()).map(|one| (subject_digest(one.0.as_bytes()), one));
        self.subjects = listed.collect();
        let digests = suspects.iter().filter_map(|one| one.digest);
        let absent = digests.filter(|one| !self.subjects.contains_key(one));
        self.firsts = absent.map(|digest| (digest, None)).collect();
        let late = Vec::from_iter(
            suspects
                .iter()
                .filter_map(|one| one.digest.filter(|_| one.is_late)),
        );
        let read = BTreeSet::from_iter(late.iter().take(MAX_READ_SUBJECTS));
        self.subjects.retain(|digest, _| read.contains(digest));
        let (mut read_ahead, mut bytes) = (ReadAhead::new(&self.connection), 0);
        for part in Vec::from_iter(&self.subjects).chunks(SUBJECTS_AT_ONCE) {
            if bytes > MAX_READ_BYTES {
                return Ok(false);
            }
            let lookups = Vec::from_iter(part.iter().map(|one| (&*one.1.0, Lookup::From(1))));
            let reads =
                self.connection
                    .look_up(stream, &lookups, &mut read_ahead, |index, found| {
                        bytes += found.as_ref().map_or(0, |one| one.payload.len());
                        // A server that lists a subject and does not find it proves nothing.
                        let first = found.map(|one| First {
                            sequence: one.sequence,
                            is_rollup: one.header("Nats-Rollup").is_some(),
                        });
                        self.firsts
                            .extend(first.map(|one| (*part[index].0, Some(one))));
                    });
            reads.await?;
        }
        Ok(late.iter().all(|digest| self.firsts.contains_key(digest)))
    }

    /// Whether a subject has too few messages to have replaced an earlier one.
    async fn lacks_successors(&self, digest: u64, first: First) -> Result<bool, RequestError> {
        let Some((subject, listed)) = self.subjects.get(&digest) else {
            return Ok(true);
        };
        let (stream, history) = (
            self.info.name(),
            Retention::from_config(self.config).per_subject,
        );
        let is_short = |messages| history.is_none_or(|history| messages < history);
        if first.is_rollup || !is_short(*listed) {
            return Ok(false);
        }
        // No rollup has come before the count if its first message is still there afterwards.
        let messages = self.connection.count_subject(stream, subject).await?;
        let kept = self.connection.message_at(stream, first.sequence).await?;
        Ok(is_short(messages) && kept.is_some())
    }
}
