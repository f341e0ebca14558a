//! The last values of the keys of a bucket: all of them, or the newest ones and a sample of the others.
//!
//! Counts can't show which message has replaced which. A value is gone without a loss only if its own subject has a newer one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::holdings::is_set;
use crate::jetstream::SUBJECTS_PER_PAGE;
use lifeboat_archive::model::{Retention, RetentionPolicy};
use lifeboat_archive::{Expiry, Message, Sequences};

/// The number of values that a point stores.
pub(super) const STORED_VALUES: usize = 256;
/// The number of values that an audit takes from an archive. It lists no more subjects.
#[expect(clippy::cast_possible_truncation, reason = "it fits 32 bits")]
pub(super) const READ_VALUES: usize = SUBJECTS_PER_PAGE as usize;
/// If not all values fit, one in this many is chosen for being new. A rollback hits those, and a purge any.
const NEWEST_SHARE: usize = 4;

/// The newest message of each subject that has changed after a sequence, and of some others.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct LastValues {
    after: u64,
    /// The sequence of each, and the [digest](subject_digest) of its subject.
    #[serde(with = "pairs_as_text")]
    pub(crate) values: Vec<(u64, u64)>,
    /// The sequences of the values that describe an object, each with that of its first chunk.
    #[serde(default, with = "pairs_as_text", skip_serializing_if = "Vec::is_empty")]
    objects: Vec<(u64, u64)>,
    /// The sequences of these chunks and of the first ones of uploads, each with the digest of its subject.
    #[serde(default, with = "pairs_as_text", skip_serializing_if = "Vec::is_empty")]
    chunks: Vec<(u64, u64)>,
}

/// Writes `1:ff 2:a0`. Points limit the number of their JSON values.
mod pairs_as_text {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(all: &[(u64, u64)], to: S) -> Result<S::Ok, S::Error> {
        let all = all
            .iter()
            .map(|(left, right)| format!("{left:x}:{right:x}"));
        to.serialize_str(&Vec::from_iter(all).join(" "))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<(u64, u64)>, D::Error> {
        let number = |text| u64::from_str_radix(text, 16).ok();
        let text = String::deserialize(from)?;
        let pairs = text.split_whitespace().map(|pair| {
            let (left, right) = pair.split_once(':')?;
            number(left).zip(number(right))
        });
        let pairs: Option<_> = pairs.collect();
        pairs.ok_or_else(|| D::Error::custom("expected pairs of hexadecimal numbers"))
    }
}

impl LastValues {
    /// No values are known up to this sequence.
    pub(super) fn unknown_until(after: u64) -> Self {
        Self {
            after,
            ..Self::default()
        }
    }

    pub(crate) fn has_objects(&self) -> bool {
        !self.objects.is_empty()
    }

    /// Whether it has every last value among these messages.
    pub(crate) fn covers(&self, sequences: &Sequences) -> bool {
        let known = self.values.iter().chain(&self.chunks).map(|one| one.0);
        (sequences - Sequences::from_iter(known)).rank(self.after) == 0
    }

    /// Returns the chunks that a stream lacks of the objects that it still describes. Clients replace the description first.
    pub(crate) fn lost_chunks<'a>(
        &'a self,
        stored: &'a Sequences,
    ) -> impl Iterator<Item = u64> + 'a {
        let kept = self.objects.iter().filter(|(own, _)| stored.contains(*own));
        kept.map(|(_, chunk)| *chunk)
            .filter(|chunk| !stored.contains(*chunk))
    }
}

/// Whether a message only says that a key was deleted. Clients remove such markers when they compact a bucket.
fn is_marker(message: &Message<'_>) -> bool {
    !message.headers.is_empty() && matches!(message.header("KV-Operation"), Some("DEL" | "PURGE"))
}

/// Returns the digest of the subject of an object's chunks, if a message describes one.
fn chunks_of(message: &Message<'_>) -> Option<u64> {
    let subject = std::str::from_utf8(message.subject).ok()?;
    let (store, _) = subject.strip_prefix("$O.")?.split_once(".M.")?;
    let object: Value = serde_json::from_slice(message.payload).ok()?;
    let id = object["nuid"]
        .as_str()
        .filter(|_| object["deleted"] != true && object["chunks"].as_u64() > Some(0))?;
    Some(subject_digest(format!("$O.{store}.C.{id}").as_bytes()))
}

