//! Finds the messages that later ones have removed. Blocks do not record that.

use std::collections::HashMap;

use super::merge::merged;
use super::survey::Survey;
use crate::model::Retention;
use crate::model::config::StreamConfig;
use crate::stats::subject_hash;
use crate::{Archive, Result, Scan, Sequences, StreamMeta, limits};

/// Returns the messages that a later one has replaced by its header `Nats-Rollup`, as the purge of a key does. Unless a
/// source `is_exact`, deleted messages count too, and in a stream with one message per subject they need no header.
pub(super) fn replaced(
    surveys: &[Survey],
    live: &Sequences,
    meta: &StreamMeta,
    is_exact: bool,
) -> Result<Sequences> {
    let allows_rollups =
        (meta.config.get("allow_rollup_hdrs")).is_some_and(|allows| allows == true);
    let keeps_one = Retention::from_config(&meta.config).per_subject == Some(1);
    let (mut replaced, mut known) = (Sequences::new(), live.clone());
    for survey in surveys.iter().filter(|_| !is_exact) {
        known |= &survey.present;
    }
    let may_replace = allows_rollups || (keeps_one && known.len() > live.len());
    if !may_replace {
        return Ok(replaced);
    }
    let (archive, mut all, mut by_subject) = (merged(surveys, &known), 0, HashMap::new());
    archive.messages(Some(&known), &mut |message| {
        // Servers compare the name exactly.
        let is_rollup = memchr::memmem::find(message.headers, b"\nNats-Rollup:").is_some();
        let rollup = message
            .header("Nats-Rollup")
            .filter(|_| is_rollup && allows_rollups);
        if rollup == Some("all") {
            all = message.sequence;
        } else if rollup == Some("sub") || (keeps_one && !live.contains(message.sequence)) {
            by_subject.insert(subject_hash(message.subject), message.sequence);
        }
        Ok(())
    })?;
    if all > 0 || !by_subject.is_empty() {
        archive.messages(Some(live), &mut |message| {
            let own = by_subject.get(&subject_hash(message.subject)).copied();
            replaced
                .extend((message.sequence < all.max(own.unwrap_or(0))).then_some(message.sequence));
            Ok(())
        })?;
    }
    Ok(replaced)
}

/// Returns the messages that were evicted if the deleted ones still counted for the limits. Blocks do not record which came first.
pub(super) fn possibly_evicted(
    surveys: &[Survey],
    live: &Sequences,
    meta: &StreamMeta,
) -> Result<Sequences> {
    let known = (surveys.iter()).fold(live.clone(), |all, one| all | (&one.present & &one.deleted));
    if !Retention::from_config(&meta.config).evicts_messages() || known.len() == live.len() {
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
