//! Asks a server whether a stream still has the messages of its earlier backups, without reading all of them.

use super::baseline::Baseline;
use crate::backup::error::{BackupError, Result};
use crate::jetstream::{Connection, StreamInfo};
use lifeboat_archive::Sequences;

/// The number of earlier messages that are requested until one still exists.
const MAX_WITNESSES: usize = 16;

/// Whether the `retained` messages of a stream are those that its earlier backups have.
pub(super) async fn has_history(
    connection: &Connection,
    stream: &str,
    previous: &Baseline,
    retained: &Sequences,
) -> Result<bool> {
    if !retained.is_subset(previous.live()) {
        return Ok(false);
    }
    let witnesses: Vec<u64> = retained.iter().rev().take(MAX_WITNESSES).collect();
    for &sequence in &witnesses {
        let message = connection.message_at(stream, sequence).await;
        if let Some(message) = message.map_err(BackupError::request(format!("reading {stream}")))? {
            return Ok(!previous.is_contradicted_by(sequence, message.time_ns));
        }
    }
    Ok(witnesses.len() as u64 == retained.len())
}

/// Whether a stream with the counts and ends of its earlier backup also has the same gaps. After a crash, a removed message can
/// return while another one is removed.
pub(super) async fn has_sequences(
    connection: &Connection,
    info: &StreamInfo,
    previous: &Baseline,
) -> Result<bool> {
    let (stream, state) = (info.name(), info.state);
    if state.messages == 0 || state.messages > state.last_seq.saturating_sub(state.first_seq) {
        return Ok(true);
    }
    let known = (previous.live(), previous.cursor());
    let listing = connection.list_sequences(stream, Some(known)).await;
    let mut listing = listing.map_err(BackupError::request(format!("reading {stream}")))?;
    listing
        .sequences
        .remove_range(state.last_seq.saturating_add(1)..);
    Ok(!listing.is_exact || listing.sequences == *previous.live())
}

/// Records the first message of a mirror, and requests a full backup if the mirror may have copied its upstream again. If that
/// was replaced, the copy has other messages under the old sequences, and still the same last one.
pub(super) async fn check_mirror(
    connection: &Connection,
    info: &StreamInfo,
    baseline: &mut Baseline,
    previous: Option<&Baseline>,
) {
    if info.mirror.is_none() || info.state.messages == 0 {
        return;
    }
    let first = info.state.first_seq;
    // If it can't be read, neither can the new messages, and the mirror gets a snapshot.
    let message = connection.message_at(info.name(), first).await;
    baseline.oldest = (message.ok().flatten()).map(|message| (first, message.time_ns));
    let Some(previous) = previous else {
        return;
    };
    let mut removed = previous.live().clone();
    removed.remove_range(first..);
    let differs = |(sequence, time_ns)| previous.is_contradicted_by(sequence, time_ns);
    let removal = (!removed.is_empty()).then(|| previous.removal(removed));
    let lost = match removal {
        Some(removal) => removal.count_unexplained(connection, info, None).await,
        None => 0,
    };
    if lost > 0 || baseline.oldest.is_some_and(differs) {
        baseline.request_full_backup();
    }
}
