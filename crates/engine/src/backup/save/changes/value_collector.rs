//! Collects [`LastValues`] from the messages of an archive, and follows those of the previous backup.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::continuity::Unreplaced;
use crate::continuity::last_values::{
    LastValues, Run, chunks_of, ends_history, is_marker, store_of, subject_digest,
};
use lifeboat_archive::internal::{Expiry, Message};
use lifeboat_client::internal::SUBJECTS_PER_PAGE;
use lifeboat_model::internal::effects::Rollup;
use lifeboat_model::internal::{RemovalRules, Sequences};

/// The number of subjects that a point stores.
pub(super) const STORED_VALUES: usize = 256;
/// The number of subjects that an audit takes from an archive. It lists no more.
#[expect(clippy::cast_possible_truncation, reason = "it fits 32 bits")]
pub(super) const READ_VALUES: usize = SUBJECTS_PER_PAGE as usize;
/// If not all subjects fit, one in this many is chosen for being new. A rollback hits those, and a purge any.
const NEWEST_SHARE: usize = 4;
/// The most runs of sequences that are kept for each subject, on average and at all.
const MEAN_RUNS: usize = 5;
const MAX_RUNS: usize = 64;

/// The first and last sequences of the runs of each subject, by its digest.
type Subjects = BTreeMap<u64, Vec<(u64, u64)>>;

/// What an archive has of a subject of the previous backup.
#[derive(Default)]
struct Followed {
    /// The last sequence that it had.
    last: u64,
    saved: u64,
    /// Not set if the archive has no message of it.
    name: Option<String>,
    /// The number of its later messages.
    writes: u64,
    has_ended: bool,
}

/// Takes messages in the order of their sequences.
#[derive(Default)]
pub(crate) struct ValueCollector {
    capacity: usize,
    history: Option<u64>,
    after: u64,
    values: Subjects,
    chunks: Subjects,
    objects: BTreeMap<u64, u64>,
    deletions: BTreeSet<[u64; 2]>,
    /// The number of values since the last [`Self::shrink`].
    added: usize,
    earlier: LastValues,
    followed: BTreeMap<u64, Followed>,
    /// By the digests of the earlier objects and chunks, the sequence of their newest description in the archive.
    described: BTreeMap<u64, Option<u64>>,
    /// The sequences of all [markers](is_marker) that were added.
    pub(super) markers: Sequences,
}

fn append(runs: &mut Vec<(u64, u64)>, sequence: u64) {
    match runs.last_mut() {
        Some((_, last)) if last.saturating_add(1) == sequence => *last = sequence,
        Some(_) | None => runs.push((sequence, sequence)),
    }
}

fn end_of(runs: &[(u64, u64)]) -> u64 {
    runs.last().map_or(0, |(_, last)| *last)
}

fn by_subject(runs: &[Run]) -> Subjects {
    let mut all = Subjects::new();
    for [first, last, digest] in runs {
        all.entry(*digest).or_default().push((*first, *last));
    }
    all
}

fn by_sequence(all: Subjects) -> Vec<Run> {
    let all = all.into_iter().flat_map(|(digest, runs)| {
        runs.into_iter()
            .map(move |(first, last)| [first, last, digest])
    });
    Vec::from_iter(BTreeSet::from_iter(all))
}

impl ValueCollector {
    /// Returns nothing unless the stream [replaces values](RemovalRules::replaces_values).
    pub(super) fn new(config: &Map<String, Value>, capacity: usize) -> Option<Self> {
        RemovalRules::of(config).replaces_values().then(|| Self {
            capacity,
            history: RemovalRules::of(config).limits.per_subject,
            ..Self::default()
        })
    }

    /// Takes the values of the previous backup. `is_incremental` is whether their messages will not be added again.
    pub(super) fn follow(&mut self, earlier: LastValues, is_incremental: bool) {
        for [first, last, digest] in &earlier.values {
            let own = self.followed.entry(*digest).or_default();
            own.saved = own
                .saved
                .saturating_add(last.saturating_sub(*first).saturating_add(1));
            own.last = *last;
        }
        let (objects, chunks) = (earlier.objects.iter(), earlier.chunks.iter());
        let digests = objects
            .clone()
            .map(|one| one[1])
            .chain(chunks.map(|one| one[2]));
        self.described.extend(digests.map(|digest| (digest, None)));
        if is_incremental {
            self.after = earlier.after;
            self.deletions.extend(&earlier.deletions);
            (self.values, self.chunks) = (by_subject(&earlier.values), by_subject(&earlier.chunks));
            self.objects
                .extend(objects.map(|[own, digest]| (*own, *digest)));
        }
        self.earlier = earlier;
    }

