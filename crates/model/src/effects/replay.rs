//! Lets stored messages arrive again in the model, to find those that others replace.

use super::envelope::Envelope;
use super::present::{Held, Present};
use super::stream_model::StreamModel;
use crate::Sequences;

/// A stream that receives messages in the order of their sequences.
#[derive(Debug)]
pub struct Replay<'a> {
    model: &'a StreamModel,
    present: Present,
    replaced: Replaced,
}

/// The messages that have left for others, apart from those that a full stream evicts.
#[derive(Debug, Default)]
pub struct Replaced {
    /// For the limit of their subjects.
    pub displaced: Sequences,
    rolled_up: Sequences,
    /// The last message that has rolled up the whole stream, or 0.
    full_rollup: u64,
    /// Schedules that another message follows on their subject. A server that loads such a schedule would fire it, and then purge
    /// the subject.
    pub disarmed: Sequences,
}

impl<'a> Replay<'a> {
    pub fn new(model: &'a StreamModel) -> Self {
        Self {
            model,
            present: Present::default(),
            replaced: Replaced::default(),
        }
    }

    pub fn add(&mut self, message: &Envelope) {
        let removal = self.model.removal(&self.present, message);
        let sequence = |held: &Held| held.sequence;
        let replaced = &mut self.replaced;
        replaced
            .displaced
            .extend(removal.displaced.iter().map(sequence));
        replaced
            .rolled_up
            .extend(removal.rolled_up.iter().map(sequence));
        replaced
            .disarmed
            .extend(removal.disarmed.iter().map(sequence));
        if removal.rolls_up_stream {
            replaced.full_rollup = replaced.full_rollup.max(message.sequence);
        }

        self.present.remove(&message.subject, &removal);
        self.present.add(&message.subject, self.model.hold(message));
    }

    pub fn finish(self) -> Replaced {
        self.replaced
    }
}

impl Replaced {
    /// Returns those of the messages that are still in the stream.
    pub fn remaining(&self, messages: &Sequences) -> Sequences {
        let mut remaining = messages - &self.displaced - &self.rolled_up;
        remaining.remove_range(..self.full_rollup);
        remaining
    }
}
