//! Which messages the keys and objects of a bucket have: all of them, or the newest ones and a sample of the others.
//!
//! Counts can't show which message has replaced which. A value is gone without a loss only if its own subject has newer ones.
//!
//! A point follows up to 256 keys or objects, and none in an encrypted repository. If a purge removes 2 % of the keys
//! of a larger bucket, the sample has a purged key with a probability of 98 %.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use lifeboat_model::internal::continuity::Sighting;
use lifeboat_model::internal::effects::Rollup;
use lifeboat_model::internal::{Sequences, exact_header};

/// The first and the last of consecutive sequences, and the [digest](subject_digest) of their subject.
pub(crate) type Run = [u64; 3];

/// The subject of each value after a sequence, and of some earlier ones. The values of deleted keys do not count.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct LastValues {
    pub after: u64,
    /// In the order of their sequences.
    #[serde(with = "numbers_as_text")]
    pub values: Vec<Run>,
    /// The sequences of the values that describe an object, each with the digest of the subject of its chunks.
    #[serde(
        default,
        with = "numbers_as_text",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub objects: Vec<[u64; 2]>,
    /// The chunks of these objects, and of the latest uploads.
    #[serde(
        default,
        with = "numbers_as_text",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub chunks: Vec<Run>,
    /// The sequences of the latest markers, each with that of the value which it hides.
    #[serde(
        default,
        with = "numbers_as_text",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub(crate) deletions: Vec<[u64; 2]>,
}

/// Writes `1:ff 2:a0`. Points limit the number of their JSON values.
mod numbers_as_text {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer, const N: usize>(
        all: &[[u64; N]],
        to: S,
    ) -> Result<S::Ok, S::Error> {
        let all = all
            .iter()
            .map(|one| one.map(|number| format!("{number:x}")).join(":"));
        to.serialize_str(&Vec::from_iter(all).join(" "))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>, const N: usize>(
        from: D,
    ) -> Result<Vec<[u64; N]>, D::Error> {
        let text = String::deserialize(from)?;
        let all = text.split_whitespace().map(|one| {
            let numbers = one.split(':').map(|own| u64::from_str_radix(own, 16).ok());
            numbers.collect::<Option<Vec<_>>>()?.try_into().ok()
        });
        let all: Option<_> = all.collect();
        all.ok_or_else(|| D::Error::custom("expected groups of hexadecimal numbers"))
    }
}

fn sequences_of<'a>(runs: impl IntoIterator<Item = &'a Run>) -> Sequences {
    let mut all = Sequences::default();
    for [first, last, _] in runs {
        all.insert_range(*first..=*last);
    }
    all
}

impl LastValues {
    /// No values are known up to this sequence.
    pub(crate) fn unknown_until(after: u64) -> Self {
        Self {
            after,
            ..Self::default()
        }
    }

    /// Returns only the values, chunks and markers among these messages.
    pub(crate) fn limited_to(&self, kept: &Sequences) -> Self {
        let limit = |runs: &[Run]| -> Vec<Run> {
            // A file can claim any length for a run, so only the kept messages are visited.
            let digest_of = |sequence: u64| {
                let index = runs.partition_point(|[_, last, _]| *last < sequence);
                runs.get(index)
                    .map(|[.., digest]| [sequence, sequence, *digest])
            };
            (sequences_of(runs) & kept)
                .into_iter()
                .filter_map(digest_of)
                .collect()
        };
        let mut limited = Self {
            values: limit(&self.values),
            chunks: limit(&self.chunks),
            ..self.clone()
        };
        for pairs in [&mut limited.objects, &mut limited.deletions] {
            pairs.retain(|[sequence, _]| kept.contains(*sequence));
        }
        limited
    }

    /// Whether it has every value among these messages, and every marker that hides one.
    pub fn covers(&self, sequences: &Sequences) -> bool {
        let mut known = sequences_of(self.values.iter().chain(&self.chunks));
        known.extend(self.deletions.iter().map(|[marker, _]| *marker));
        self.after == 0 || (sequences - known).rank(self.after) == 0
    }