/// Returns 48 bits of FNV-1a, which readers of JSON keep exactly. Points store it, so it must not change.
pub(crate) fn subject_digest(subject: &[u8]) -> u64 {
    let hash = subject
        .iter()
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
        });
    (hash ^ (hash >> 48)) & ((1 << 48) - 1)
}

/// Whether servers remove messages of a stream for newer ones of the same subject, and keep those.
pub(crate) fn replaces_values(config: &Map<String, Value>) -> bool {
    let limits = Retention::from_config(config);
    limits.policy == RetentionPolicy::Limits
        && (limits.per_subject.is_some() || is_set(config, "allow_rollup_hdrs"))
        && !is_set(config, "allow_msg_schedules")
}

/// Whether a rollup can replace all messages of a stream. Clients of buckets roll up only single subjects.
pub(super) fn can_roll_up_all(config: &Map<String, Value>) -> bool {
    let name = config.get("name").and_then(Value::as_str);
    is_set(config, "allow_rollup_hdrs")
        && !name.is_some_and(|name| name.starts_with("KV_") || name.starts_with("OBJ_"))
}

/// Whether servers can also remove all messages before a sequence.
pub(crate) fn can_remove_oldest(config: &Map<String, Value>) -> bool {
    let limits = Retention::from_config(config);
    (limits.age_ns.or(limits.messages).or(limits.bytes)).is_some() || can_roll_up_all(config)
}

/// Collects [`LastValues`] from messages in the order of their sequences.
pub(crate) struct ValueCollector {
    capacity: usize,
    after: u64,
    by_digest: BTreeMap<u64, u64>,
    /// The earlier values whose subjects have had no newer message so far.
    unchanged: BTreeMap<u64, u64>,
    /// The first chunks of objects, by the digests of their subjects.
    chunks: BTreeMap<u64, u64>,
    objects: BTreeMap<u64, u64>,
    /// The sequences of all [markers](is_marker) that were added.
    pub(super) markers: Sequences,
}

impl ValueCollector {
    /// Returns nothing unless the stream [replaces values](replaces_values).
    pub(super) fn new(config: &Map<String, Value>, capacity: usize) -> Option<Self> {
        replaces_values(config).then(|| Self {
            capacity,
            after: 0,
            by_digest: BTreeMap::new(),
            unchanged: BTreeMap::new(),
            chunks: BTreeMap::new(),
            objects: BTreeMap::new(),
            markers: Sequences::default(),
        })
    }

    /// Takes the values of the previous backup. `is_incremental` is whether their messages will not be added again.
    pub(super) fn follow(&mut self, earlier: &LastValues, is_incremental: bool) {
        let values = earlier.values.iter();
        self.unchanged = values
            .map(|(sequence, digest)| (*digest, *sequence))
            .collect();
        if is_incremental {
            (self.after, self.by_digest) = (earlier.after, self.unchanged.clone());
            self.objects.extend(earlier.objects.iter().copied());
            (self.chunks).extend(earlier.chunks.iter().map(|(own, digest)| (*digest, *own)));
        }
    }

    pub(super) fn add(&mut self, message: &Message<'_>) {
        let (digest, sequence) = (subject_digest(message.subject), message.sequence);
        if self
            .unchanged
            .get(&digest)
            .is_some_and(|own| *own < sequence)
        {
            self.unchanged.remove(&digest);
        }
        let is_marker = is_marker(message);
        self.markers.extend(is_marker.then_some(sequence));
        if is_marker || Expiry::has_own_ttl(message) {
            self.by_digest.remove(&digest);
        } else if message.subject.starts_with(b"$O.") && message.header("Nats-Rollup").is_none() {
            // Clients purge the chunks of an object when they replace it.
            self.chunks.entry(digest).or_insert(sequence);
        } else {
            self.by_digest.insert(digest, sequence);
            match chunks_of(message).map(|own| self.chunks.get(&own)) {
                Some(Some(chunk)) => _ = self.objects.insert(sequence, *chunk),
                Some(None) => self.after = sequence,
                None => {}
            }
        }
        let sizes = [self.by_digest.len(), self.objects.len(), self.chunks.len()];
        if sizes.into_iter().max() > Some(self.capacity * 2) {
            self.shrink();
        }
    }

