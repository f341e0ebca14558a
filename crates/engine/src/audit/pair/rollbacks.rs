//! Finds the rollbacks and purges that later messages hide from the counts.
//!
//! After a rollback, a stream lacks the last message of its backup, and older ones have returned. A crash can bring those back
//! too, but keeps the last one. After either, a bucket lacks values that nothing has replaced.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::{MAX_EARLIER_READS, Pair};
use crate::audit::absence::{Absence, AbsenceKind};
use crate::backup::{LastValues, can_remove_oldest, replaces_values, subject_digest};
use crate::jetstream::{Connection, Lookup, ReadAhead, RequestError, StreamInfo};
use lifeboat_archive::Sequences;
use lifeboat_archive::model::{Retention, count};

/// The number of subjects that are read before the bytes are counted again, and the most bytes for one stream.
const SUBJECTS_AT_ONCE: usize = 64;
const MAX_READ_BYTES: usize = 64 << 20;

const UNCOMPARED_KEYS: &str = "whether these buckets were rolled back or purged, because not all keys that have changed since their backup could be compared";
const FINISHED_JOBS: &str = "whether these queues were rolled back, because the last job of their backup is gone, as if it were done";

/// What the search for a rollback has found.
pub(super) enum Rollback {
    None,
    Found(Box<Absence>),
    /// Why the newest backup was not compared completely.
    Unproved(&'static str),
}

/// The first message of a subject.
#[derive(Clone, Copy)]
struct First {
    sequence: u64,
    is_rollup: bool,
}

/// A message of a backup that a bucket may lack.
struct Suspect<'p> {
    pair: &'p Pair<'p>,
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
        let mut present = Present {
            connection: connection.clone(),
            info,
            config,
            stored: Sequences::default(),
            is_listed: true,
            subjects: BTreeMap::new(),
            firsts: BTreeMap::new(),
        };
        let can_return = |one: &(_, u64)| state.has_gaps() && state.first_seq < one.1;
        if recent.iter().any(|one| is_bucket || can_return(one)) {
            present.connection = connection.guarded(info).await;
            (present.list(Vec::from_iter(recent.iter().map(|one| one.1)))).await?;
        } else {
            present
                .stored
                .insert_range(state.first_seq..=state.last_seq);
            present.is_listed = false;
        }
        let stored = &present.stored;
        let (mut suspects, mut outcome) = (Vec::new(), Rollback::None);
        for (one, newest) in recent {
            let returned = one.baseline.count_returned(stored);
            // An incomplete backup lacks messages that were never removed.
            if returned > 0 && one.backup.missing.is_empty() {
                return Ok(one.doubt(&format!(
                    "it lacks the last message of its backup, and has {} again that it had removed before, as after a rollback",
                    count(returned, "message")
                )));
            }
            let kept = (stored.rank(newest).checked_sub(1)).and_then(|rank| stored.select(rank));
            let (kept, last) = (kept.unwrap_or(0), one.baseline.last_values());
            let last = last.filter(|_| !one.baseline.has_other_limits_than(info));
            if one.backup == pairs[0].backup && kept < newest {
                if config.get("retention").is_some_and(|one| one != "limits") {
                    outcome = Rollback::Unproved(FINISHED_JOBS);
                } else if is_bucket && last.is_none_or(|last| last.after > kept) {
                    outcome = Rollback::Unproved(UNCOMPARED_KEYS);
                }
            }
            if let Some(last) = last {
                suspects.extend(present.find_suspects(one, last, kept));
            }
        }
        if !suspects.is_empty() && !present.read_subjects(&suspects).await? {
            outcome = Rollback::Unproved(UNCOMPARED_KEYS);
        }
        present.find_lost_value(suspects, outcome).await
    }

    fn doubt(self, what: &str) -> Rollback {
        Rollback::Found(Box::new(self.absence(
            AbsenceKind::MessagesGone,
            what,
            false,
        )))
    }
}

