//! Asks a server whether a stream still has the messages of its earlier backups, without reading all of them.

use super::baseline::Baseline;
use super::losses::explain_removals;
use crate::backup::error::{BackupError, Result};
use crate::backup::save::preflight::SourceState;
use crate::continuity::sight_stream;
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_model::internal::continuity::{Mark, is_recreated};
use lifeboat_model::internal::{Sequences, parse_time_ns};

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
            return Ok(!previous
                .sighting()
                .is_contradicted_by(Mark::new(sequence, message.time_ns)));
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
    let described = format!(
        "{:?}",
        (&previous.fingerprint, &info.created, info.leader())
    );
    if connection.are_gaps_confirmed(stream, &described) {
        return Ok(true);
    }
    let known = previous.known_sequences();
    let listing = connection.list_sequences(stream, Some(&known)).await;
    let mut listing = listing.map_err(BackupError::request(format!("reading {stream}")))?;
    listing
        .sequences
        .remove_range(state.last_seq.saturating_add(1)..);
    let is_same = listing.is_exact && listing.sequences == *previous.live();
    if is_same {
        connection.confirm_gaps(stream, described);
    }
    Ok(is_same)
}

/// Records the first message of a mirror, and requests a full backup if the mirror may have copied its upstream again. If that
/// was replaced, the copy has other messages under the old sequences, and still the same last one. A mirror that was created
/// again has even the same times, but can have other subjects.
///
/// # Errors
/// If the message can't be read. Only a snapshot can then show that the mirror is the same.
pub(super) async fn check_mirror(
    connection: &Connection,
    before: &SourceState,
    baseline: &mut Baseline,
    previous: Option<&Baseline>,
) -> Result<()> {
    let (info, first) = (&before.info, before.info.state.first_seq);
    let Some(previous) = previous.filter(|_| info.mirror.is_some() && info.state.messages > 0)
    else {
        return Ok(());
    };
    let earlier = previous.sighting();
    let mut start = sight_stream(info, connection.max_payload() as u64);
    start.marks.clear();
    if is_recreated(&earlier, &start)
        || (earlier.counts.first_sequence < first
            && explain_removals(connection, info, &earlier, start)
                .await
                .lost
                > 0)
    {
        baseline.request_full_backup();
    }
    // The time in the state can confirm a message. It can't refute one, because it may be that of a skipped sequence.
    let reported = before.state["first_ts"].as_str().and_then(parse_time_ns);
    baseline.oldest = previous
        .oldest
        .filter(|oldest| Some(*oldest) == reported.map(|time_ns| (first, time_ns)));
    if baseline.oldest.is_none() {
        let message = connection.message_at(info.name(), first).await;
        let message = message.map_err(BackupError::request(format!("reading {}", info.name())))?;
        baseline.oldest = message.map(|message| (first, message.time_ns));
    }
    let differs = |(sequence, time_ns)| earlier.is_contradicted_by(Mark::new(sequence, time_ns));
    if baseline.oldest.is_some_and(differs) {
        baseline.request_full_backup();
    }
    Ok(())
}
