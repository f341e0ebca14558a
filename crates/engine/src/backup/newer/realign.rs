//! Fits a merged copy to its upstreams: applies the [`Realignment`] of each link to its messages, its consumers and its positions.

use super::placement::Placement;
use crate::backup::error::Result;
use crate::backup::family::{Family, Realignment};
use crate::backup::stream_backup::StreamBackup;
use crate::backup::undo::content::Content;
use crate::copies::SOURCE_HEADER;
use lifeboat_archive::internal::{ConsumerState, Message, Supplement};
use lifeboat_model::internal::{HeaderBlock, Sequences};

#[derive(Debug, Clone, Default)]
pub struct RealignmentReport {
    /// Whether the copy does not fit its upstreams as it was.
    pub is_needed: bool,
    pub duplicates: u64,
    pub copied_again: u64,
    /// The sequences of those two kinds in the replaced stream. Its own copies have to give them up too.
    pub withdrawn: Sequences,
    /// The messages of the backup that do not come back after all.
    pub rejected: u64,
    /// The messages of a mirror that leave, although its upstream lacks them.
    pub only_copies: u64,
    /// Whether it copies messages again from an upstream in which it has yet to pass a rollup that it does not allow.
    pub awaits_rejected_rollup: bool,
}

/// The backup from which the merge has begun ends at `saved_end`. The `placement` has the messages of the replaced stream.
pub(super) fn realign(
    backup: &mut StreamBackup,
    mut supplement: Supplement,
    family: &Family,
    placement: &Placement,
    saved_end: u64,
) -> Result<RealignmentReport> {
    let mut report = RealignmentReport::default();
    if family.upstreams.is_empty() {
        return Ok(report);
    }
    let (mut kept, mut last_sequence) = (backup.scan.live.clone(), backup.scan.last_sequence);
    let mut positions = backup.files.source_positions()?;
    // What a damaged copy lacks after its backup, the accident can have removed.
    let mut unremoved = kept.clone();
    if !family.is_intact {
        unremoved.insert_range(saved_end.saturating_add(1)..=last_sequence);
    }
    let running = placement.up_to(u64::MAX);
    for upstream in &family.upstreams {
        let realignment = upstream.realign(backup, &unremoved)?;
        let withdrawn = &realignment.duplicates | &realignment.copied_again;
        kept -= &withdrawn;
        report.duplicates += realignment.duplicates.intersection_len(&running);
        report.copied_again += realignment.copied_again.intersection_len(&running);
        report.withdrawn |= placement.originals_of(&withdrawn);
        report.rejected += (withdrawn - &running).len();
        report.awaits_rejected_rollup |= !realignment.copied_again.is_disjoint(&running)
            && upstream.has_rejected_rollup_after(realignment.position);
        let changed = realignment.changed_messages();
        report.is_needed |= !changed.is_disjoint(&running);
        if upstream.link.is_mirror() {
            kept -= &realignment.foreign;
            report.only_copies = realignment.foreign.len();
            report.is_needed |= realignment.position != last_sequence;
            last_sequence = realignment.position;
            continue;
        }
        rewrite_origins(backup, &realignment, &mut supplement)?;
        // Limits can have removed the last messages of a source, so that only the recorded position shows them.
        let recorded = positions.get(&upstream.link.config).unwrap_or(0);
        let is_valid = changed.is_empty() && recorded <= upstream.last_sequence();
        let position = realignment
            .position
            .max(if is_valid { recorded } else { 0 });
        if position == 0 && unremoved.len() == last_sequence {
            positions.rewind(&upstream.link.config);
        } else {
            positions.insert(&upstream.link.config, position);
        }
    }

    let removed = &backup.scan.live - &kept;
    for consumer in &mut backup.consumers {
        forget(&mut consumer.state, &removed, last_sequence);
    }
    backup.files.changed_positions = Some(positions);
    backup.archive = backup.archive.with_supplement(supplement);
    backup.set_messages(kept, last_sequence)?;
    Ok(report)
}

fn rewrite_origins(
    backup: &StreamBackup,
    realignment: &Realignment,
    supplement: &mut Supplement,
) -> Result<()> {
    let changed = &realignment.foreign | realignment.origins.keys().collect::<Sequences>();
    let content = Content::of(backup).only(&changed);
    Ok(content.try_for_each(|message| {
        let block = HeaderBlock::of_archived(message.headers);
        let origin = realignment.origins.get(&message.sequence);
        let block = match origin.zip(message.header(SOURCE_HEADER)) {
            Some((origin, header)) => block.with(SOURCE_HEADER, with_origin(header, *origin)),
            None => block.without(SOURCE_HEADER),
        };
        supplement.replace(&Message {
            headers: &block.to_bytes(),
            ..*message
        })
    })?)
}

/// The sequence is the second word of the header.
fn with_origin(header: &str, origin: u64) -> String {
    let origin = origin.to_string();
    let words = header.split(' ').enumerate();
    let words: Vec<_> = words
        .map(|(index, word)| if index == 1 { &origin } else { word })
        .collect();
    words.join(" ")
}

/// Takes removed messages from a consumer, and moves it back if its stream now ends earlier.
fn forget(state: &mut ConsumerState, removed: &Sequences, last_sequence: u64) {
    state
        .pending
        .retain(|sequence, _| !removed.contains(*sequence));
    state
        .redelivered
        .retain(|sequence, _| !removed.contains(*sequence));
    state.delivered.stream = state.delivered.stream.min(last_sequence);
    state.ack_floor.stream = state.ack_floor.stream.min(last_sequence);
    if state.pending.is_empty() && state.redelivered.is_empty() {
        state.ack_floor = state.delivered;
    }
}
