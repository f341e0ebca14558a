//! What has come and gone between two sightings.

use super::sighting::{Sighting, Worker};
use crate::Sequences;

pub(super) struct Span<'a> {
    pub(super) earlier: &'a Sighting,
    pub(super) later: &'a Sighting,
    /// The earlier messages that are gone. Without lists of sequences, these are the fewest and oldest that fit the counts.
    pub(super) removed: Sequences,
    /// Whether the limits were edited. A lowered one removes messages without new ones.
    pub(super) is_edited: bool,
    /// Whether that can have been the limit per subject.
    pub(super) may_trim_subjects: bool,
}

impl<'a> Span<'a> {
    pub(super) fn new(earlier: &'a Sighting, later: &'a Sighting) -> Self {
        let removed = match (&earlier.live, &later.live) {
            (Some(before), Some(after)) => before - after,
            (None, _) | (_, None) => find_least_removal(earlier, later),
        };
        Self {
            earlier,
            later,
            removed,
            is_edited: false,
            may_trim_subjects: false,
        }
    }

    pub(super) fn added(&self) -> u64 {
        self.later
            .counts
            .last_sequence
            .saturating_sub(self.earlier.end.sequence)
    }

    /// Returns the later state of the very same consumer. A restart can move its creation time by a moment.
    pub(super) fn follow(&self, before: &Worker) -> Option<&Worker> {
        let is_same = |now: &&Worker| {
            let is_namesake = before.id.is_some() && now.id == before.id;
            let has_same_time = before.created_ns.is_some() && now.created_ns == before.created_ns;
            (has_same_time && (is_namesake || before.id.is_none()))
                || (is_namesake && now.created_ns < self.earlier.read_at_ns)
        };
        self.later.workers.iter().flatten().find(is_same)
    }

    pub(super) fn has_transient_messages(&self) -> bool {
        let rules = &self.later.rules;
        let has_ttls =
            rules.allows_ttls && (self.earlier.may_have_ttls || self.later.may_have_ttls);
        has_ttls || rules.can_remove_any_message()
    }

    /// Returns the most earlier messages that the stream still has.
    pub(super) fn survivors(&self) -> u64 {
        self.earlier
            .counts
            .messages
            .saturating_sub(self.removed.len())
    }

    /// Returns the most messages that were published and removed again, so that neither sighting has them.
    pub(super) fn unseen(&self) -> u64 {
        let stored = self.later.counts.messages.saturating_sub(self.survivors());
        self.added().saturating_sub(stored)
    }

    /// Returns the most further messages that can be gone, because the places of gaps are unknown.
    pub(super) fn hidden(&self) -> u64 {
        let Self { earlier, later, .. } = self;
        let gaps = match (&earlier.live, &later.live) {
            (Some(_), Some(_)) => 0,
            (Some(_), None) => later.counts.gaps(),
            (None, _) => later.counts.gaps().saturating_add(earlier.counts.gaps()),
        };
        let is_unchanged = self.added() == 0 && self.removed.is_empty();
        if is_unchanged {
            0
        } else {
            gaps.min(self.survivors())
        }
    }
}

fn find_least_removal(earlier: &Sighting, later: &Sighting) -> Sequences {
    let counts = earlier.counts;
    let mut candidates = earlier.live.clone().unwrap_or_default();
    if earlier.live.is_none() && counts.messages > 0 {
        // With the latest possible sequences, the fewest messages are before the later first one.
        let first = counts.last_sequence.saturating_sub(counts.messages - 1);
        candidates.insert_range(first..=counts.last_sequence);
    }
    let before_first = candidates.rank(later.counts.before_first());
    let surplus = counts.messages.saturating_sub(later.counts.messages);
    let number = before_first.max(surplus);
    if earlier.live.is_none() {
        candidates
            .insert_range(counts.first_sequence..counts.first_sequence.saturating_add(number));
    }
    if let Some(first_kept) = candidates.select(number) {
        candidates.remove_range(first_kept..);
    }
    candidates
}