    pub(super) fn add(&mut self, message: &Message<'_>) {
        let (digest, sequence) = (subject_digest(message.subject), message.sequence);
        let has_ended = ends_history(message.headers);
        if let Some(own) = self.followed.get_mut(&digest) {
            (own.name).get_or_insert_with(|| String::from_utf8_lossy(message.subject).into_owned());
            own.writes += u64::from(own.last < sequence);
            own.has_ended |= own.last < sequence && has_ended;
        }
        let hidden = has_ended.then(|| self.values.remove(&digest)).flatten();
        if is_marker(message.headers) {
            let hides_values = self.history != Some(1) && Rollup::of(message.headers).is_none();
            self.markers.insert(sequence);
            if hides_values {
                self.add_deletion(sequence, hidden.map(|runs| end_of(&runs)));
            }
        } else if Expiry::has_own_ttl(message) {
            self.values.remove(&digest);
        } else {
            self.add_value(digest, message);
        }
    }

    /// `value` is the last one of its key, if that is followed.
    fn add_deletion(&mut self, marker: u64, value: Option<u64>) {
        self.deletions.extend(value.map(|value| [marker, value]));
        if value.is_none() && self.after > 0 {
            self.after = marker;
        }
        if self.deletions.len() > self.capacity
            && let Some([dropped, _]) = self.deletions.pop_first()
        {
            self.after = self.after.max(dropped);
        }
    }

    fn add_value(&mut self, digest: u64, message: &Message<'_>) {
        let sequence = message.sequence;
        let runs = match store_of(message.subject, "C") {
            Some(_) => self.chunks.entry(digest).or_default(),
            None => self.values.entry(digest).or_default(),
        };
        append(runs, sequence);
        if (self.history).is_some_and(|history| runs.len() as u64 > history) {
            runs.remove(0);
        } else if runs.len() > MAX_RUNS {
            self.after = self.after.max(runs.remove(0).1);
        }
        if let Some((object, has_chunks)) = chunks_of(message.subject, message.payload) {
            self.objects.insert(sequence, object);
            (self.described.entry(object)).and_modify(|own| *own = Some(sequence));
            if has_chunks && !self.chunks.contains_key(&object) {
                self.after = sequence;
            }
        }
        self.added += 1;
        if self.added > self.capacity {
            self.shrink();
        }
    }

