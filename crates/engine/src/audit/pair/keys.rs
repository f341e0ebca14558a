//! Compares the keys and objects of a bucket with those of its backups.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::backup::{
    Baseline, LastValues, Unreplaced, chunks_of, ends_history, store_of, subject_digest,
};
use crate::jetstream::{Connection, Lookup, ReadAhead, RequestError, StreamInfo};
use lifeboat_archive::Sequences;
use lifeboat_archive::model::Retention;

/// The number of subjects that are read before the bytes are counted again, and the most subjects and bytes for one stream.
const SUBJECTS_AT_ONCE: usize = 64;
const MAX_READ_SUBJECTS: usize = 4096;
const MAX_READ_BYTES: usize = 64 << 20;

/// The first message of a subject.
#[derive(Clone, Copy)]
struct First {
    sequence: u64,
    ends_history: bool,
    /// The digest of the chunks of the object that it describes.
    object: Option<u64>,
}

/// What a bucket lacks of a backup.
#[derive(Default)]
pub(super) struct Lack {
    /// The number of messages that nothing explains.
    pub(super) messages: u64,
    /// One of them.
    pub(super) sequence: u64,
    /// Whether it can lack others.
    pub(super) is_unproved: bool,
}

/// What was read of a stream. All of its backups use it.
pub(super) struct Present<'a> {
    connection: Connection,
    info: &'a StreamInfo,
    config: &'a Map<String, Value>,
    pub(super) stored: Sequences,
    /// Whether `stored` has all of its sequences, and no others.
    is_listed: bool,
    /// The name and the number of messages of each subject, by its digest.
    subjects: Option<BTreeMap<u64, (String, u64)>>,
    /// By the same digests.
    firsts: BTreeMap<u64, First>,
    read_bytes: usize,
}

