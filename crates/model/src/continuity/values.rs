//! Accounts for the values of a stream whose messages replace earlier ones of their subject, such as a bucket.
//!
//! The counts and the keys each give a least number of lost values, and the larger number holds.

use std::cmp::Reverse;

use super::sighting::KeyChanges;
use super::span::Span;
use super::verdict::{Doubt, Evidence, Ledger};
use crate::Sequences;
use crate::removal::StreamKind;

/// The most objects that clients are taken to be deleting at the moment of a sighting.
const MAX_HALF_DELETED: u64 = 3;

/// Clients that have never deleted a key can delete this many at once.
const FEW_KEYS: u64 = 5;

impl Span<'_> {
    pub(super) fn account_for_values(&self, removed: &Sequences, ledger: &mut Ledger) {
        let vanished = self.count_vanished_subjects(removed);
        let mut deleted = self.count_unseen_deletions(vanished);
        ledger.lost = vanished - deleted;
        if !self.may_trim_subjects {
            ledger.lost = ledger.lost.max(self.count_unreplaceable(removed));
        }
        let keys = self.later.answers.keys.as_ref();
        if let Some(keys) = keys {
            let mut values = self.find_unevicted_values(keys);
            values.sort_by_key(|sequences| Reverse(sequences.len()));
            let deletions = self.count_unseen_deletions(values.len() as u64);
            let mut lost = self.without_evicted(&keys.needed);
            let mut excused = 0;
            for (index, sequences) in (0..).zip(values) {
                if index < deletions {
                    excused += sequences.len();
                } else {
                    lost |= sequences;
                }
            }
            deleted = deleted.max(excused);
            if let Some(example) = lost.max().filter(|_| lost.len() > ledger.lost) {
                ledger.lost = lost.len();
                ledger.evidence = Evidence::Keys { example };
            }
        }
        ledger.add_doubt(Doubt::UnseenDeletion, deleted);
        let replaced = removed
            .len()
            .saturating_sub(ledger.lost)
            .saturating_sub(deleted);
        if keys.is_some_and(|keys| keys.is_complete) {
            ledger.explained += replaced;
        } else {
            ledger.add_doubt(Doubt::UncomparedKeys, replaced);
        }
    }

    fn find_unevicted_values(&self, keys: &KeyChanges) -> Vec<Sequences> {
        let values = keys
            .values
            .iter()
            .map(|sequences| self.without_evicted(sequences));
        values.filter(|sequences| !sequences.is_empty()).collect()
    }

    /// Limits remove only the messages before the first one.
    fn without_evicted(&self, sequences: &Sequences) -> Sequences {
        let mut inner = sequences.clone();
        inner.remove_range(..self.later.counts.first_sequence);
        self.apply_limits(sequences - &inner, &mut Ledger::default()) | inner
    }

    /// Returns the most earlier messages that only say that a key was deleted.
    fn markers(&self) -> u64 {
        match &self.earlier.markers {
            Some(markers) => markers.len(),
            None if self.later.rules.kind == StreamKind::KeyValue
                && self.later.counts.messages > 0 =>
            {
                self.earlier.counts.messages
            }
            None => 0,
        }
    }

    /// Returns the most markers that a compaction has removed.
    fn compacted(&self) -> u64 {
        match &self.earlier.markers {
            Some(markers) if self.hidden() == 0 => self.removed.intersection_len(markers),
            Some(_) | None => self.markers(),
        }
    }

    /// Counts the removed messages beyond those that all new messages together can have replaced.
    fn count_unreplaceable(&self, removed: &Sequences) -> u64 {
        let rules = &self.later.rules;
        let is_object_store = rules.kind == StreamKind::ObjectStore;
        let subjects = self.earlier.counts.subjects.unwrap_or(0);
        let is_empty = self.later.counts.messages == 0;
        let had_only_deleted_keys = (1..=self.markers()).contains(&subjects);
        if is_empty && !is_object_store && !had_only_deleted_keys {
            return removed.len();
        }
        // Clients purge the chunks of an object after they have replaced its description.
        let fewer_subjects =
            subjects.saturating_sub(self.later.counts.subjects.unwrap_or(u64::MAX));
        let may_be_deleting = is_object_store && !is_empty && fewer_subjects <= MAX_HALF_DELETED;
        let replaced = match rules.limits.per_subject {
            Some(history) if rules.allows_rollups => self.added().saturating_mul(history),
            Some(_) => self.added(),
            None if self.added() > 0 || may_be_deleting => u64::MAX,
            None => 0,
        };
        // A compaction removes the values of a deleted key, even if it keeps the marker.
        let older_values = rules.limits.per_subject.unwrap_or(1).saturating_sub(1);
        let trimmed = self.markers().saturating_mul(older_values);
        [replaced, trimmed, self.compacted()]
            .into_iter()
            .fold(removed.len(), u64::saturating_sub)
    }

    /// A replaced value leaves its subject. An object keeps one of its up to three subjects, and has at least two messages.
    fn count_vanished_subjects(&self, removed: &Sequences) -> u64 {
        let has_evicted =
            removed.len() < self.removed.len() || (self.hidden() > 0 && self.may_have_evicted());
        let subjects = self.earlier.counts.subjects.zip(self.later.counts.subjects);
        let Some((before, now)) = subjects.filter(|_| !has_evicted) else {
            return 0;
        };
        if self.later.rules.kind == StreamKind::ObjectStore {
            2 * (before / 3).saturating_sub(now)
        } else {
            before.saturating_sub(self.compacted()).saturating_sub(now)
        }
    }

    fn may_have_evicted(&self) -> bool {
        let oldest = Sequences::from([self.earlier.counts.first_sequence]);
        self.without_evicted(&oldest).is_empty()
    }

    /// Returns how many of the vanished keys a client can have deleted. Each needs a marker that a compaction or a TTL has
    /// removed since: if 20 keys are gone, and only 5 new messages, then 15 keys are lost.
    fn count_unseen_deletions(&self, vanished: u64) -> u64 {
        let rules = &self.later.rules;
        let can_remove_markers = rules.kind == StreamKind::KeyValue || rules.allows_ttls;
        // Clients that have deleted no key before are not taken to delete most keys.
        let is_sudden = self.markers() == 0
            && !self.later.has_had_markers
            && !rules.has_expiring_markers
            && self.survivors() == 0
            && vanished > FEW_KEYS.max(self.earlier.counts.subjects.unwrap_or(0) / 2);
        if can_remove_markers && !is_sudden {
            vanished.min(self.unseen())
        } else {
            0
        }
    }
}
