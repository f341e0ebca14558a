//! The sizes of messages. Behind a leaf connection, further ones can only be read if those of the earlier ones are known.

use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use lifeboat_archive::internal::{Archive, Level, Message, Scan};
use lifeboat_client::internal::{Connection, KnownSizes, StreamInfo};
use lifeboat_model::internal::Sequences;

/// The bytes that a stream with memory storage counts for a message, in addition to its content.
const MEMORY_OVERHEAD: usize = 16;

/// Returns what a message adds to the `bytes` of its stream.
pub(super) fn counted_bytes(message: &Message<'_>, is_in_memory: bool) -> u64 {
    let content = message.subject.len() + message.headers.len() + message.payload.len();
    match is_in_memory {
        true => (content + MEMORY_OVERHEAD) as u64,
        false => message.stored_bytes(),
    }
}

/// Records the sizes in an archive that has all messages of a stream.
pub(super) async fn learn_from_archive(
    connection: &Connection,
    info: &StreamInfo,
    archive: Archive,
    scan: &Scan,
) -> Result<()> {
    let stream = info.name();
    if !connection.is_behind_leaf(stream) {
        return Ok(());
    }
    let live = scan.live.clone();
    let is_in_memory = info.settings().is_in_memory();
    let mut sizes = KnownSizes {
        messages: live.len(),
        last_sequence: scan.last_sequence,
        ..KnownSizes::default()
    };
    let scanning = run_blocking(move || {
        let scan = archive.scan_with(Level::Checksums, &mut |message| {
            if live.contains(message.sequence) {
                sizes.bytes += counted_bytes(message, is_in_memory);
                sizes.largest = sizes.largest.max(message.stored_bytes());
                sizes.longest_subject = sizes.longest_subject.max(message.subject.len() as u64);
            }
        });
        scan.map(|_| sizes)
    });
    let sizes = scanning.await??;
    connection.update_sizes(stream, |_| Some(sizes));
    Ok(())
}

/// Records that the backups of a stream have these messages.
pub(super) fn learn_from_reads(connection: &Connection, info: &StreamInfo, read: &Sequences) {
    let state = info.state;
    connection.update_sizes(info.name(), |known| {
        let known = known?;
        let new = state.last_seq.checked_sub(known.last_sequence)?;
        let has_all = read.rank(state.last_seq) - read.rank(known.last_sequence) == new;
        let later = KnownSizes {
            messages: state.messages,
            bytes: state.bytes,
            last_sequence: state.last_seq,
            ..known
        };
        Some(if has_all { later } else { known })
    });
}