    /// Whether it [covers](Self::covers) all that its stream has removed. With a history of one, markers hide no values.
    pub(crate) fn covers_removals(&self, earlier: &Sighting, later: &Sighting) -> bool {
        let mut removed = earlier.live.clone().unwrap_or_default();
        let idle_markers = earlier
            .markers
            .as_ref()
            .filter(|_| later.rules.limits.per_subject == Some(1));
        for sequences in later.live.iter().chain(idle_markers) {
            removed -= sequences;
        }
        self.covers(&removed)
    }

    pub fn subjects(&self) -> BTreeSet<u64> {
        self.values.iter().map(|[.., digest]| *digest).collect()
    }

    /// Returns the values that a stream lacks, by the digests of their subjects.
    pub(crate) fn gone_values(&self, stored: &Sequences) -> BTreeMap<u64, Sequences> {
        let mut gone = BTreeMap::<_, Sequences>::new();
        for sequence in sequences_of(&self.values) - stored {
            let index = self.values.partition_point(|[_, last, _]| *last < sequence);
            if let Some([.., digest]) = self.values.get(index) {
                gone.entry(*digest).or_default().insert(sequence);
            }
        }
        gone
    }

    /// Returns the digest of the chunks of the object that the last of these values describes.
    pub(crate) fn object_of(&self, values: &Sequences) -> Option<u64> {
        let index = (self.objects).binary_search_by_key(&values.max()?, |[own, _]| *own);
        Some(self.objects[index.ok()?][1])
    }

    /// Returns the chunks of the objects that these values describe.
    pub(crate) fn chunks_behind(&self, values: &[Sequences]) -> Sequences {
        let objects: BTreeSet<_> = values
            .iter()
            .filter_map(|values| self.object_of(values))
            .collect();
        sequences_of(
            self.chunks
                .iter()
                .filter(|[.., digest]| objects.contains(digest)),
        )
    }

    /// Returns the markers that a stream lacks although it has the values before them. Their keys are no longer deleted.
    pub(crate) fn lost_markers(&self, stored: &Sequences) -> Sequences {
        let is_lost = |[own, value]: &&[u64; 2]| !stored.contains(*own) && stored.contains(*value);
        self.deletions
            .iter()
            .filter(is_lost)
            .map(|[own, _]| *own)
            .collect()
    }

    /// Returns the chunks that a stream lacks of the objects that it still describes, or has `described` again. Clients replace
    /// a description before they purge its chunks.
    pub(crate) fn lost_chunks(&self, stored: &Sequences, described: &BTreeSet<u64>) -> Sequences {
        let kept = self.objects.iter().filter(|[own, _]| stored.contains(*own));
        let kept = BTreeSet::from_iter(kept.map(|[_, digest]| *digest));
        let is_due = |[.., digest]: &&Run| kept.contains(digest) || described.contains(digest);
        sequences_of(self.chunks.iter().filter(is_due)) - stored
    }
}

/// Whether a message only says that a key was deleted. Clients remove such markers when they compact a bucket.
pub(crate) fn is_marker(headers: &[u8]) -> bool {
    matches!(
        exact_header(headers, "KV-Operation"),
        Some(b"DEL" | b"PURGE")
    )
}

/// Whether the earlier messages of a subject may be gone once it has a message with these headers.
pub(crate) fn ends_history(headers: &[u8]) -> bool {
    Rollup::of(headers).is_some() || is_marker(headers)
}

/// Returns the object store of a subject, if that is of a kind: `C` for chunks, and `M` for descriptions.
pub(crate) fn store_of<'a>(subject: &'a [u8], kind: &str) -> Option<&'a str> {
    let mut tokens = std::str::from_utf8(subject.strip_prefix(b"$O.")?)
        .ok()?
        .split('.');
    tokens.next().filter(|_| tokens.next() == Some(kind))
}

/// If a message describes an object, returns the digest of the subject of its chunks, and whether it has any.
pub(crate) fn chunks_of(subject: &[u8], payload: &[u8]) -> Option<(u64, bool)> {
    let store = store_of(subject, "M")?;
    let object: Value = serde_json::from_slice(payload).ok()?;
    let id = object["nuid"]
        .as_str()
        .filter(|_| object["deleted"] != true)?;
    let digest = subject_digest(format!("$O.{store}.C.{id}").as_bytes());
    Some((digest, object["chunks"].as_u64() > Some(0)))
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
