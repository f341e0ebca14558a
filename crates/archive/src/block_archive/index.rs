//! Reads `index.db`, in which servers summarize the blocks of a stream (`_writeFullState`).
//!
//! The file begins with one byte of magic and one for the version. The following integers are varints:
//! - messages, bytes, first sequence and its time, last sequence and its time
//! - the subjects, each with its number of messages, first block and last block
//! - the blocks, each with its first and last sequence and the set of deleted sequences between them
//! - the number of the last block
//!
//! The file ends with the hash of the last record and a hash of everything before it. If that hash matches, the file is
//! as the server wrote it. If such a file can't be decoded, it has a later layout.

use std::collections::BTreeMap;

use super::super::cursor::Cursor;
use super::super::defect::{Defect, DefectKind};
use super::super::message::MAX_SEQUENCE;
use super::super::stats::{SubjectCounts, subject_hash};
use super::super::stream_index::{HASH_BYTES, Index, IndexedBlock};
use super::hash::HashKey;
use lifeboat_model::internal::Sequences;

const PLACE: &str = "index.db";
pub(super) const MAGIC: u8 = 11;
/// Servers 2.10 write version 1, 2.11 version 2, 2.12 version 3, 2.14 and 2.15 version 4, and 2.16 version 5.
const VERSIONS: std::ops::RangeInclusive<u8> = 1..=5;
/// The first version whose blocks have a number of messages with a time to live.
const TTLS_VERSION: u8 = 2;
/// The first version whose blocks have a number of scheduled messages.
const SCHEDULES_VERSION: u8 = 3;
/// The first version in which every subject has a last block. Before, only subjects with several messages had one.
const LAST_BLOCK_VERSION: u8 = 4;
/// The first version whose blocks have the lowest sequence in their file, which can be that of a removed message.
const LOWEST_SEQUENCE_VERSION: u8 = 5;
/// The most subjects whose hashes are kept, which take 16 MiB.
const MAX_LISTED_SUBJECTS: u64 = 2 << 20;

impl Index {
    #[cfg(any(test, fuzzing))]
    pub(crate) fn decode(
        bytes: &[u8],
        stream: Option<&str>,
    ) -> Result<(Self, Option<Defect>), Defect> {
        Self::decode_with(bytes, stream, false)
    }

    /// Decodes an index. With the name of the stream, its hash is also checked. If only the hash is wrong, the
    /// index is returned together with the defect.
    pub(crate) fn decode_with(
        bytes: &[u8],
        stream: Option<&str>,
        lists_subjects: bool,
    ) -> Result<(Self, Option<Defect>), Defect> {
        let Some((body, hash)) = bytes.split_last_chunk::<HASH_BYTES>() else {
            return Err(DefectKind::Truncated.at(PLACE, "truncated"));
        };
        let hash_matches = stream.map(|name| HashKey::of_stream(name).hash([body]) == *hash);
        let [magic, version, rest @ ..] = body else {
            return Err(DefectKind::Truncated.at(PLACE, "truncated inside the header"));
        };
        match Self::decode_body(*magic, *version, rest, lists_subjects) {
            Ok(index) if index.last_sequence > MAX_SEQUENCE => {
                Err(DefectKind::Metadata.at(PLACE, "its last sequence exceeds the limit"))
            }
            Ok(index) if hash_matches == Some(false) => {
                let defect = DefectKind::IndexChecksum.at(PLACE, "its hash does not match");
                Ok((index, Some(defect)))
            }
            Ok(index) => Ok((index, None)),
            Err(_) if hash_matches == Some(true) => Err(Defect::later_format(
                PLACE,
                format_args!("it is intact, but has an unknown layout (version {version})"),
            )),
            Err(damage) => Err(damage),
        }
    }

    fn decode_body(
        magic: u8,
        version: u8,
        body: &[u8],
        lists_subjects: bool,
    ) -> Result<Self, Defect> {
        if magic != MAGIC || !VERSIONS.contains(&version) {
            let detail = format!("unknown header {magic}/{version}");
            return Err(DefectKind::Metadata.at(PLACE, detail));
        }
        let mut cursor = Cursor::new(body);
        match read(&mut cursor, version, lists_subjects) {
            Some(index) if cursor.is_empty() => Ok(index),
            Some(_) => Err(DefectKind::TrailingData.at(PLACE, "data follows the end")),
            None => Err(DefectKind::Truncated.at(PLACE, "truncated or inconsistent")),
        }
    }

    /// Whether servers accept the index: they do if it was written together with the last block. `blocks` has the last
    /// sequence of each block, and `last_hash` is that of the last record.
    pub(crate) fn is_accepted(
        &self,
        blocks: &BTreeMap<u64, u64>,
        last_hash: [u8; HASH_BYTES],
    ) -> bool {
        blocks.keys().next_back() == Some(&self.last_block)
            && (last_hash == self.last_hash || last_hash == [0; HASH_BYTES])
    }

