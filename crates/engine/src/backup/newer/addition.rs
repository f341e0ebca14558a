//! The state of a merge between its steps.

use std::collections::BTreeSet;

use super::placement::Placement;
use super::progress::{History, Layout};
use super::report::MergeReport;
use crate::backup::undo::content::after;
use lifeboat_model::internal::Sequences;

/// One replaced stream on its way into the merged one. All sequences are those of the merged stream.
pub(super) struct Addition {
    pub(super) history: History,
    /// Whether it was created after the backup, and began at its first sequence.
    pub(super) is_new: bool,
    pub(super) placement: Placement,
    pub(super) live: Sequences,
    /// The messages that only the backup has.
    pub(super) lacking: Sequences,
    /// The live messages that the stream had removed before the backup.
    pub(super) earlier: Sequences,
    /// See [`Layout::shared_end`].
    pub(super) shared_end: u64,
    /// See [`Layout::unproven`].
    pub(super) unproven: Sequences,
    pub(super) recreated: BTreeSet<String>,
    /// The live messages that may leave for a later one of their subject.
    pub(super) replaceable: Sequences,
    pub(super) report: MergeReport,
}

impl Addition {
    pub(super) fn layout(&self, saved_end: u64) -> Layout<'_> {
        Layout {
            history: self.history,
            placement: &self.placement,
            live: &self.live,
            lacking: &self.lacking,
            saved_end,
            shared_end: self.shared_end,
            unproven: &self.unproven,
            recreated: &self.recreated,
        }
    }

    /// Returns the live messages that are not `retained`, with their sequences in the replaced stream. After a rollback, the backup
    /// can show that a job up to `saved_end` is finished.
    pub(super) fn find_unclaimed(&self, retained: &Sequences, saved_end: u64) -> Sequences {
        let finished_end = if self.history == History::Parted {
            saved_end
        } else {
            0
        };
        self.placement
            .originals_of(&after(&(&self.live - retained), finished_end))
    }
}
