//! Gives the messages of the replaced stream their sequences in the merged one.

use std::collections::BTreeMap;

use super::alignment::Alignment;
use crate::backup::undo::content::{Content, up_to};
use lifeboat_archive::internal::{Message, Result, Supplement};
use lifeboat_model::internal::Sequences;

#[derive(Debug, Default)]
pub(super) struct Placement {
    /// The messages that keep their sequences.
    unchanged: Sequences,
    /// The new sequences of the others.
    moved: BTreeMap<u64, u64>,
    /// The same sequences. They are in the order of the old ones.
    appended: Sequences,
    /// See [`Alignment::repeated`].
    repeated: BTreeMap<u64, u64>,
    /// The last sequence that was assigned.
    pub(super) last_sequence: u64,
}

impl Placement {
    /// Adds the messages that the backup lacks to the supplement. The newer ones follow `last_sequence`. They keep the gaps between
    /// them, unless sources are going to copy the `dropped` ones to the next sequences.
    pub(super) fn assign(
        replaced: Content<'_>,
        alignment: &Alignment,
        dropped: &Sequences,
        last_sequence: u64,
        supplement: &mut Supplement,
    ) -> Result<Self> {
        let mut placement = Self {
            unchanged: alignment.common.clone(),
            repeated: alignment.repeated.clone(),
            last_sequence,
            ..Self::default()
        };
        let added = (&alignment.newer | &alignment.omitted | &alignment.earlier) - dropped;
        let first_dropped = dropped.min().unwrap_or(u64::MAX);
        replaced.archive.messages(Some(&added), &mut |message| {
            let mut sequence = message.sequence;
            if alignment.newer.contains(sequence) {
                let next = placement.last_sequence.saturating_add(1);
                let keeps_gap = sequence < first_dropped;
                sequence = if keeps_gap { next.max(sequence) } else { next };
                placement.last_sequence = sequence;
            }
            placement.record(message.sequence, sequence);
            Ok(supplement.add(&Message {
                sequence,
                ..*message
            })?)
        })?;
        Ok(placement)
    }

    /// Moves all messages by the same number of sequences.
    #[cfg(test)]
    pub(super) fn shifted(
        originals: impl Iterator<Item = u64>,
        offset: u64,
        last_sequence: u64,
    ) -> Self {
        let mut placement = Self {
            last_sequence,
            ..Self::default()
        };
        originals.for_each(|original| placement.record(original, original + offset));
        placement
    }

    fn record(&mut self, original: u64, sequence: u64) {
        if original == sequence {
            self.unchanged.insert(sequence);
        } else {
            self.moved.insert(original, sequence);
            self.appended.insert(sequence);
        }
    }

    pub(super) fn has_moved(&self) -> bool {
        !self.moved.is_empty() || !self.repeated.is_empty()
    }

    /// Returns the new sequence of the first newer message that could not keep its own.
    pub(super) fn renumbered_from(&self) -> Option<u64> {
        self.appended.min()
    }

    /// Returns `None` if the replaced stream had no message at this sequence, or it is dropped.
    pub(super) fn sequence_of(&self, original: u64) -> Option<u64> {
        let moved = self
            .moved
            .get(&original)
            .or(self.repeated.get(&original))
            .copied();
        moved.or(self.unchanged.contains(original).then_some(original))
    }

    /// Returns the sequences that these messages had in the replaced stream.
    pub(super) fn originals_of(&self, sequences: &Sequences) -> Sequences {
        let mut originals = sequences & &self.unchanged;
        let moved = self
            .moved
            .iter()
            .filter(|(_, sequence)| sequences.contains(**sequence));
        originals.extend(moved.map(|(original, _)| original));
        originals
    }

    /// Returns the new sequences of the messages that the replaced stream had up to this sequence.
    pub(super) fn up_to(&self, last_original: u64) -> Sequences {
        let last_moved = self.moved.range(..=last_original).next_back();
        let appended = up_to(
            &self.appended,
            last_moved.map_or(0, |(_, sequence)| *sequence),
        );
        let mut sequences = up_to(&self.unchanged, last_original) | appended;
        sequences.extend(
            self.repeated
                .range(..=last_original)
                .map(|(_, sequence)| sequence),
        );
        sequences
    }
}
