//! Streams are equal after they are written to an archive, converted and read. Changed and truncated archives are
//! rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;

use lifeboat_archive::internal::{
    Archive, ArchiveFormat, Consumer, ConsumerState, Level, Message, Pending, Scan, Severity,
    Stream, StreamMeta, StreamState, write_message_archive, write_tar,
};
use lifeboat_model::internal::{SequencePair, StoredMessage};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::Index;
use serde_json::{Map, Value, json};

use super::archive::{MAGIC, put_varint};
use super::config;

/// A stream.
#[derive(Debug, Clone)]
struct Model {
    messages: Vec<StoredMessage>,
    last_sequence: u64,
    consumers: Vec<Consumer>,
}

/// The content that archives preserve. Block archives store delivery times in seconds.
#[derive(Debug, PartialEq)]
struct Content {
    messages: Vec<StoredMessage>,
    last_sequence: u64,
    consumers: Vec<(String, Map<String, Value>, ConsumerState)>,
}

fn subject() -> impl Strategy<Value = String> {
    prop_oneof![
        "[a-z]{1,8}(\\.[a-z]{1,5}){0,3}",
        Just(String::from("größe.日本.🛟")),
        "[A-Z]{300}",
        Just(String::from("state.json")),
        Just(String::from("consumers/c")),
    ]
}

fn headers() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        3 => Just(Vec::new()),
        1 => Just(b"NATS/1.0\r\n\r\n".to_vec()),
        // Servers accept invalid headers.
        1 => Just(b"garbage!".to_vec()),
        3 => vec(("[A-Za-z-]{1,10}", "[ -~]{0,20}"), 1..4).prop_map(|lines| {
            let mut block = b"NATS/1.0\r\n".to_vec();
            for (name, value) in lines {
                block.extend(format!("{name}: {value}\r\n").bytes());
            }
            block.extend(b"\r\n");
            block
        }),
    ]
}

fn payload() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        20 => vec(any::<u8>(), 0..60),
        10 => (any::<u8>(), 0..5000_usize).prop_map(|(byte, length)| vec![byte; length]),
        1 => (any::<u8>(), 900_000..1_200_000_usize).prop_map(|(byte, length)| {
            (0..length).map(|at| byte.wrapping_add(u8::try_from(at / 7 % 251).unwrap())).collect()
        }),
    ]
}

/// The distance between two sequences, usually one.
fn gap() -> impl Strategy<Value = u64> {
    prop_oneof![8 => Just(1_u64), 3 => 2..5_u64, 1 => 60_000..70_000_u64, 1 => 1 << 30..1_u64 << 33]
}

type Written = (u64, String, Vec<u8>, Vec<u8>, i64);

fn message() -> impl Strategy<Value = Written> {
    (gap(), subject(), headers(), payload(), any::<i64>())
}

fn pair() -> impl Strategy<Value = (Index, Index, u64)> {
    (any::<Index>(), any::<Index>(), 0..1000_u64)
}

/// The position of a consumer, relative to the length of the stream.
type Position = (
    (Index, Index, u64),
    BTreeMap<Index0, (u64, i64)>,
    Vec<(Index, u64)>,
);
type Index0 = u16;

fn position() -> impl Strategy<Value = Position> {
    let pending = btree_map(
        any::<u16>(),
        (0..1000_u64, -4_000_000_000..4_000_000_000_i64),
        0..6,
    );
    (pair(), pending, vec((any::<Index>(), 1..9_u64), 0..3))
}

fn model() -> impl Strategy<Value = Model> {
    let consumers = btree_map("[a-zA-Z0-9_-]{1,130}", position(), 0..4);
    (vec(message(), 0..12), gap(), any::<bool>(), consumers).prop_map(build)
}

