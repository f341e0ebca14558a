//! Tells the connection how large the messages of a stream behind a leaf connection are, so that it can read further ones.

use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::jetstream::{Connection, KnownSizes, StreamInfo};
use lifeboat_archive::{Archive, Level, Scan, Sequences};

/// By how many bytes a message in memory can count less than its record in a file.
const SMALLER_IN_MEMORY: u64 = 18;

/// Records the sizes in an archive that has all messages of a stream.
pub(super) async fn learn_from_archive(
    connection: &Connection,
    info: &StreamInfo,
    (archive, scan): (Archive, &Scan),
) -> Result<()> {
    let stream = info.name();
    if !connection.is_behind_leaf(stream) {
        return Ok(());
    }
    let live = scan.live.clone();
    let less = u64::from(info.config["storage"] == "memory") * SMALLER_IN_MEMORY;
    let mut sizes = KnownSizes {
        messages: live.len(),
        last_sequence: scan.last_sequence,
        ..KnownSizes::default()
    };
    let scanning = run_blocking(move || {
        let scan = archive.scan_with(Level::Checksums, &mut |message| {
            if live.contains(message.sequence) {
                sizes.bytes += message.stored_bytes().saturating_sub(less);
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