    /// Returns the messages of these blocks that the index does not contain.
    pub(crate) fn not_contained(
        &self,
        blocks: &BTreeMap<u64, u64>,
        messages: &Sequences,
    ) -> Sequences {
        let mut ends = blocks.iter().peekable();
        let mut missing = messages.clone();
        missing.retain(|sequence| {
            while ends.next_if(|(_, last)| **last < sequence).is_some() {}
            let block = ends.peek().map_or(0, |(number, _)| **number);
            !self.contains(block, sequence)
        });
        missing
    }

    /// Whether the index contains a message of a block. Messages that are newer than the index count as contained.
    pub(crate) fn contains(&self, block: u64, sequence: u64) -> bool {
        if sequence > self.last_sequence {
            return true;
        }
        self.blocks.get(&block).is_some_and(|indexed| {
            // The block may have grown after the index was written.
            sequence > indexed.last
                || (sequence >= indexed.first.max(self.first_sequence)
                    && !indexed.deleted.contains(sequence))
        })
    }
}

impl IndexedBlock {
    /// Returns the number of messages in the block according to the index, and how many of them are in `present`.
    pub(crate) fn count(&self, present: &Sequences) -> (u64, u64) {
        if self.is_empty() {
            return (0, 0);
        }
        let span = (self.last - self.first).saturating_add(1);
        let deleted = self.deleted.range_cardinality(self.first..=self.last);
        let deleted_and_present = &self.deleted & present;
        let found = present.range_cardinality(self.first..=self.last)
            - deleted_and_present.range_cardinality(self.first..=self.last);
        (span - deleted, found)
    }

    pub(crate) fn is_empty(&self) -> bool {
        let span = (self.last.saturating_add(1)).saturating_sub(self.first);
        span <= self.deleted.len()
    }
}

fn read(cursor: &mut Cursor<'_>, version: u8, lists_subjects: bool) -> Option<Index> {
    let messages = cursor.uvarint()?;
    let _bytes = cursor.uvarint()?;
    let first_sequence = cursor.uvarint()?;
    let _first_time = cursor.varint()?;
    let last_sequence = cursor.uvarint()?;
    let last_time_ns = cursor.varint()?;
    let (subjects, subject_hashes, lacks_last_blocks) =
        read_subjects(cursor, version, lists_subjects)?;
    let mut blocks = BTreeMap::new();
    for _ in 0..cursor.uvarint()? {
        let (number, block) = read_block(cursor, version)?;
        if blocks.insert(number, block).is_some() {
            return None;
        }
    }
    Some(Index {
        last_time_ns,
        messages,
        first_sequence,
        last_sequence,
        subjects,
        subject_hashes,
        lacks_last_blocks,
        last_block: cursor.uvarint()?,
        last_hash: cursor.bytes(HASH_BYTES)?.try_into().ok()?,
        blocks,
    })
}

fn read_subjects(
    cursor: &mut Cursor<'_>,
    version: u8,
    lists: bool,
) -> Option<(SubjectCounts, Vec<u64>, bool)> {
    let (mut subjects, mut hashes) = (SubjectCounts::default(), Vec::new());
    let (count, mut lacks_last_blocks) = (cursor.uvarint()?, false);
    for _ in 0..count {
        let length = usize::try_from(cursor.uvarint()?).ok()?;
        if length == 0 {
            continue;
        }
        let subject = cursor.bytes(length)?;
        let total = cursor.uvarint()?;
        let _first_block = cursor.uvarint()?;
        if total > 1 || version >= LAST_BLOCK_VERSION {
            let _last_block = cursor.uvarint()?;
        } else {
            lacks_last_blocks = true;
        }
        subjects.add(subject, total);
        if lists && count <= MAX_LISTED_SUBJECTS {
            hashes.push(subject_hash(subject));
        }
    }
    hashes.sort_unstable();
    Some((subjects, hashes, lacks_last_blocks))
}

fn read_block(cursor: &mut Cursor<'_>, version: u8) -> Option<(u64, IndexedBlock)> {
    let number = cursor.uvarint()?;
    let _bytes = cursor.uvarint()?;
    let first = cursor.uvarint()?;
    let _first_time = cursor.varint()?;
    let last = cursor.uvarint()?;
    let _last_time = cursor.varint()?;
    let deletions = cursor.uvarint()?;
    if version >= TTLS_VERSION {
        let _ttls = cursor.uvarint()?;
    }
    if version >= SCHEDULES_VERSION {
        let _schedules = cursor.uvarint()?;
    }
    if version >= LOWEST_SEQUENCE_VERSION {
        let _lowest_sequence = cursor.uvarint()?;
    }
    let deleted = if deletions > 0 {
        read_set(cursor)?
    } else {
        Sequences::default()
    };
    let block = IndexedBlock {
        first,
        last,
        deleted,
    };
    Some((number, block))
}