fn build(
    (written, after, has_tail, positions): (Vec<Written>, u64, bool, BTreeMap<String, Position>),
) -> Model {
    let mut sequence = 0;
    let mut messages = Vec::new();
    for (gap, subject, headers, payload, time_ns) in written {
        sequence += gap;
        messages.push(StoredMessage {
            sequence,
            subject,
            headers: headers.into(),
            payload: payload.into(),
            time_ns,
        });
    }
    let last_sequence = if has_tail { sequence + after } else { sequence };
    let consumers = positions
        .into_iter()
        .map(|(name, position)| consumer(name, position, last_sequence));
    Model {
        consumers: consumers.collect(),
        messages,
        last_sequence,
    }
}

fn consumer(name: String, position: Position, last_sequence: u64) -> Consumer {
    let ((first, second, deliveries), waiting, redelivered) = position;
    let at = |index: Index| index.index(usize::try_from(last_sequence).unwrap() + 1) as u64;
    let (floor, delivered) = (at(first).min(at(second)), at(first).max(at(second)));
    let span = delivered - floor;
    let inside = |number: u64| floor + 1 + number % span.max(1);
    let pending: BTreeMap<u64, Pending> = waiting
        .into_iter()
        .filter(|_| span > 0)
        .map(|(number, (sequence, seconds))| {
            let sequence = 5 + sequence;
            let time_ns = seconds * 1_000_000_000;
            (
                inside(u64::from(number) * 977),
                Pending { sequence, time_ns },
            )
        })
        .collect();
    let redelivered = redelivered
        .into_iter()
        .filter(|_| span > 0)
        .map(|(index, count)| (inside(at(index)), count))
        .collect();
    let config = json!({ "durable_name": name, "name": name, "ack_policy": "explicit" });
    Consumer {
        config: config.as_object().unwrap().clone(),
        name,
        created: None,
        state: ConsumerState {
            ack_floor: SequencePair {
                consumer: 5,
                stream: floor,
            },
            delivered: SequencePair {
                consumer: 5 + deliveries,
                stream: delivered,
            },
            pending,
            redelivered,
        },
    }
}

impl Model {
    fn content(&self) -> Content {
        let consumers = self.consumers.iter();
        Content {
            messages: self.messages.clone(),
            last_sequence: self.last_sequence,
            consumers: consumers
                .map(|one| (one.name.clone(), one.config.clone(), one.state.clone()))
                .collect(),
        }
    }

    fn state(&self) -> StreamState {
        StreamState {
            messages: self.messages.len() as u64,
            first_seq: self
                .messages
                .first()
                .map_or(self.last_sequence + 1, |first| first.sequence),
            last_seq: self.last_sequence,
            ..StreamState::default()
        }
    }

    /// Writes a message archive without using the library.
    fn message_archive(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        let mut state = serde_json::to_value(self.state()).unwrap();
        state["consumer_count"] = json!(self.consumers.len());
        put_entry(
            &mut bytes,
            "state.json",
            7,
            0,
            b"",
            state.to_string().as_bytes(),
        );
        for consumer in &self.consumers {
            let entry = json!({ "config": consumer.config, "state": consumer.state });
            let name = format!("consumers/{}", consumer.name);
            put_entry(&mut bytes, &name, 7, 0, b"", entry.to_string().as_bytes());
        }
        for message in &self.messages {
            let StoredMessage {
                subject,
                headers,
                payload,
                ..
            } = message;
            put_entry(
                &mut bytes,
                subject,
                message.time_ns,
                message.sequence,
                headers,
                payload,
            );
        }
        bytes.extend([0; 5]);
        bytes
    }
}

fn put_entry(
    into: &mut Vec<u8>,
    name: &str,
    time_ns: i64,
    sequence: u64,
    headers: &[u8],
    payload: &[u8],
) {
    put_varint(into, name.len() as u64);
    put_varint(into, ((time_ns << 1) ^ (time_ns >> 63)).cast_unsigned());
    for value in [sequence, headers.len() as u64, payload.len() as u64] {
        put_varint(into, value);
    }
    into.extend(name.as_bytes());
    into.extend(headers);
    into.extend(payload);
}

/// Compresses bytes with S2.
fn compress(bytes: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    minlz::s2::Writer::new(&mut packed)
        .write_all(bytes)
        .unwrap();
    packed
}

