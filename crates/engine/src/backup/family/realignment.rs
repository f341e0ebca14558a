//! Decides what a copy keeps, so that it has each message of its repaired upstream once, and continues with the right one.
//!
//! A server continues after the last message that a copy has of its upstream, and can't go back for an earlier one. So a copy keeps
//! its messages up to the first one that it has skipped, and copies the later ones again.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::entries::{CopiedEntry, CopyKind, Entry, UpstreamEntries};
use lifeboat_archive::internal::Sequences;

#[derive(Clone, Copy)]
pub(super) struct CopyContent<'a> {
    /// The messages of one link, in the order of the copy.
    pub(super) copied: &'a [CopiedEntry],
    /// The sequences of the copy whose messages neither a limit nor a client has removed on purpose.
    pub(super) unremoved: &'a Sequences,
    pub(super) last_sequence: u64,
    /// Whether no limit removes messages of the copy.
    pub(super) keeps_everything: bool,
}

/// The changes for one link. The sets and the keys of the map are sequences of the copy.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Realignment {
    /// They leave, because the copy has them twice.
    pub(crate) duplicates: Sequences,
    /// They leave, and the copy takes them from its upstream again.
    pub(crate) copied_again: Sequences,
    /// The upstream lacks them, and they would make the copy skip others. A source keeps them without their origin. A mirror can't.
    pub(crate) foreign: Sequences,
    /// The new sequences of their originals.
    pub(crate) origins: BTreeMap<u64, u64>,
    /// The sequence of the upstream after which the copy continues.
    pub(crate) position: u64,
}

/// What a message of a copy is to its upstream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Match {
    /// The upstream has it at this sequence.
    Original(u64),
    Duplicate,
    /// The upstream has removed it.
    Removed,
    /// The upstream has given its sequence to another message, or is going to.
    Foreign,
}

impl Realignment {
    pub(super) fn of_source(copy: CopyContent<'_>, upstream: &UpstreamEntries) -> Self {
        let mut realignment = Self::default();
        let (mut previous, mut has_skipped) = (0, false);
        for (entry, found) in
            copy.copied
                .iter()
                .zip(match_all(copy.copied, upstream, CopyKind::Source))
        {
            // Where the copy has removed messages itself, those can have been the ones that it lacks.
            let is_contiguous = copy.unremoved.rank(entry.sequence) - copy.unremoved.rank(previous)
                == entry.sequence - previous;
            previous = entry.sequence;
            if let Match::Original(origin) = found {
                has_skipped |= is_contiguous && upstream.has_between(realignment.position, origin);
            }
            match found {
                Match::Duplicate => {
                    realignment.duplicates.insert(entry.sequence);
                }
                Match::Original(_) if has_skipped => {
                    realignment.copied_again.insert(entry.sequence);
                }
                Match::Original(origin) => realignment.keep(entry, origin),
                Match::Removed if !has_skipped && entry.origin > realignment.position => {
                    realignment.keep(entry, entry.origin);
                }
                Match::Removed | Match::Foreign => {
                    realignment.foreign.insert(entry.sequence);
                }
            }
        }
        realignment
    }

    pub(super) fn of_mirror(copy: CopyContent<'_>, upstream: &UpstreamEntries) -> Self {
        let mut realignment = Self::default();
        let skips = |position, next| copy.keeps_everything && upstream.has_between(position, next);
        let mut is_cut = false;
        for (entry, found) in
            copy.copied
                .iter()
                .zip(match_all(copy.copied, upstream, CopyKind::Mirror))
        {
            let is_in_place = found == Match::Original(entry.sequence) || found == Match::Removed;
            is_cut |= !is_in_place || skips(realignment.position, entry.sequence);
            if !is_cut {
                realignment.position = entry.sequence;
            } else if let Match::Original(_) | Match::Duplicate = found {
                realignment.copied_again.insert(entry.sequence);
            } else {
                realignment.foreign.insert(entry.sequence);
            }
        }
        // Filters and limits can have left the last sequences of a mirror without messages.
        let is_ahead = copy.last_sequence > upstream.last_sequence;
        if !is_cut
            && !is_ahead
            && !skips(realignment.position, copy.last_sequence.saturating_add(1))
        {
            realignment.position = copy.last_sequence;
        }
        realignment
    }

    /// Whether any message of the copy changes.
    pub(crate) fn changes_messages(&self) -> bool {
        let removed = [&self.duplicates, &self.copied_again, &self.foreign];
        !self.origins.is_empty() || removed.iter().any(|messages| !messages.is_empty())
    }

    /// Only the last message decides where a source continues, so earlier foreign ones do no harm.
    fn keep(&mut self, entry: &CopiedEntry, origin: u64) {
        if origin != entry.origin {
            self.origins.insert(entry.sequence, origin);
        }
        self.position = self.position.max(origin);
        self.foreign.clear();
    }
}

/// Many messages can be equal. So those that are still at their sequences are matched first, and the others in their order.
fn match_all(copied: &[CopiedEntry], upstream: &UpstreamEntries, kind: CopyKind) -> Vec<Match> {
    let mut taken = Sequences::new();
    let matches = copied.iter().map(|copy| {
        // The clocks of two servers can differ, so a source needs no fitting time at the sequence that it names.
        let is_original = |original: &Entry| match kind {
            CopyKind::Mirror => copy.can_be_copy_of(original, kind),
            CopyKind::Source => copy.digest == original.digest,
        };
        match upstream.at(copy.origin) {
            Some(original) if is_original(original) && taken.insert(copy.origin) => {
                Match::Original(copy.origin)
            }
            Some(original) if is_original(original) => Match::Duplicate,
            None if copy.origin <= upstream.last_sequence => Match::Removed,
            Some(_) | None => Match::Foreign,
        }
    });
    let mut matches: Vec<_> = matches.collect();

    let mut free = HashMap::<u64, VecDeque<&Entry>>::new();
    for original in upstream
        .entries
        .iter()
        .filter(|original| !taken.contains(original.sequence))
    {
        free.entry(original.digest).or_default().push_back(original);
    }
    for (copy, found) in copied.iter().zip(&mut matches) {
        let Some(candidates) = free
            .get_mut(&copy.digest)
            .filter(|_| !matches!(found, Match::Original(_)))
        else {
            continue;
        };
        // A repair moves messages only to later sequences.
        let first = candidates.partition_point(|original| original.sequence <= copy.origin);
        let first = match kind {
            CopyKind::Mirror => {
                first.max(candidates.partition_point(|original| original.time_ns < copy.time_ns))
            }
            CopyKind::Source => first,
        };
        if candidates
            .get(first)
            .is_some_and(|original| copy.can_be_copy_of(original, kind))
            && let Some(original) = candidates.remove(first)
        {
            *found = Match::Original(original.sequence);
        }
    }
    matches
}
