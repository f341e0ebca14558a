//! The losses that a repository has recorded as open incidents.

use super::confirmation::Extent;
use crate::continuity::is_same_consumer;
use lifeboat_model::internal::accident::Accident;

/// What the next point of a repository has found to be lost of a stream.
#[derive(Debug, Clone)]
pub struct RecordedLoss {
    pub accidents: Vec<Accident>,
    /// Not set if it concerns only consumers.
    pub messages: Option<RecordedMessages>,
}

#[derive(Debug, Clone, Copy)]
pub struct RecordedMessages {
    pub extent: Extent,
    /// The messages of the earlier point that were gone, for whatever reason. Only a restore lowers that number. Not set if the
    /// stream has lost its history.
    pub gone: Option<u64>,
    /// The least number of lost messages, with those that no point has.
    pub lost: u64,
}

impl RecordedLoss {
    pub(super) fn names_consumer(&self, name: &str) -> bool {
        let mut consumers = self
            .accidents
            .iter()
            .filter_map(|accident| accident.damage.lost_consumer());
        consumers.any(|consumer| is_same_consumer(consumer, name))
    }

    /// Whether a consumer of the earlier point is part of the loss. The user can have accepted the loss of others.
    pub(super) fn covers_consumer(&self, name: &str) -> bool {
        self.messages
            .is_some_and(|messages| messages.gone.is_none())
            || self.names_consumer(name)
    }

    pub(super) fn of_messages(&self) -> impl Iterator<Item = &Accident> {
        let accidents = self.accidents.iter();
        accidents.filter(|accident| accident.damage.lost_consumer().is_none())
    }
}
