//! Why no replica stores an acknowledged message.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Why no replica stores an acknowledged message.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
#[doc(hidden)]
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
}

impl Reason {
    pub(crate) fn is_loss(self) -> bool {
        matches!(self, Self::Lost | Self::ExpectedLoss)
    }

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
        }
    }
}
