//! Decides what a copy keeps, so that it has each message of its repaired upstream once, and continues with the right one.
//!
//! A server continues after the last message that a copy has of its upstream, and can't go back for an earlier one. So a copy keeps
//! its messages up to the first one that it has skipped, and copies the later ones again.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::entries::{CopiedEntry, CopyKind, Entry, UpstreamEntries};
use lifeboat_model::internal::Sequences;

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
    /// The upstream has given up its sequence, and has or gets it at a later one.
    Withdrawn,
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
                Match::Withdrawn => {
                    realignment.copied_again.insert(entry.sequence);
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
            let is_in_place = [
                Match::Original(entry.sequence),
                Match::Removed,
                Match::Withdrawn,
            ]
            .contains(&found);
            is_cut |= !is_in_place || skips(realignment.position, entry.sequence);
            if !is_cut {
                realignment.position = entry.sequence;
            }
            match found {
                Match::Original(_) | Match::Removed if !is_cut => {}
                Match::Original(_) | Match::Duplicate | Match::Withdrawn => {
                    realignment.copied_again.insert(entry.sequence);
                }
                Match::Removed | Match::Foreign => {
                    realignment.foreign.insert(entry.sequence);
                }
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

    /// Returns the messages of the copy that leave, or get another origin.
    pub(crate) fn changed_messages(&self) -> Sequences {
        &self.duplicates
            | &self.copied_again
            | &self.foreign
            | self.origins.keys().collect::<Sequences>()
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
        let is_withdrawn = upstream.withdrawn.contains(copy.origin);
        match upstream.at(copy.origin) {
            Some(original) if is_original(original) && taken.insert(copy.origin) => {
                Match::Original(copy.origin)
            }
            Some(original) if is_original(original) => Match::Duplicate,
            None if copy.origin <= upstream.last_sequence && is_withdrawn => Match::Withdrawn,
            None if copy.origin <= upstream.last_sequence => Match::Removed,
            Some(_) | None if is_withdrawn => Match::Duplicate,
            Some(_) | None => Match::Foreign,
        }
    });
    let mut matches: Vec<_> = matches.collect();

    let mut free = index_by_digest(
        upstream
            .entries
            .iter()
            .filter(|original| !taken.contains(original.sequence)),
    );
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
    if matches.contains(&Match::Foreign) {
        find_second_copies(copied, &mut matches, upstream, kind);
    }
    matches
}

/// A backup of a source can have a message under the origin that it had before a repair, beside the copy that the source has taken
/// since. And an aggregate that was created again has given the same message another time and sequence.
fn find_second_copies(
    copied: &[CopiedEntry],
    matches: &mut [Match],
    upstream: &UpstreamEntries,
    kind: CopyKind,
) {
    let mut originals = index_by_digest(upstream.entries.iter());
    for (copy, found) in copied
        .iter()
        .zip(matches)
        .filter(|(_, found)| **found == Match::Foreign)
    {
        let Some(candidates) = originals.get_mut(&copy.digest) else {
            continue;
        };
        let first = match kind {
            _ if upstream.is_aggregate => 0,
            CopyKind::Source => {
                candidates.partition_point(|original| original.sequence <= copy.origin)
            }
            CopyKind::Mirror => continue,
        };
        if candidates
            .get(first)
            .is_some_and(|original| copy.is_not_before(original.time_ns))
        {
            candidates.remove(first);
            *found = Match::Duplicate;
        }
    }
}

fn index_by_digest<'a>(
    entries: impl Iterator<Item = &'a Entry>,
) -> HashMap<u64, VecDeque<&'a Entry>> {
    let mut index = HashMap::<u64, VecDeque<&Entry>>::new();
    for entry in entries {
        index.entry(entry.digest).or_default().push_back(entry);
    }
    index
}