impl<'a> Present<'a> {
    /// Lists its sequences if there are `ends`. If its gaps are too many for that, it has only its first one, and the last one up
    /// to each end.
    pub(super) async fn read(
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
            subjects: None,
            firsts: BTreeMap::new(),
            read_bytes: 0,
        })
    }

    /// `kept` is the last message of the backup that it still has.
    pub(super) async fn find_lack(
        &mut self,
        baseline: &Baseline,
        kept: u64,
    ) -> Result<Lack, RequestError> {
        let history = Retention::from_config(self.config).per_subject;
        let (mut lack, lacking) = (Lack::default(), baseline.lacking_in(&self.stored, history));
        let last = baseline
            .last_values()
            .filter(|_| !baseline.has_other_limits_than(self.info));
        let Some(last) = last.filter(|_| !baseline.live().is_subset(&self.stored)) else {
            lack.is_unproved = !lacking.is_empty();
            return Ok(lack);
        };
        if self.subjects.is_none() {
            let listed = self.connection.count_by_subject(self.info.name()).await?;
            let by_digest = |one: (String, u64)| (subject_digest(one.0.as_bytes()), one);
            self.subjects = listed.map(|all| all.into_iter().map(by_digest).collect());
        }
        let gone = self.gone_values(last, kept);
        let due = self.choose_subjects(last, &gone, (kept, history));
        // Without its gaps, only the existence of a key is known.
        lack.is_unproved = !self.read_firsts(&due).await?
            || !last.covers(&lacking)
            || (!self.is_listed && history != Some(1));
        let Some(subjects) = &self.subjects else {
            return Ok(lack);
        };
        let described = BTreeSet::from_iter(self.firsts.values().filter_map(|one| one.object));
        let mut unreplaced = Unreplaced::default();
        if self.is_listed {
            unreplaced.add(&last.lost_chunks(&self.stored, &described));
            unreplaced.add(&last.lost_markers(&self.stored));
        }
        for (digest, own) in gone {
            let object = last.object_of(&own);
            let Some((name, messages)) = subjects.get(&digest) else {
                // An object keeps its chunks when it gets another name.
                let may_be_renamed = |one| {
                    described.contains(&one) || (lack.is_unproved && subjects.contains_key(&one))
                };
                if !object.is_some_and(may_be_renamed) {
                    unreplaced.add(&own);
                }
                continue;
            };
            let Some(first) = self.firsts.get(&digest) else {
                continue;
            };
            if let Some(sequence) = own.max().filter(|own| first.sequence < *own) {
                (lack.messages, lack.sequence) = (1, sequence);
                return Ok(lack);
            } else if !first.ends_history && history.is_none_or(|most| *messages < most) {
                unreplaced.add_short(name, own);
            }
        }
        self.judge(baseline, unreplaced, lack).await
    }

    /// Counts the values without successors that neither limits nor TTLs explain.
    async fn judge(
        &self,
        baseline: &Baseline,
        mut unreplaced: Unreplaced,
        mut lack: Lack,
    ) -> Result<Lack, RequestError> {
        let may_have_expired = baseline.has_used_ttls(self.config);
        unreplaced.confirm(&self.connection, self.info).await?;
        let gone = unreplaced.into_sequences();
        lack.sequence = gone.max().unwrap_or(0);
        if !gone.is_empty() && may_have_expired {
            lack.is_unproved = true;
        } else if !gone.is_empty() {
            let first = self.connection.next_message(self.info.name(), 1).await?;
            let first = first.map_or(u64::MAX, |one| one.sequence);
            let stream = (&self.connection, self.info);
            lack.messages = baseline.count_unevicted(stream, gone, first).await;
        }
        Ok(lack)
    }

    /// Returns the values that are known to be gone, by the digests of their subjects.
    fn gone_values(&self, last: &LastValues, kept: u64) -> BTreeMap<u64, Sequences> {
        let mut gone = last.gone_values(&self.stored);
        if let Some(subjects) = self.subjects.as_ref().filter(|_| !self.is_listed) {
            gone.retain(|digest, own| {
                if subjects.contains_key(digest) {
                    own.remove_range(self.stored.min().unwrap_or(0)..=kept);
                }
                !own.is_empty()
            });
        }
        gone
    }

    /// Returns the subjects whose first message decides, the newest first: a rollback can have brought back an older value, a
    /// rollup can have removed the others, or an object can have a new name.
    fn choose_subjects(
        &self,
        last: &LastValues,
        gone: &BTreeMap<u64, Sequences>,
        (kept, history): (u64, Option<u64>),
    ) -> Vec<u64> {
        let Some(subjects) = &self.subjects else {
            return Vec::new();
        };
        let mut due = Vec::from_iter(gone.keys().copied().filter(|digest| {
            subjects.get(digest).is_some_and(|(_, messages)| {
                gone[digest].max() > Some(kept) || history.is_none_or(|most| *messages < most)
            })
        }));
        due.sort_by_key(|digest| Reverse(gone[digest].max()));
        if (gone.iter())
            .any(|(digest, own)| !subjects.contains_key(digest) && last.object_of(own).is_some())
        {
            let saved = last.subjects();
            let new = subjects.iter().filter(|(digest, (name, _))| {
                !saved.contains(digest) && store_of(name.as_bytes(), "M").is_some()
            });
            due.extend(new.map(|(digest, _)| *digest));
        }
        due
    }

    /// Returns whether the subjects were listed, and the first messages of all of these were read.
    async fn read_firsts(&mut self, due: &[u64]) -> Result<bool, RequestError> {
        let Some(subjects) = &self.subjects else {
            return Ok(false);
        };
        let unread = Vec::from_iter(due.iter().filter(|one| !self.firsts.contains_key(one)));
        let (stream, mut read_ahead) = (self.info.name(), ReadAhead::new(&self.connection));
        for part in unread.chunks(SUBJECTS_AT_ONCE) {
            if self.read_bytes > MAX_READ_BYTES || self.firsts.len() >= MAX_READ_SUBJECTS {
                break;
            }
            let lookups =
                Vec::from_iter(part.iter().map(|one| (&*subjects[one].0, Lookup::From(1))));
            let reads =
                self.connection
                    .look_up(stream, &lookups, &mut read_ahead, |index, found| {
                        // A server that lists a subject and does not find it proves nothing.
                        if let Some(one) = found {
                            self.read_bytes += one.payload.len();
                            let first = First {
                                sequence: one.sequence,
                                ends_history: ends_history(|name| one.header(name)),
                                object: chunks_of(one.subject.as_bytes(), &one.payload)
                                    .map(|own| own.0),
                            };
                            self.firsts.insert(*part[index], first);
                        }
                    });
            reads.await?;
        }
        Ok(due.iter().all(|digest| self.firsts.contains_key(digest)))
    }
}
