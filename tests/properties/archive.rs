//! Reading valid, damaged and arbitrary archives.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::Index;

use super::config;
use crate::support::{ArchiveContent, read_archive};

/// The first bytes of a message archive.
pub(super) const MAGIC: &[u8] = b"NATSARC1";
/// The first bytes of an S2 stream.
const IDENTIFIER: &[u8] = b"\xff\x06\0\0S2sTwO";

/// Compresses the bytes with S2 and reads them as an archive.
fn read_framed(bytes: &[u8]) -> lifeboat_archive::internal::Result<ArchiveContent> {
    let file = tempfile::NamedTempFile::new().unwrap();
    minlz::Writer::new(file.as_file()).write_all(bytes).unwrap();
    read_archive(file.path())
}

/// Appends an integer as in message archives.
pub(super) fn put_varint(into: &mut Vec<u8>, mut value: u64) {
    while value > 0x7f {
        into.push(u8::try_from(value & 0x7f).unwrap() | 0x80);
        value >>= 7;
    }
    into.push(u8::try_from(value).unwrap());
}

fn entry(name: &str, sequence: u64, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for value in [name.len() as u64, 2, sequence, 0, payload.len() as u64] {
        put_varint(&mut bytes, value);
    }
    bytes.extend(name.as_bytes());
    bytes.extend(payload);
    bytes
}

/// The parts of a valid message archive: magic bytes, state, a consumer, the messages and the end.
fn parts(messages: &BTreeMap<u64, Vec<u8>>) -> Vec<Vec<u8>> {
    let last = messages.keys().next_back().copied().unwrap_or(0);
    let count = messages.len();
    let state = format!(r#"{{"messages":{count},"last_seq":{last},"consumer_count":1}}"#);
    let mut parts = vec![
        MAGIC.to_vec(),
        entry("state.json", 0, state.as_bytes()),
        entry("consumers/c", 0, br#"{"config":{},"state":{}}"#),
    ];
    let entries = messages.iter();
    parts.extend(entries.map(|(sequence, payload)| entry("a.b", *sequence, payload)));
    parts.push(vec![0; 5]);
    parts
}

fn messages() -> impl Strategy<Value = BTreeMap<u64, Vec<u8>>> {
    btree_map(1..500_u64, vec(any::<u8>(), 0..40), 0..12)
}

/// A change to bytes.
#[derive(Debug, Clone)]
enum Mutation {
    Remove(Index, usize),
    Insert(Index, Vec<u8>),
    Overwrite(Index, Vec<u8>),
}

fn mutation() -> impl Strategy<Value = Mutation> {
    let bytes = || vec(any::<u8>(), 1..20);
    prop_oneof![
        (any::<Index>(), 1..40_usize).prop_map(|(at, count)| Mutation::Remove(at, count)),
        (any::<Index>(), bytes()).prop_map(|(at, bytes)| Mutation::Insert(at, bytes)),
        (any::<Index>(), bytes()).prop_map(|(at, bytes)| Mutation::Overwrite(at, bytes)),
    ]
}

impl Mutation {
    fn apply(&self, bytes: &mut Vec<u8>) {
        let length = bytes.len();
        let (at, removed, inserted): (_, _, &[u8]) = match self {
            Self::Remove(at, count) => (at, *count, &[]),
            Self::Insert(at, more) => (at, 0, more),
            Self::Overwrite(at, more) => (at, more.len(), more),
        };
        // The end can change as well.
        let at = at.index(length + 1);
        let removed = at..length.min(at + removed);
        drop(bytes.splice(removed, inserted.iter().copied()));
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn compressed_garbage_is_rejected(bytes in vec(any::<u8>(), 0..2000), with_magic: bool) {
        let bytes = if with_magic { [MAGIC, &bytes].concat() } else { bytes };
        prop_assert!(read_framed(&bytes).is_err());
    }

    #[test]
    fn garbage_is_rejected(bytes in vec(any::<u8>(), 0..2000), with_identifier: bool) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let identifier = if with_identifier { IDENTIFIER } else { b"" };
        fs::write(file.path(), [identifier, &bytes].concat()).unwrap();
        prop_assert!(read_archive(file.path()).is_err());
    }

    #[test]
    fn archives_are_read_and_their_prefixes_rejected(messages in messages(), at: Index) {
        let complete = parts(&messages).concat();
        let contents = read_framed(&complete).unwrap();
        prop_assert!(contents.messages.keys().eq(messages.keys()));
        for (sequence, payload) in &messages {
            prop_assert_eq!(&contents.messages[sequence].payload, payload);
        }
        prop_assert!(read_framed(&complete[..at.index(complete.len())]).is_err());
    }

    /// Entries have no checksum, so changed content can be accepted, but it has to match the state of the archive.
    #[test]
    fn changed_archives_are_rejected_or_consistent(
        messages in messages(),
        mutations in vec(mutation(), 1..4),
    ) {
        let mut bytes = parts(&messages).concat();
        for mutation in &mutations {
            mutation.apply(&mut bytes);
        }
        if let Ok(contents) = read_framed(&bytes) {
            let last = contents.messages.keys().next_back().copied().unwrap_or(0);
            prop_assert!(last <= contents.last_sequence);
            for (sequence, message) in &contents.messages {
                prop_assert_eq!(*sequence, message.sequence);
            }
        }
    }

    /// Two parts are swapped, or one is duplicated.
    #[test]
    fn misplaced_and_duplicate_parts_are_rejected(messages in messages(), first: Index, second: Index) {
        let mut parts = parts(&messages);
        let (first, second) = (first.index(parts.len()), second.index(parts.len()));
        if first == second {
            parts.insert(first, parts[first].clone());
        } else {
            parts.swap(first, second);
        }
        prop_assert!(read_framed(&parts.concat()).is_err());
    }

    /// S2 decoders skip frames of optional types. One changed bit turns any frame into such a frame, and its content
    /// would be missing without an error.
    #[test]
    fn skippable_frames_are_rejected(messages in messages(), at: Index) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut frames = Vec::new();
        {
            let mut writer = minlz::Writer::new(file.as_file());
            for part in parts(&messages) {
                frames.push(file.as_file().metadata().unwrap().len());
                writer.write_all(&part).unwrap();
                writer.flush().unwrap();
            }
        }
        let read = read_archive(file.path()).unwrap();
        prop_assert_eq!(read.messages.len(), messages.len());
        frames[0] = IDENTIFIER.len() as u64;
        let frame = usize::try_from(*at.get(&frames)).unwrap();
        let mut bytes = fs::read(file.path()).unwrap();
        bytes[frame] |= 0x80;
        fs::write(file.path(), bytes).unwrap();
        prop_assert!(read_archive(file.path()).is_err());
    }
}