/// Reads an archive, or returns nothing if it has defects.
fn read(bytes: &[u8]) -> Option<(Scan, Content)> {
    let archive = Archive::in_memory(bytes.to_vec());
    let scan = archive.scan(Level::Content).ok()?;
    if scan.defects.worst() > Some(Severity::Note) {
        return None;
    }
    let mut messages = Vec::new();
    let walked = archive.messages(Some(&scan.live), &mut |message| {
        messages.push(message.to_stored());
        Ok(())
    });
    walked.ok()?;
    let consumers = scan.consumers.iter();
    let content = Content {
        messages,
        last_sequence: scan.last_sequence,
        consumers: consumers
            .map(|one| (one.name.clone(), one.config.clone(), one.state.clone()))
            .collect(),
    };
    Some((scan, content))
}

/// Converts an archive.
fn convert(bytes: &[u8], format: ArchiveFormat) -> Vec<u8> {
    let (scan, _) = read(bytes).expect("a sound archive");
    let source = Archive::in_memory(bytes.to_vec());
    let config = json!({ "name": "S", "subjects": [">"] });
    let meta = StreamMeta {
        name: String::from("S"),
        config: config.as_object().unwrap().clone(),
        created: Some(String::from("2026-01-01T00:00:00Z")),
    };
    let state = StreamState {
        messages: scan.live.len(),
        first_seq: scan.live.min().unwrap_or(scan.last_sequence + 1),
        last_seq: scan.last_sequence,
        ..StreamState::default()
    };
    let stream = Stream {
        meta: &meta,
        state: &state,
        consumers: &scan.consumers,
        source: &source,
        live: &scan.live,
        last_time_ns: 0,
        made_at_ns: 1_700_000_000_000_000_000,
    };
    match format {
        ArchiveFormat::Block => write_tar(stream, Vec::new(), &mut |_| {}).unwrap(),
        ArchiveFormat::Message => write_message_archive(stream, Vec::new(), &mut |_| {}).unwrap(),
    }
}

/// Decompresses an archive.
fn decompress(compressed: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    std::io::copy(&mut minlz::s2::Reader::new(compressed), &mut bytes).unwrap();
    bytes
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn conversions_preserve_streams(model in model()) {
        let written = compress(&model.message_archive());
        let expected = model.content();
        let (_, content) = read(&written).expect("what was written is sound");
        prop_assert_eq!(&content, &expected);
        let tar = convert(&written, ArchiveFormat::Block);
        let (scan, content) = read(&tar).expect("the tar is sound");
        prop_assert_eq!(scan.format, ArchiveFormat::Block);
        prop_assert_eq!(&content, &expected);
        let back = convert(&tar, ArchiveFormat::Message);
        prop_assert_eq!(&read(&back).expect("it is sound").1, &expected);
        let again = convert(&tar, ArchiveFormat::Block);
        prop_assert_eq!(&read(&again).expect("it is sound").1, &expected);
    }

    /// A changed byte is found, unless the content is the same.
    #[test]
    fn changed_bytes_are_found(
        model in model(), as_block: bool, at: Index, change in 1..=u8::MAX,
    ) {
        let mut bytes = compress(&model.message_archive());
        if as_block {
            bytes = convert(&bytes, ArchiveFormat::Block);
        }
        let at = at.index(bytes.len());
        bytes[at] ^= change;
        if let Some((_, content)) = read(&bytes) {
            prop_assert_eq!(&content, &model.content(), "byte {} of {}", at, bytes.len());
        }
    }

    /// Below the compression, blocks have checksums of their own.
    #[test]
    fn changed_bytes_of_blocks_are_found(
        model in model(), at: Index, change in 1..=u8::MAX,
    ) {
        let mut bytes = decompress(&convert(&compress(&model.message_archive()), ArchiveFormat::Block));
        let at = at.index(bytes.len());
        bytes[at] ^= change;
        if let Some(found) = read_checksummed(&bytes) {
            let wrote = Vec::from_iter(model.messages.iter().map(|one| checksummed(&one.into())));
            prop_assert_eq!(found, wrote, "byte {} of {}", at, bytes.len());
        }
    }

    #[test]
    fn prefixes_are_rejected(model in model(), as_block: bool, is_compressed: bool, at: Index) {
        let mut bytes = compress(&model.message_archive());
        if as_block {
            bytes = convert(&bytes, ArchiveFormat::Block);
        }
        if !is_compressed {
            bytes = decompress(&bytes);
        }
        let length = at.index(bytes.len());
        prop_assert!(read(&bytes[..length]).is_none(), "{} of {}", length, bytes.len());
    }

    /// Checksums do not show that a complete frame is missing.
    #[test]
    fn missing_frames_are_found(model in model(), as_block: bool, at: Index) {
        let mut bytes = compress(&model.message_archive());
        if as_block {
            bytes = convert(&bytes, ArchiveFormat::Block);
        }
        let frames = frames(&bytes);
        let (begin, end) = *at.get(&frames);
        bytes.drain(begin..end);
        prop_assert!(read(&bytes).is_none_or(|(_, content)| content == model.content()));
    }
}

