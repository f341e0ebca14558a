//! What can become of an acknowledged message.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What has become of an acknowledged message in one stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    Stored,
    /// A request or the settings of the stream removed the message.
    Removed(Reason),
    Lost(Loss),
    Unknown(Doubt),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    Unexplained,
    /// Something would have removed the message later, but a report already lacked it.
    BeforeRemoval,
    /// The scenario expects or allows the loss.
    Expected,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    StreamUnread,
    /// The replicas that were not read can have the message.
    MajorityUnread,
    /// Like [`Loss::BeforeRemoval`], but the report can have come from a new leader that was still behind.
    ReportedAbsent,
    /// The stream has a setting of a newer server, which can have removed the message.
    UnknownSetting,
}

/// What has become of a message in a mirror, or in a stream with sources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyFate {
    Stored,
    /// No filter selects the message.
    Excluded,
    /// A request or the settings of the copy removed the message.
    Removed,
    /// Nothing shows that the message was ever copied.
    Lacking,
    /// See [`Doubt::UnknownSetting`].
    Unknown,
    /// The message was copied, and no stream has it any more.
    Lost,
}

impl Fate {
    pub(crate) fn is_loss(self) -> bool {
        matches!(self, Self::Lost(_))
    }

    /// Whether it is a loss that the scenario does not allow.
    pub(crate) fn is_violation(self) -> bool {
        self.is_loss() && self != Self::Lost(Loss::Expected)
    }

    /// Whether the stream has removed the message, whatever its consumers did.
    pub(crate) fn is_discarded(self) -> bool {
        matches!(self, Self::Removed(reason) if reason != Reason::Consumed)
    }

    /// The name of an absence in results.
    pub(crate) fn reason(self) -> Option<Reason> {
        match self {
            Self::Stored => None,
            Self::Removed(reason) => Some(reason),
            Self::Lost(Loss::Expected) => Some(Reason::ExpectedLoss),
            Self::Lost(Loss::Unexplained | Loss::BeforeRemoval) => Some(Reason::Lost),
            Self::Unknown(_) => Some(Reason::Unknown),
        }
    }
}

/// Why no replica stores an acknowledged message.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Reason {
    /// Nothing explains it.
    Lost,
    /// The scenario expects or allows its loss.
    ExpectedLoss,
    /// A step or an application purged or deleted it.
    Deleted,
    /// Newer messages of its subject replaced it.
    Replaced,
    /// The stream reached `max_msgs` or `max_bytes`.
    Evicted,
    /// It reached `max_age`, its TTL, or the time of its schedule.
    Expired,
    /// Consumers completed it.
    Consumed,
    /// It may be lost.
    Unknown,
}

impl Reason {
    /// The words that follow a number of messages.
    pub fn text(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::ExpectedLoss => "lost as expected",
            Self::Deleted => "deleted",
            Self::Replaced => "replaced",
            Self::Evicted => "evicted by limits",
            Self::Expired => "expired",
            Self::Consumed => "consumed",
            Self::Unknown => "unknown",
        }
    }
}