/// Reads a set of sequences in the encoding of the server's `avl/seqset.go`: magic 22, the version, and the
/// numbers of nodes and of sequences. Each node has its first sequence, one bit for each of 2048 sequences (4096
/// in version 1) and its height.
fn read_set(cursor: &mut Cursor<'_>) -> Option<Sequences> {
    let words = match cursor.bytes(2)? {
        [22, 1] => 64,
        [22, 2] => 32,
        _ => return None,
    };
    let (nodes, _size) = (cursor.u32()?, cursor.u32()?);
    let mut set = Sequences::default();
    for _ in 0..nodes {
        let base = cursor.u64()?;
        for word in 0..words {
            let mut bits = cursor.u64()?;
            while bits != 0 {
                let bit = u64::from(bits.trailing_zeros());
                set.insert(base.checked_add(word * 64 + bit)?);
                bits &= bits - 1;
            }
        }
        let _height = cursor.u16()?;
    }
    Some(set)
}

#[cfg(test)]
mod tests {
    use super::super::super::cursor::put_uvarint;
    use super::*;

    /// Encodes an index of two blocks: block 1 with the sequences 2 to 5 without 3, and block 7 with sequence 9.
    fn encoded(version: u8) -> Vec<u8> {
        let mut bytes = vec![MAGIC, version];
        let mut put = |values: &[u64]| {
            values
                .iter()
                .for_each(|value| put_uvarint(&mut bytes, *value))
        };
        put(&[4, 100, 2, 0, 300, 0, 1, 1]);
        bytes.push(b'a');
        let mut put = |values: &[u64]| {
            values
                .iter()
                .for_each(|value| put_uvarint(&mut bytes, *value))
        };
        put(&[4, 1, 2, 2]);
        let lowest_sequence: &[u64] = if version >= 5 { &[1] } else { &[] };
        put(&[1, 50, 2, 0, 5, 0, 1, 0, 0]);
        put(lowest_sequence);
        bytes.extend([22, 2, 1, 0, 0, 0, 1, 0, 0, 0]);
        bytes.extend(0_u64.to_le_bytes());
        bytes.extend(8_u64.to_le_bytes());
        bytes.extend([0; 31 * 8 + 2]);
        let mut put = |values: &[u64]| {
            values
                .iter()
                .for_each(|value| put_uvarint(&mut bytes, *value))
        };
        put(&[7, 50, 9, 0, 300, 0, 0, 0, 0]);
        put(lowest_sequence);
        put(&[7]);
        bytes.extend([7; 8]);
        let hash = HashKey::of_stream("S").hash([&bytes[..]]);
        bytes.extend(hash);
        bytes
    }

    #[test]
    fn decodes_blocks_and_deleted_sequences() {
        let (index, defect) = Index::decode(&encoded(3), Some("S")).unwrap();
        assert_eq!(defect, None);
        assert_eq!(
            (index.messages, index.last_sequence, index.last_block),
            (4, 300, 7)
        );
        let contained: Vec<_> = (1..12)
            .filter(|sequence| index.contains(1, *sequence))
            .collect();
        // Block 1 contained 2 to 5 when the index was written. Later sequences count as contained.
        assert_eq!(contained, [2, 4, 5, 6, 7, 8, 9, 10, 11]);
        assert!(!index.contains(3, 4) && index.contains(3, 301));
        let (_, defect) = Index::decode(&encoded(3), Some("T")).unwrap();
        assert_eq!(defect.unwrap().kind, DefectKind::IndexChecksum);
    }

    #[test]
    fn version_5_has_the_content_of_version_4() {
        let decoded = |version| Index::decode(&encoded(version), Some("S")).unwrap();
        assert_eq!(decoded(5), decoded(4));
    }

    #[test]
    fn only_its_hash_tells_a_later_version_from_a_damaged_one() {
        let defect = |bytes: &[u8]| Index::decode(bytes, Some("S")).unwrap_err();
        assert!(defect(&encoded(6)).is_unsupported());
        let mut flipped = encoded(4);
        flipped[1] ^= 2;
        assert!(defect(&flipped).is_damage());
    }

    #[test]
    fn detects_every_truncation() {
        let bytes = encoded(3);
        for length in 0..bytes.len() {
            let read = Index::decode(&bytes[..length], Some("S"));
            assert!(!matches!(read, Ok((_, None))), "truncated to {length}");
        }
        assert!(Index::decode(&encoded(9), None).is_err());
    }
}