impl Present<'_> {
    /// Reads its sequences. If its gaps are too many to list, these are its first one, and the last one up to each end.
    async fn list(&mut self, ends: Vec<u64>) -> Result<(), RequestError> {
        let stream = self.info.name();
        let listing = self.connection.list_sequences(stream, None).await?;
        (self.stored, self.is_listed) = (listing.sequences, listing.is_exact);
        if !self.is_listed {
            self.stored = Sequences::from_iter(self.stored.min());
            for end in ends {
                let last = self.connection.message_up_to(stream, end).await?;
                self.stored.extend(last.map(|one| one.sequence));
            }
        }
        Ok(())
    }

    /// `kept` is the last message of the backup that it still has.
    fn find_suspects<'p>(
        &self,
        pair: &'p Pair<'p>,
        last: &LastValues,
        kept: u64,
    ) -> Vec<Suspect<'p>> {
        let values = last
            .values
            .iter()
            .rev()
            .filter(|one| !self.stored.contains(one.0));
        let values = values.map(|(sequence, digest)| (*sequence, Some(*digest)));
        let chunks = last.lost_chunks(&self.stored).filter(|_| self.is_listed);
        let all = values.chain(chunks.map(|sequence| (sequence, None)));
        Vec::from_iter(all.map(|(sequence, digest)| Suspect {
            pair,
            sequence,
            digest,
            is_late: sequence > kept,
        }))
    }

    async fn find_lost_value(
        &self,
        suspects: Vec<Suspect<'_>>,
        mut outcome: Rollback,
    ) -> Result<Rollback, RequestError> {
        let mut evicted = None;
        for Suspect {
            pair,
            sequence,
            digest,
            is_late,
        } in suspects
        {
            let mut has_older = false;
            if let Some(digest) = digest {
                let first = self.firsts.get(&digest).copied();
                let Some(first) = first.filter(|first| is_late || first.is_none()) else {
                    continue;
                };
                has_older = first.is_some_and(|first| first.sequence < sequence);
                if !has_older && !self.lacks_successors(digest, first).await? {
                    continue;
                }
            }
            let evicted = match evicted {
                Some(known) => known,
                None => *evicted.insert(self.last_evicted().await?),
            };
            if has_older || (sequence > evicted && !pair.baseline.has_used_ttls(self.config)) {
                return Ok(pair.doubt(&format!(
                    "it lacks message {sequence}, which no newer one has replaced, as after a rollback or a purge"
                )));
            } else if sequence > evicted {
                outcome = Rollback::Unproved(UNCOMPARED_KEYS);
            }
        }
        Ok(outcome)
    }

    /// Finds the subjects that are gone, and reads the first messages of the late ones. Returns whether that was possible.
    async fn read_subjects(&mut self, suspects: &[Suspect<'_>]) -> Result<bool, RequestError> {
        let stream = self.info.name();
        let Some(listed) = self.connection.count_by_subject(stream).await? else {
            return Ok(false);
        };
        let listed = (listed.into_iter()).map(|one| (subject_digest(one.0.as_bytes()), one));
        self.subjects = listed.collect();
        let digests = suspects.iter().filter_map(|one| one.digest);
        let absent = digests.filter(|one| !self.subjects.contains_key(one));
        self.firsts = absent.map(|digest| (digest, None)).collect();
        let late = BTreeSet::from_iter(
            suspects
                .iter()
                .filter_map(|one| one.digest.filter(|_| one.is_late)),
        );
        self.subjects.retain(|digest, _| late.contains(digest));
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
    async fn lacks_successors(
        &self,
        digest: u64,
        first: Option<First>,
    ) -> Result<bool, RequestError> {
        let Some((first, (subject, listed))) = first.zip(self.subjects.get(&digest)) else {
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

    /// Returns the sequence up to which limits or a rollup of all subjects can have removed every message by now.
    async fn last_evicted(&self) -> Result<u64, RequestError> {
        if !can_remove_oldest(self.config) {
            return Ok(0);
        }
        let first = self.connection.next_message(self.info.name(), 1).await?;
        Ok(first.map_or(u64::MAX, |one| one.sequence.saturating_sub(1)))
    }
}
