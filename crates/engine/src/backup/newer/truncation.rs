//! Finds the newer messages that a consumer can have skipped, because its stream has lost its end and kept its consumers.
//!
//! Suppose ORDERS has 283 messages, and its index is from message 249. After a damaged page at message 71, the server keeps 1 to 70,
//! and gives the next message sequence 250. A consumer stays at 283, so it never receives the new messages 250 to 283 (measured on
//! 2.12.8). Its ack floor is then no evidence for them.

use super::alignment::Alignment;
use crate::backup::undo::content::{Content, after, up_to};
use crate::backup::undo::digest;
use lifeboat_archive::internal::Result;
use lifeboat_model::internal::Sequences;

/// A client can delete the last message on purpose.
const MIN_LOST_MESSAGES: u64 = 2;

/// Returns those messages, with their sequences in the replaced stream. That stream must not remove messages by itself.
pub(super) fn find_unproven(
    backup: Content<'_>,
    saved_end: u64,
    alignment: &Alignment,
) -> Result<Sequences> {
    let Some((first_kept, last_kept)) = alignment.common.min().zip(alignment.common.max()) else {
        return Ok(Sequences::new());
    };
    let lost = after(backup.messages, last_kept);
    let is_prefix =
        up_to(&after(backup.messages, first_kept), last_kept).is_subset(&alignment.common);
    // After a rollback, the consumers are as old as the stream, which continues without a gap.
    let has_gap = alignment.newer.min() > lost.min();
    if !is_prefix
        || !has_gap
        || lost.len() < MIN_LOST_MESSAGES
        || is_purged(backup, &alignment.common, &lost)?
    {
        Ok(Sequences::new())
    } else if alignment.has_parted {
        Ok(up_to(&alignment.newer, saved_end))
    } else {
        // No source shows how far the stream had come.
        Ok(alignment.newer.clone())
    }
}

/// A purge of subjects leaves no earlier message of them.
fn is_purged(backup: Content<'_>, kept: &Sequences, lost: &Sequences) -> Result<bool> {
    let mut subject = 0;
    let first_lost = lost.min().into_iter().collect();
    backup
        .only(&first_lost)
        .for_each(|message| subject = digest(message.subject))?;
    let mut is_kept = false;
    backup
        .only(kept)
        .for_each(|message| is_kept |= subject == digest(message.subject))?;
    Ok(!is_kept)
}