    /// The sample depends only on the subjects, so later points follow the same keys.
    fn shrink(&mut self) {
        let mut all = Vec::from_iter(std::mem::take(&mut self.values));
        let newest = all.len().min(self.capacity / NEWEST_SHARE);
        all.sort_unstable_by_key(|(_, runs)| Reverse(end_of(runs)));
        // Similar subjects have similar digests.
        all[newest..].sort_unstable_by_key(|one| one.0.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let (mut size, mut objects) = (0, BTreeMap::new());
        for (digest, runs) in all {
            let object = self.objects.get_key_value(&end_of(&runs));
            let chunks = object.and_then(|(_, own)| self.chunks.get(own));
            size += runs.len() + chunks.map_or(0, Vec::len);
            if self.values.len() < self.capacity && size <= self.capacity * MEAN_RUNS {
                objects.extend(object.map(|(own, chunks)| (*own, *chunks)));
                self.values.insert(digest, runs);
            } else {
                self.after = self.after.max(end_of(&runs));
            }
        }
        let described = BTreeSet::from_iter(objects.values().copied());
        let uploads = self.chunks.iter().filter(|one| !described.contains(one.0));
        let uploads = BTreeSet::from_iter(uploads.map(|(_, runs)| end_of(runs)));
        let oldest = uploads.into_iter().nth_back(self.capacity / NEWEST_SHARE);
        (self.chunks)
            .retain(|digest, runs| described.contains(digest) || Some(end_of(runs)) > oldest);
        (self.objects, self.added) = (objects, 0);
    }

    fn find_unreplaced(&self, live: &Sequences) -> Unreplaced {
        let described = self
            .described
            .iter()
            .filter_map(|(digest, own)| Some((*digest, (*own)?)));
        let current = described.clone().filter(|(_, own)| live.contains(*own));
        let current = BTreeSet::from_iter(current.map(|(digest, _)| digest));
        let mut found = Unreplaced::default();
        found.add_needed(&self.earlier.lost_chunks(live, &current));
        found.add_needed(&self.earlier.lost_markers(live));
        for (digest, gone) in self.earlier.gone_values(live) {
            let Some(own) = self.followed.get(&digest) else {
                continue;
            };
            let messages = own
                .saved
                .saturating_sub(gone.len())
                .saturating_add(own.writes);
            let object = self
                .earlier
                .object_of(&gone)
                .and_then(|one| *self.described.get(&one)?);
            let is_renamed = object > gone.max();
            if own.has_ended || is_renamed || self.history.is_some_and(|most| messages >= most) {
                continue;
            }
            match &own.name {
                Some(name) => found.add_short(name, gone),
                None => found.add_absent(gone),
            }
        }
        found.add_chunks(&self.earlier, live);
        found
    }

    /// Returns the values among the `live` messages, and the earlier ones that are gone without enough newer ones.
    pub(super) fn finish(mut self, live: &Sequences) -> (LastValues, Unreplaced) {
        let unreplaced = self.find_unreplaced(live);
        for all in [&mut self.values, &mut self.chunks] {
            all.retain(|_, runs| {
                for (first, last) in std::mem::take(runs) {
                    let mut own = Sequences::default();
                    own.insert_range(first..=last);
                    (own & live).iter().for_each(|one| append(runs, one));
                }
                !runs.is_empty()
            });
        }
        self.shrink();
        self.deletions
            .retain(|both| both.iter().all(|one| live.contains(*one)));
        let values = LastValues {
            deletions: Vec::from_iter(self.deletions),
            after: self.after,
            values: by_sequence(self.values),
            objects: Vec::from_iter(self.objects.into_iter().map(<[u64; 2]>::from)),
            chunks: by_sequence(self.chunks),
        };
        (values, unreplaced)
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize as _;
    use serde_json::json;

    use super::*;

    /// Returns the values of a bucket with a history of two, and the earlier ones that are gone.
    fn collect(
        earlier: &LastValues,
        first: u64,
        keys: &str,
        live: &[u64],
    ) -> (LastValues, Vec<u64>) {
        let config = json!({ "max_msgs_per_subject": 2 });
        let mut collector = ValueCollector::new(config.as_object().unwrap(), 4).unwrap();
        collector.follow(earlier.clone(), true);
        for (sequence, key) in (first..).zip(keys.split(' ')) {
            collector.add(&Message {
                sequence,
                subject: key.as_bytes(),
                headers: b"",
                payload: b"",
                time_ns: 0,
            });
        }
        let (values, gone) = collector.finish(&live.iter().copied().collect());
        (
            values,
            gone.into_changes(true)
                .values
                .into_iter()
                .flatten()
                .collect(),
        )
    }

    #[test]
    fn finds_the_values_without_enough_successors() {
        let (first, _) = collect(&LastValues::default(), 1, "a a a", &[2, 3]);
        let stored = json!({ "after": 0, "values": "2:3:dc4c860143ef" });
        assert_eq!(json!(first), stored);
        assert_eq!(LastValues::deserialize(stored).unwrap(), first);
        assert_eq!(collect(&first, 4, "a e", &[3, 4, 5]).1, [0; 0]);
        assert_eq!(collect(&first, 4, "a a", &[4, 5]).1, [0; 0]);
        assert_eq!(collect(&first, 4, "a e", &[4, 5]).1, [2, 3]);
        assert_eq!(collect(&first, 4, "e e", &[3, 4, 5]).1, [2]);
    }

    #[test]
    fn knows_which_values_it_has_dropped() {
        let live = Vec::from_iter(1..=10);
        let (kept, _) = collect(&LastValues::default(), 1, "a b c d e f g h i j", &live);
        let covered = live
            .iter()
            .filter(|one| kept.covers(&Sequences::from([**one])));
        let covered = Vec::from_iter(covered.copied());
        assert_eq!(
            covered,
            Vec::from_iter(kept.values.iter().map(|one| one[0]))
        );
        assert_eq!((covered.len(), covered.last()), (4, Some(&10)));
    }
}
