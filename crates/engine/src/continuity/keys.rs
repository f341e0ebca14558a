//! Finds the saved keys and objects that a running bucket lacks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::last_values::{LastValues, chunks_of, ends_history, store_of, subject_digest};
use super::unreplaced::Unreplaced;
use lifeboat_client::internal::{Connection, Lookup, ReadAhead, RequestError, StreamInfo};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::continuity::{KeyChanges, Sighting};

/// The number of subjects that are read before the bytes are counted again, and the most subjects and bytes for one stream.
const SUBJECTS_AT_ONCE: usize = 64;
const MAX_READ_SUBJECTS: usize = 4096;
const MAX_READ_BYTES: usize = 64 << 20;

struct Subject {
    name: String,
    messages: u64,
}

/// The first message of a subject.
struct First {
    sequence: u64,
    ends_history: bool,
    /// The digest of the chunks of the object that it describes.
    object: Option<u64>,
}

/// What was read of a bucket, by the digests of its subjects. The comparisons with all of its backups share that.
#[derive(Default)]
pub(super) struct KeyReader {
    /// Not set if they are too many to list.
    subjects: Option<BTreeMap<u64, Subject>>,
    firsts: BTreeMap<u64, First>,
    read_bytes: usize,
}

/// The saved values that are gone, whether or not newer ones have replaced them.
struct GoneValues<'a> {
    saved: &'a LastValues,
    by_subject: BTreeMap<u64, Sequences>,
    /// The last saved message that the bucket still has.
    last_kept: u64,
    history: Option<u64>,
}

impl GoneValues<'_> {
    fn has_room(&self, subject: &Subject) -> bool {
        self.history
            .is_none_or(|history| subject.messages < history)
    }
}

impl KeyReader {
    pub(super) async fn compare(
        &mut self,
        login: &Connection,
        info: &StreamInfo,
        saved: &LastValues,
        earlier: &Sighting,
        later: &Sighting,
    ) -> Result<KeyChanges, RequestError> {
        if self.subjects.is_none() {
            let listed = login.count_by_subject(info.name()).await?;
            let by_digest = |(name, messages): (String, u64)| {
                (subject_digest(name.as_bytes()), Subject { name, messages })
            };
            self.subjects = listed.map(|subjects| subjects.into_iter().map(by_digest).collect());
        }
        if self.subjects.is_none() {
            return Ok(KeyChanges::default());
        }
        let gone = self.find_gone_values(saved, later);
        let decisive = self.choose_subjects(&gone);
        self.read_firsts(login, info.name(), &decisive).await?;
        // Without the list of sequences, only the existence of a key is known.
        let is_complete = decisive
            .iter()
            .all(|digest| self.firsts.contains_key(digest))
            && saved.covers_removals(earlier, later)
            && (later.live.is_some() || gone.history == Some(1));
        let mut unreplaced = self.find_unreplaced(&gone, later.live.as_ref(), is_complete);
        unreplaced.confirm(login, info).await?;
        Ok(unreplaced.into_changes(is_complete))
    }

    fn subject(&self, digest: u64) -> Option<&Subject> {
        self.subjects.as_ref()?.get(&digest)
    }

