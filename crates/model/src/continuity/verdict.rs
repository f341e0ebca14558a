//! The verdicts of the model. Each command has its own words and exit codes for them.

use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    Continues,
    Parted(Parting),
    Unknown(Doubt),
}

/// What shows that a stream was wiped, rolled back or created again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parting {
    /// Its last sequence is lower.
    Shorter,
    /// It has used a sequence for another message.
    OtherMessages,
    /// It lacks its newest message, and has this many removed ones again.
    Returned(u64),
    /// It was created later, and has no message or consumer from before. A restore and later work look the same.
    Recreated,
}

/// Why ordinary work and a loss look the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// No consumer has received the jobs, unless a consumer that was deleted since has.
    ReplacedConsumers,
    /// The same in an interest stream, which drops the jobs of a deleted consumer.
    ReplacedInterest,
    /// The same in a queue that was restored or created again.
    RecreatedQueue,
    /// The oldest jobs are gone without deliveries, as after a partial purge, or after work and the reset of a consumer.
    ResetConsumer,
    /// The limits were edited, and at most a new or a lower one removes the messages.
    EditOrPurge,
    /// The earlier or the current limits can have removed the messages.
    EditedLimits,
    /// A key is gone, and so is a later message that can have deleted it.
    UnseenDeletion,
    /// Another replica leads, whose timer had expired a few more messages before `max_age` was raised.
    ExpirySkew,
    /// The stream has a new creation time and none of its messages, on a server that changes that time at a restart.
    CreationTime,
    /// The stream has a setting of a newer server, which can have removed any message.
    UnknownSetting,
    /// A limit of age, number or size can have been reached.
    NearLimit,
    /// Consumers can have finished the jobs.
    Jobs,
    /// A TTL, a schedule or the end of an MQTT session can have removed any message.
    Transient,
    Rollup,
    UncomparedKeys,
    /// Only the counts were read.
    UnreadMessages,
    NoCommonMessage,
}

impl Doubt {
    /// Whether a busy stream has this doubt at every sighting, so that it singles out no moment.
    pub fn is_routine(self) -> bool {
        match self {
            Self::ReplacedConsumers
            | Self::ReplacedInterest
            | Self::RecreatedQueue
            | Self::ResetConsumer
            | Self::EditOrPurge
            | Self::EditedLimits
            | Self::UnseenDeletion
            | Self::ExpirySkew
            | Self::CreationTime
            | Self::UnknownSetting => false,
            Self::NearLimit
            | Self::Jobs
            | Self::Transient
            | Self::Rollup
            | Self::UncomparedKeys
            | Self::UnreadMessages
            | Self::NoCommonMessage => true,
        }
    }
}

/// What shows that messages are lost.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Evidence {
    #[default]
    Counts,
    /// A consumer that has worked counts too few deliveries. A reset would have lowered its count.
    Deliveries,
    /// No newer message of their keys has replaced them.
    Keys { example: u64 },
    /// This copy of a queue has not received them.
    Copy(String),
}

/// How strongly a lack of deliveries shows a loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Certainty {
    /// A crash can have lost this many from the count.
    Slight,
    /// A reset of the consumer can have lowered its count.
    UnlessReset,
    Certain,
}

/// The least number of messages that have gone before a consumer received them. The worst one compares as the greatest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Unread {
    pub certainty: Certainty,
    pub messages: u64,
    pub consumer: String,
}

/// Whether the consumers have received the messages that are gone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Deliveries {
    #[default]
    Unknown,
    /// Each has counted a delivery for every one.
    Complete,
    Lacking(Unread),
}

/// The numbers of the messages that an earlier sighting has, and a later one lacks or may lack.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ledger {
    pub explained: u64,
    /// The least number.
    pub lost: u64,
    pub evidence: Evidence,
    pub undecided: BTreeMap<Doubt, u64>,
    /// Whether messages are gone too that were published after the earlier sighting.
    pub has_unsaved_removals: bool,
    /// This includes such later messages, and those that limits explain.
    pub deliveries: Deliveries,
}

impl Ledger {
    pub fn count(&self, doubt: Doubt) -> u64 {
        self.undecided.get(&doubt).copied().unwrap_or(0)
    }

    /// Whether a healthy stream can have this ledger at every sighting.
    pub(super) fn is_routine(&self) -> bool {
        self.lost == 0
            && self.unread().is_none()
            && self.undecided.keys().all(|doubt| doubt.is_routine())
    }

    /// Returns what a consumer has missed, if that is more than a crash explains.
    pub fn unread(&self) -> Option<&Unread> {
        match &self.deliveries {
            Deliveries::Lacking(unread) if unread.certainty > Certainty::Slight => Some(unread),
            Deliveries::Lacking(_) | Deliveries::Complete | Deliveries::Unknown => None,
        }
    }

    /// Returns the most earlier messages that are gone, for whatever reason.
    pub fn gone(&self) -> u64 {
        let undecided = self.undecided.values().copied();
        undecided.fold(
            self.lost.saturating_add(self.explained),
            u64::saturating_add,
        )
    }

    /// Whether a number of lost messages is the whole loss, because ordinary work has removed all others.
    pub fn is_exact(&self, messages: u64) -> bool {
        let unexplained = self.undecided.values().copied();
        !self.has_unsaved_removals && unexplained.fold(self.lost, u64::saturating_add) == messages
    }

    pub(super) fn add_doubt(&mut self, doubt: Doubt, messages: u64) {
        if messages > 0 {
            self.undecided
                .insert(doubt, self.count(doubt).saturating_add(messages));
        }
    }
}
