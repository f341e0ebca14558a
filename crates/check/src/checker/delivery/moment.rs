//! One event in the story of a message.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An event in a story.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Moment {
    /// The time since the first moment.
    pub milliseconds: u64,
    /// Who acted.
    pub from: Party,
    /// Whom it concerned, which can be the same party.
    pub to: Party,
    /// What happened.
    pub text: String,
}

/// Who takes part in a story.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Party {
    /// The client that has published the message.
    Publisher,
    /// The NATS servers.
    Servers,
    /// The instances of the service that receive the message.
    Worker,
    /// A database or another service behind the worker.
    Dependency,
}

/// A moment at its time in the history.
pub(super) type Entry = (u64, Moment);

impl Moment {
    pub(super) fn new(from: Party, to: Party, text: impl Into<String>) -> Self {
        Self {
            milliseconds: 0,
            from,
            to,
            text: text.into(),
        }
    }

    /// Its time as text, such as `1.25 s`.
    pub fn time(&self) -> String {
        format!(
            "{}.{:02} s",
            self.milliseconds / 1000,
            self.milliseconds % 1000 / 10
        )
    }
}