    fn find_gone_values<'a>(&self, saved: &'a LastValues, later: &Sighting) -> GoneValues<'a> {
        let last_kept = later.answers.witness.map_or(0, |witness| witness.sequence);
        let mut by_subject = saved.gone_values(later.live.as_ref().unwrap_or(&Sequences::new()));
        if later.live.is_none() {
            by_subject.retain(|digest, values| {
                if self.subject(*digest).is_some() {
                    let last = if last_kept == 0 { u64::MAX } else { last_kept };
                    values.remove_range(later.counts.first_sequence..=last);
                }
                !values.is_empty()
            });
        }
        GoneValues {
            saved,
            by_subject,
            last_kept,
            history: later.rules.limits.per_subject,
        }
    }

    /// Returns the subjects whose first message decides, the newest first: a rollback can have brought back an older value, a
    /// rollup can have removed the others, or an object can have a new name.
    fn choose_subjects(&self, gone: &GoneValues<'_>) -> Vec<u64> {
        let mut decisive = Vec::new();
        let mut lacks_object = false;
        for (digest, values) in &gone.by_subject {
            match self.subject(*digest) {
                Some(subject) if values.max() > Some(gone.last_kept) || gone.has_room(subject) => {
                    decisive.push(*digest)
                }
                Some(_) => {}
                None => lacks_object |= gone.saved.object_of(values).is_some(),
            }
        }
        decisive.sort_by_key(|digest| Reverse(gone.by_subject[digest].max()));
        if lacks_object {
            let known = gone.saved.subjects();
            let new_objects = self.subjects.iter().flatten().filter(|(digest, subject)| {
                !known.contains(digest) && store_of(subject.name.as_bytes(), "M").is_some()
            });
            decisive.extend(new_objects.map(|(digest, _)| *digest));
        }
        decisive
    }

    fn find_unreplaced(
        &self,
        gone: &GoneValues<'_>,
        live: Option<&Sequences>,
        is_complete: bool,
    ) -> Unreplaced {
        let described: BTreeSet<_> = self
            .firsts
            .values()
            .filter_map(|first| first.object)
            .collect();
        // An object keeps its chunks when it gets another name.
        let may_be_renamed = |chunks| {
            described.contains(&chunks) || (!is_complete && self.subject(chunks).is_some())
        };
        let mut unreplaced = Unreplaced::default();
        for (digest, values) in &gone.by_subject {
            match (self.subject(*digest), self.firsts.get(digest)) {
                (None, _) if gone.saved.object_of(values).is_some_and(may_be_renamed) => {}
                (None, _) => unreplaced.add_absent(values.clone()),
                (Some(_), Some(first)) if Some(first.sequence) < values.max() => {
                    unreplaced.add_needed(&values.max().into_iter().collect())
                }
                (Some(subject), Some(first)) if !first.ends_history && gone.has_room(subject) => {
                    unreplaced.add_short(&subject.name, values.clone())
                }
                (Some(_), _) => {}
            }
        }
        if let Some(live) = live {
            unreplaced.add_chunks(gone.saved, live);
            unreplaced.add_needed(&gone.saved.lost_chunks(live, &described));
            unreplaced.add_needed(&gone.saved.lost_markers(live));
        }
        unreplaced
    }

    async fn read_firsts(
        &mut self,
        login: &Connection,
        stream: &str,
        digests: &[u64],
    ) -> Result<(), RequestError> {
        let Some(subjects) = &self.subjects else {
            return Ok(());
        };
        let unread: Vec<_> = digests
            .iter()
            .filter(|digest| !self.firsts.contains_key(digest))
            .collect();
        let mut read_ahead = ReadAhead::new(login);
        for batch in unread.chunks(SUBJECTS_AT_ONCE) {
            if self.read_bytes > MAX_READ_BYTES || self.firsts.len() >= MAX_READ_SUBJECTS {
                break;
            }
            let lookups: Vec<_> = batch
                .iter()
                .map(|digest| (&*subjects[digest].name, Lookup::From(1)))
                .collect();
            let reads = login.look_up(stream, &lookups, &mut read_ahead, |index, found| {
                // A server that lists a subject and does not find it proves nothing.
                let Some(message) = found else { return };
                self.read_bytes += message.payload.len();
                let first = First {
                    sequence: message.sequence,
                    ends_history: ends_history(&message.headers),
                    object: chunks_of(message.subject.as_bytes(), &message.payload)
                        .map(|(chunks, _)| chunks),
                };
                self.firsts.insert(*batch[index], first);
            });
            reads.await?;
        }
        Ok(())
    }
}