/// What the checksums of messages in a block cover: everything except where the subject and the headers end. An index
/// would show another subject, but the archive has none.
fn checksummed(message: &Message<'_>) -> (u64, Vec<u8>, i64) {
    let covered = [message.subject, message.headers, message.payload].concat();
    (message.sequence, covered, message.time_ns)
}

/// Reads subjects as bytes, because one with another length need not be UTF-8.
fn read_checksummed(bytes: &[u8]) -> Option<Vec<(u64, Vec<u8>, i64)>> {
    let ((scan, _), mut found) = (read(bytes)?, Vec::new());
    let walked = Archive::in_memory(bytes.to_vec()).messages(Some(&scan.live), &mut |message| {
        found.push(checksummed(message));
        Ok(())
    });
    walked.ok().map(|_| found)
}

/// The start and end of each frame.
fn frames(bytes: &[u8]) -> Vec<(usize, usize)> {
    let mut frames = Vec::new();
    let mut at = 0;
    while at < bytes.len() {
        let length = [bytes[at + 1], bytes[at + 2], bytes[at + 3], 0];
        let end = at + 4 + u32::from_le_bytes(length) as usize;
        frames.push((at, end));
        at = end;
    }
    frames
}

#[test]
fn all_prefixes_of_small_archives_are_rejected() {
    let message = |sequence| {
        (
            sequence,
            String::from("a.b"),
            Vec::new(),
            b"payload".to_vec(),
            7,
        )
    };
    let written = vec![message(1), message(2), message(1)];
    let model = build((written, 1, true, BTreeMap::new()));
    let packed = compress(&model.message_archive());
    let tar = convert(&packed, ArchiveFormat::Block);
    let mut sizes = BTreeSet::new();
    for bytes in [decompress(&packed), decompress(&tar), packed, tar] {
        assert_eq!(read(&bytes).unwrap().1, model.content());
        for length in 0..bytes.len() {
            assert!(
                read(&bytes[..length]).is_none(),
                "{length} of {}",
                bytes.len()
            );
        }
        sizes.insert(bytes.len());
    }
    assert_eq!(sizes.len(), 4);
}

/// No checksum covers the length of a subject, and a stream that ends with a gap has no index.
#[test]
fn another_length_of_a_subject_changes_no_checksummed_byte() {
    let written = (1, String::from("größe"), Vec::new(), b"payload".to_vec(), 7);
    let model = build((vec![written], 1, true, BTreeMap::new()));
    let mut bytes = decompress(&convert(
        &compress(&model.message_archive()),
        ArchiveFormat::Block,
    ));
    let subject = memchr::memmem::find(&bytes, "größe".as_bytes()).unwrap();
    bytes[subject - 2] = 3;
    assert_eq!(read(&bytes).unwrap().1.messages[0].subject, "gr\u{fffd}");
    assert_eq!(
        read_checksummed(&bytes).unwrap(),
        [checksummed(&(&model.messages[0]).into())]
    );
}
