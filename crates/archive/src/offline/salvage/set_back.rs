//! The blocks of a mirror that a server up to 2.12 has set back with its upstream.
//!
//! The server appends an erased record with the upstream's last sequence, and uses the following sequences again. The messages
//! before that record are intact, and can be the only copy of what the upstream has lost.

use crate::stream_index::Index;
use crate::visitor::{Item, LostPart};
use lifeboat_model::internal::Sequences;

#[derive(Debug, Clone, Copy)]
pub(super) struct SetBack {
    /// The sequence to which it was set back.
    sequence: u64,
    /// Whether it has stored messages since. They are of another history.
    pub(super) has_later: bool,
}

impl SetBack {
    pub(super) fn to(sequence: u64) -> Self {
        Self {
            sequence,
            has_later: false,
        }
    }

    /// Whether an item that follows is of the later history.
    pub(super) fn leaves_out(&mut self, item: &Item<'_>) -> bool {
        let is_message = matches!(item, Item::Message(_) | Item::Lost(LostPart::Records));
        self.has_later |= is_message;
        is_message
            || matches!(item, Item::Erased(_))
            || matches!(item, Item::Tombstone(sequence) if *sequence > self.sequence)
    }

    /// Removes what an index says of the later history. Returns the sequences that either history can have deleted.
    pub(super) fn correct(self, index: &mut Index, last: u64) -> Sequences {
        index.last_sequence = index.last_sequence.min(last);
        let mut doubtful = Sequences::new();
        for block in index.blocks.values_mut() {
            doubtful |= &block.deleted;
            block.deleted.remove_range(self.sequence..);
        }
        doubtful.remove_range(..=self.sequence);
        doubtful
    }

    pub(super) fn describe(self, source: impl std::fmt::Display) -> String {
        let outcome = match self.has_later {
            true => {
                "the messages that it has copied since are left out, so take those from its upstream"
            }
            false => "its later messages can be the only copy of what the upstream has lost",
        };
        format!(
            "the mirror in {source} was set back to sequence {} with its upstream; {outcome}",
            self.sequence
        )
    }
}