    /// The sample depends only on the subjects, so later points follow the same keys.
    fn shrink(&mut self) {
        let newest = self.capacity / NEWEST_SHARE;
        if self.by_digest.len() > self.capacity {
            let mut all = Vec::from_iter(std::mem::take(&mut self.by_digest));
            all.sort_unstable_by_key(|(_, sequence)| Reverse(*sequence));
            // Similar subjects have similar digests.
            all[newest..].sort_unstable_by_key(|one| one.0.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            self.after = (all.drain(self.capacity..)).fold(self.after, |last, one| last.max(one.1));
            self.by_digest.extend(all);
        }
        let kept = Sequences::from_iter(self.by_digest.values().copied());
        self.objects.retain(|sequence, _| kept.contains(*sequence));
        let described = BTreeSet::from_iter(self.objects.values().copied());
        let all = BTreeSet::from_iter(self.chunks.values().copied());
        let oldest = Vec::from_iter(all.difference(&described));
        let oldest = oldest.into_iter().nth_back(newest).copied();
        (self.chunks).retain(|_, own| described.contains(own) || Some(*own) > oldest);
    }

    /// Returns the values among the `live` messages, and the earlier ones that are gone without a newer one.
    pub(super) fn finish(mut self, live: &Sequences) -> (LastValues, Sequences) {
        for all in [&mut self.by_digest, &mut self.chunks] {
            all.retain(|_, own| live.contains(*own));
        }
        self.objects.retain(|_, chunk| live.contains(*chunk));
        self.shrink();
        let by_sequence = |all: BTreeMap<u64, u64>| {
            let all = all.into_iter().map(|(digest, own)| (own, digest));
            Vec::from_iter(BTreeSet::from_iter(all))
        };
        let values = LastValues {
            after: self.after,
            values: by_sequence(self.by_digest),
            objects: Vec::from_iter(self.objects),
            chunks: by_sequence(self.chunks),
        };
        (
            values,
            Sequences::from_iter(self.unchanged.into_values()) - live,
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn collect(
        earlier: &LastValues,
        (first, keys): (u64, &str),
        live: &[u64],
    ) -> (LastValues, Vec<u64>) {
        let config = json!({ "max_msgs_per_subject": 1 });
        let mut collector = ValueCollector::new(config.as_object().unwrap(), 4).unwrap();
        collector.follow(earlier, true);
        for (sequence, key) in (first..).zip(keys.split(' ')) {
            collector.add(&Message {
                sequence,
                subject: key.as_bytes(),
                headers: b"",
                payload: b"",
                time_ns: 0,
            });
        }
        let (values, lost) = collector.finish(&live.iter().copied().collect());
        (values, lost.iter().collect())
    }

    #[test]
    fn finds_the_values_without_a_successor() {
        let (first, _) = collect(&LastValues::default(), (1, "a e a"), &[2, 3]);
        let stored = json!({ "after": 0, "values": "2:d84c86014aa3 3:dc4c860143ef" });
        assert_eq!(json!(first), stored);
        assert_eq!(LastValues::deserialize(stored).unwrap(), first);
        assert_eq!(collect(&first, (4, "a e"), &[4, 5]).1, [0; 0]);
        assert_eq!(collect(&first, (4, "a f"), &[2, 4, 5]).1, [0; 0]);
        assert_eq!(collect(&first, (4, "a f"), &[4, 5]).1, [2]);
    }

    #[test]
    fn knows_which_values_it_has_dropped() {
        let live = Vec::from_iter(1..=10);
        let (kept, _) = collect(&LastValues::default(), (1, "a b c d e f g h i j"), &live);
        let covered = live
            .iter()
            .filter(|one| kept.covers(&Sequences::from([**one])));
        let covered = Vec::from_iter(covered.copied());
        assert_eq!(covered, Vec::from_iter(kept.values.iter().map(|one| one.0)));
        assert_eq!((covered.len(), covered.last()), (4, Some(&10)));
    }
}
