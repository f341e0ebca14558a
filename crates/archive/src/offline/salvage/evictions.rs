//! Finds the messages that later ones have removed. Blocks do not record that.

use std::collections::HashMap;

use super::merge::merged;
use super::survey::Survey;
use crate::stats::subject_hash;
use crate::{Archive, Result, Scan, StreamMeta, limits};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::effects::{Replay, Rollup, StreamModel};
use lifeboat_model::internal::{RemovalRules, Sequences};

/// Returns the messages that a later one has replaced by its header `Nats-Rollup`, as the purge of a key does. Unless a
/// source `is_exact`, deleted messages count too, and in a stream with one message per subject they need no header.
pub(super) fn replaced(
    surveys: &[Survey],
    live: &Sequences,
    meta: &StreamMeta,
    is_exact: bool,
) -> Result<Sequences> {
    let rules = RemovalRules::of(&meta.config);
    let allows_rollups = rules.allows_rollups;
    let keeps_one = rules.limits.per_subject == Some(1);
    let mut known = live.clone();
    for survey in surveys.iter().filter(|_| !is_exact) {
        known |= &survey.present;
    }
    let may_replace = allows_rollups || (keeps_one && known.len() > live.len());
    if !may_replace {
        return Ok(Sequences::new());
    }

    // A bucket can have millions of subjects, so each is replayed only up to its last rollup or deleted message.
    let archive = merged(surveys, &known);
    let mut ends = HashMap::new();
    archive.messages(Some(&known), &mut |message| {
        let is_rollup = allows_rollups && Rollup::of(message.headers).is_some();
        if is_rollup || (keeps_one && !live.contains(message.sequence)) {
            ends.insert(subject_hash(message.subject), message.sequence);
        }
        Ok(())
    })?;
    let model = StreamModel::replacing(keeps_one.then_some(1), allows_rollups);
    let mut replay = Replay::new(&model);
    if !ends.is_empty() {
        archive.messages(Some(&known), &mut |message| {
            if ends.get(&subject_hash(message.subject)) >= Some(&message.sequence) {
                replay.add(&message.envelope());
            }
            Ok(())
        })?;
    }
    Ok(live - replay.finish().remaining(live))
}

/// Returns the messages that were evicted if the deleted ones still counted for the limits. Blocks do not record which came first.
pub(super) fn possibly_evicted(
    surveys: &[Survey],
    live: &Sequences,
    meta: &StreamMeta,
) -> Result<Sequences> {
    let known = (surveys.iter()).fold(live.clone(), |all, one| all | (&one.present & &one.deleted));
    if !RemovalRules::of(&meta.config).limits.evicts_messages() || known.len() == live.len() {
        return Ok(Sequences::new());
    }
    Ok(live - within_limits(&merged(surveys, &known), known, meta, None)?)
}

/// Removes the messages that the limits had evicted.
pub(super) fn within_limits(
    archive: &Archive,
    live: Sequences,
    meta: &StreamMeta,
    last_time_ns: Option<i64>,
) -> Result<Sequences> {
    let mut meta = meta.clone();
    // Messages count less in memory than in a block.
    if StreamConfig::of(&meta.config).is_in_memory() {
        meta.config.remove("max_bytes");
    }
    let mut scan = Scan {
        meta: Some(meta),
        live,
        last_time_ns,
        ..Scan::default()
    };
    limits::apply(archive, &mut scan)?;
    Ok(scan.live)
}
