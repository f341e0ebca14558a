//! The last values of the keys that a bucket has changed most recently.
//!
//! Counts can't show which message has replaced which. A value is gone without a loss only if its own subject has a newer one.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::holdings::is_set;
use lifeboat_archive::model::{Retention, RetentionPolicy};
use lifeboat_archive::{Expiry, Message, Sequences};

/// The number of values that a point stores.
pub(super) const STORED_VALUES: usize = 64;
/// The number of values that an audit takes from an archive.
pub(super) const READ_VALUES: usize = 4096;

/// The newest message of each subject that has changed after a sequence.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct LastValues {
    pub(crate) after: u64,
    /// The sequence of each, and the [digest](subject_digest) of its subject.
    pub(crate) values: Vec<(u64, u64)>,
    /// The sequences of the values that describe an object, each with that of its last chunk.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    objects: Vec<(u64, u64)>,
}

impl LastValues {
    /// No values are known up to this sequence.
    pub(super) fn unknown_until(after: u64) -> Self {
        Self {
            after,
            ..Self::default()
        }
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
        .filter(|_| object["deleted"] != true)?;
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

/// Whether servers can also remove all messages before a sequence. Clients of buckets roll up only single subjects.
pub(crate) fn can_remove_oldest(config: &Map<String, Value>) -> bool {
    let limits = Retention::from_config(config);
    let name = config
        .get("name")
        .and_then(Value::as_str)
        .unwrap_or_default();
    let is_bucket = name.starts_with("KV_") || name.starts_with("OBJ_");
    (limits.age_ns.or(limits.messages).or(limits.bytes)).is_some()
        || (is_set(config, "allow_rollup_hdrs") && !is_bucket)
}

/// Collects [`LastValues`] from messages in the order of their sequences.
pub(crate) struct ValueCollector {
    capacity: usize,
    /// Without it, only rollups are values: clients purge the other messages of an object store.
    has_limit_per_subject: bool,
    after: u64,
    by_digest: BTreeMap<u64, u64>,
    /// The earlier values whose subjects have had no newer message so far.
    unchanged: BTreeMap<u64, u64>,
    /// The last chunks of the objects that are not described yet, by the digests of their subjects.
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
            has_limit_per_subject: Retention::from_config(config).per_subject.is_some(),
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
        } else if self.has_limit_per_subject || message.header("Nats-Rollup") == Some("sub") {
            self.by_digest.insert(digest, sequence);
            let chunk = chunks_of(message).and_then(|own| self.chunks.remove(&own));
            self.objects.extend(chunk.map(|chunk| (sequence, chunk)));
        } else if message.subject.starts_with(b"$O.") {
            self.chunks.insert(digest, sequence);
        }
        if self.by_digest.len().max(self.objects.len()) > self.capacity * 2 {
            self.keep_newest();
        }
        if self.chunks.len() > READ_VALUES {
            self.chunks.pop_first();
        }
    }

    fn keep_newest(&mut self) {
        let mut sequences = Vec::from_iter(self.by_digest.values().copied());
        if let Some(last_dropped) = sequences.len().checked_sub(self.capacity + 1) {
            self.after = self
                .after
                .max(*sequences.select_nth_unstable(last_dropped).1);
            self.by_digest.retain(|_, sequence| *sequence > self.after);
        }
        let kept = Sequences::from_iter(self.by_digest.values().copied());
        self.objects.retain(|sequence, _| kept.contains(*sequence));
    }

    /// Returns the values among the `live` messages, and the earlier ones that are gone without a newer one.
    pub(super) fn finish(mut self, live: &Sequences) -> (LastValues, Sequences) {
        self.keep_newest();
        let values = self
            .by_digest
            .into_iter()
            .map(|(digest, own)| (own, digest));
        let mut values = Vec::from_iter(values.filter(|(own, _)| live.contains(*own)));
        values.sort_unstable();
        let after = self.after;
        let unreplaced = Sequences::from_iter(self.unchanged.into_values()) - live;
        let is_whole = |(own, chunk): &(u64, u64)| live.contains(*own) && live.contains(*chunk);
        let objects = self.objects.into_iter().filter(is_whole).collect();
        (
            LastValues {
                after,
                values,
                objects,
            },
            unreplaced,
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
        let mut collector = ValueCollector::new(config.as_object().unwrap(), 2).unwrap();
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
    fn keeps_the_newest_values_and_finds_those_without_a_successor() {
        let (first, _) = collect(&LastValues::default(), (1, "a b c d e a"), &[2, 3, 4, 5, 6]);
        let expected = [(5, subject_digest(b"e")), (6, 0xdc4c_8601_43ef)];
        assert_eq!((first.after, &first.values[..]), (4, &expected[..]));
        assert_eq!(collect(&first, (7, "a e"), &[7, 8]).1, [0; 0]);
        assert_eq!(collect(&first, (7, "a f"), &[5, 7, 8]).1, [0; 0]);
        assert_eq!(collect(&first, (7, "a f"), &[7, 8]).1, [5]);
    }
}
