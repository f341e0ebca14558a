//! Reads arbitrary bytes with the readers that continue after damage, and uses them as damage to valid archives.

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use lifeboat_archive::fuzzing::intact_messages;
use lifeboat_archive::internal::{
    Archive, ArchiveFormat, Message, MessageArchiveWriter, Stream, StreamMeta, StreamState,
    write_tar,
};
use lifeboat_model::internal::{Sequences, StoredMessage};

const MESSAGES: u64 = 40;

fn message(sequence: u64) -> StoredMessage {
    let payload = (0..sequence * 7).map(|byte| (byte * byte + sequence).to_le_bytes()[0]);
    StoredMessage {
        sequence,
        subject: String::from("a.b"),
        headers: "NATS/1.0\r\nA: b\r\n\r\n".into(),
        payload: payload.collect(),
        time_ns: 1_700_000_000_000_000_000,
    }
}

static ARCHIVES: LazyLock<[(ArchiveFormat, Vec<u8>); 3]> = LazyLock::new(|| {
    let state = StreamState {
        last_seq: MESSAGES,
        ..StreamState::default()
    };
    let mut writer = MessageArchiveWriter::begin(Vec::new(), &state, &[], 0).unwrap();
    for sequence in 1..=MESSAGES {
        writer.message(&Message::from(&message(sequence))).unwrap();
    }
    let entries = writer.finish().unwrap();
    let config = [(String::from("name"), "S".into())].into_iter().collect();
    let stream = Stream {
        meta: &StreamMeta {
            name: String::from("S"),
            config,
            created: None,
        },
        state: &state,
        consumers: &[],
        source: &Archive::in_memory(entries.clone()),
        live: &Sequences::from_iter(1..=MESSAGES),
        last_time_ns: 0,
        made_at_ns: 0,
    };
    let frames = write_tar(stream, Vec::new(), &mut |_| {}).unwrap();
    let mut tar = Vec::new();
    std::io::copy(&mut minlz::s2::Reader::new(&frames[..]), &mut tar).unwrap();
    [
        (ArchiveFormat::Message, entries),
        (ArchiveFormat::Block, frames),
        (ArchiveFormat::Block, tar),
    ]
});

fuzz_target!(|bytes: &[u8]| {
    for (format, archive) in &*ARCHIVES {
        intact_messages(bytes.to_vec(), "S", *format);
        let mut damaged = archive.clone();
        for change in bytes.as_chunks::<4>().0.iter().take(16) {
            let at = usize::from(u16::from_le_bytes([change[0], change[1]])) % (damaged.len() + 1);
            let end = damaged.len().min(at + usize::from(change[3]));
            match change[2] % 4 {
                0 => damaged[at..end].fill(0),
                1 => drop(damaged.drain(at..end)),
                2 => damaged.truncate(at),
                _ => damaged
                    .iter_mut()
                    .skip(at)
                    .take(1)
                    .for_each(|byte| *byte ^= change[3]),
            }
        }
        for found in intact_messages(damaged, "S", *format) {
            // No hash covers the border between headers and payload.
            let content =
                |one: &StoredMessage| [one.subject.as_bytes(), &one.headers, &one.payload].concat();
            assert!(
                found.sequence <= MESSAGES && content(&found) == content(&message(found.sequence))
            );
        }
    }
});
