//! Finds messages that are in an archive's blocks although the stream no longer had them when the backup ended.
//!
//! Blocks do not record which messages were removed, unless an operator deleted them. If the index is missing, or
//! was not written together with the last block, a server rebuilds it from all records. Then it applies the limits
//! in this order: messages, bytes, messages per subject (`newFileStoreWithCreated` in `filestore.go`). This
//! restores messages that consumers had acknowledged, and expired messages if `max_age` was changed.

use std::collections::HashMap;
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher as _;

use super::archive::Archive;
use super::error::{ArchiveError, Result};
use super::expiry::Expiry;
use super::scan::Scan;
use lifeboat_model::internal::{RemovalRules, RetentionPolicy, Sequences};

/// Maximum number of subjects that are counted, which takes about 500 MiB.
const MAX_SUBJECTS: usize = 16 << 20;

/// Removes messages from `scan.live` that the stream no longer had.
pub(super) fn apply(archive: &Archive, scan: &mut Scan) -> Result<()> {
    let Some(meta) = &scan.meta else {
        return Ok(());
    };
    let retention = RemovalRules::of(&meta.config).limits;
    let expiry = Expiry::from_config(&meta.config);
    let count_in_blocks = scan.live.len();
    let first = archive.first_sequence;
    scan.live.remove_range(..first);
    let at_begin = scan.live.clone();
    // Keep a message that a newer message on its subject replaced: the newer one may be missing in the archive.
    if retention.per_subject.is_none() || retention.policy != RetentionPolicy::Limits {
        let removed = removed_during_backup(scan, retention.policy);
        scan.live -= removed;
    }
    // If the first sequence is known, it already excludes the messages that expired before the backup.
    if let Some(now_ns) = scan.last_time_ns
        && first == 0
        && expiry.is_set()
    {
        drop_expired(archive, &mut scan.live, &expiry, now_ns)?;
    }
    // A running server applies this limit first, a starting server last. Only the first order never drops a
    // message that the stream still had.
    if let Some(limit) = retention.per_subject
        && !scan.is_store
    {
        limit_per_subject(archive, &mut scan.live, limit)?;
    }
    if let Some(limit) = retention.messages {
        let excess = scan.live.len().saturating_sub(limit);
        drop_first(&mut scan.live, excess);
    }
    if let Some(limit) = retention.bytes {
        limit_bytes(archive, &mut scan.live, limit)?;
    }
    if let Some(limit) = retention.per_subject
        && scan.is_store
    {
        limit_per_subject(archive, &mut scan.live, limit)?;
    }
    if scan.live.len() != count_in_blocks {
        scan.totals = None;
        scan.has_removed_messages = true;
        scan.evicted = at_begin - &scan.live;
    }
    Ok(())
}

/// Returns messages that were deleted or acknowledged during the backup. Messages that only expired stay in the
/// backup.
fn removed_during_backup(scan: &Scan, policy: RetentionPolicy) -> Sequences {
    let mut removed = scan.removed_later.clone();
    if policy == RetentionPolicy::Limits {
        let remaining = &scan.live - &removed;
        // Messages expire in ascending order, so a removed message after the first remaining one was deleted.
        let first = remaining.min().unwrap_or(u64::MAX);
        removed.remove_range(..=first);
    }
    removed
}

fn drop_first(live: &mut Sequences, count: u64) {
    let last = count.checked_sub(1).and_then(|index| live.select(index));
    if let Some(last) = last {
        live.remove_range(..=last);
    }
}

fn drop_expired(
    archive: &Archive,
    live: &mut Sequences,
    expiry: &Expiry,
    now_ns: i64,
) -> Result<()> {
    let mut expired = Sequences::default();
    archive.readable_messages(live, &mut |message| {
        if expiry.is_expired(message, now_ns) {
            expired.insert(message.sequence);
        }
        Ok(())
    })?;
    *live -= expired;
    Ok(())
}

fn limit_bytes(archive: &Archive, live: &mut Sequences, limit: u64) -> Result<()> {
    let mut total = 0;
    archive.readable_messages(live, &mut |message| {
        total += message.stored_bytes();
        Ok(())
    })?;
    let (mut dropped, mut excess) = (0, total.saturating_sub(limit));
    if excess == 0 {
        return Ok(());
    }
    archive.readable_messages(live, &mut |message| {
        if excess > 0 {
            excess = excess.saturating_sub(message.stored_bytes());
            dropped += 1;
        }
        Ok(())
    })?;
    drop_first(live, dropped);
    Ok(())
}

fn limit_per_subject(archive: &Archive, live: &mut Sequences, limit: u64) -> Result<()> {
    let state = RandomState::new();
    let mut counts = HashMap::<u64, u64>::new();
    archive.readable_messages(live, &mut |message| {
        *counts.entry(state.hash_one(message.subject)).or_default() += 1;
        if counts.len() > MAX_SUBJECTS {
            let detail = format!("it has no index and more than {MAX_SUBJECTS} subjects");
            return Err(ArchiveError::unsupported("this archive", detail).into());
        }
        Ok(())
    })?;
    if counts.values().all(|count| *count <= limit) {
        return Ok(());
    }
    let mut evicted = Sequences::default();
    archive.readable_messages(live, &mut |message| {
        if let Some(remaining) = counts.get_mut(&state.hash_one(message.subject))
            && *remaining > limit
        {
            *remaining -= 1;
            evicted.insert(message.sequence);
        }
        Ok(())
    })?;
    *live -= evicted;
    Ok(())
}
