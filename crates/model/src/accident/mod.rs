//! Says what has happened to a stream: when, by whom, and how much it has cost. The crates of Lifeboat share it; it is no public API.
//!
//! The [model of continuity](super::continuity) decides whether something is lost. This module only names the loss:
//!
//! - A [`Damage`] is what two sightings of a stream show.
//! - A [`Request`] is what a server has announced. [`attribute`] replaces a damage by the requests that have caused it.
//! - [`tell`] words the accidents in the order of time.

mod attribution;
mod damage;
mod request;
mod story;

use serde::{Serialize, Serializer};
use serde_json::json;

pub use attribution::attribute;
pub use damage::{Damage, LoweredLimit};
pub use request::{Client, Operation, Request};
pub use story::{order, tell};

use crate::time_text;

/// When an accident has happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Period {
    At(i64),
    /// After the first time, at which a backup saw the stream intact.
    Between(i64, i64),
    After(i64),
    /// The incidents of earlier releases have only their end.
    Before(i64),
}

impl Period {
    pub fn start_ns(self) -> i64 {
        let (Self::At(time_ns)
        | Self::Between(time_ns, _)
        | Self::After(time_ns)
        | Self::Before(time_ns)) = self;
        time_ns
    }

    /// Whether a time is known to be within it.
    pub fn contains(self, time_ns: i64) -> bool {
        self.start_ns() <= time_ns && self.end_ns().is_none_or(|end_ns| time_ns <= end_ns)
    }

    fn end_ns(self) -> Option<i64> {
        match self {
            Self::At(time_ns) | Self::Between(_, time_ns) | Self::Before(time_ns) => Some(time_ns),
            Self::After(_) => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    Client(Client),
    /// These servers have restarted.
    Restart(Vec<String>),
    /// The user has declared these servers lost.
    LostServers(Vec<String>),
}

/// A number of messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Figure {
    Exactly(u64),
    AtLeast(u64),
    /// The messages of the last backup. What came later is unknown.
    Saved(u64),
}

impl Figure {
    pub fn new(messages: u64, is_exact: bool) -> Self {
        if is_exact {
            Self::Exactly(messages)
        } else {
            Self::AtLeast(messages)
        }
    }

    pub fn messages(self) -> u64 {
        let (Self::Exactly(messages) | Self::AtLeast(messages) | Self::Saved(messages)) = self;
        messages
    }

    fn plus(self, other: Self) -> Self {
        let sum = self.messages().saturating_add(other.messages());
        match (self, other) {
            (Self::Exactly(_), Self::Exactly(_)) => Self::Exactly(sum),
            (Self::Saved(_), Self::Saved(_)) => Self::Saved(sum),
            _ => Self::AtLeast(sum),
        }
    }
}

/// One event that has cost a stream messages, a consumer or a position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Accident {
    /// The stream, after `ACCOUNT/` in a command for all accounts.
    pub stream: String,
    pub damage: Damage,
    pub period: Period,
    pub cause: Option<Cause>,
    pub figure: Option<Figure>,
    /// Whether ordinary work can look the same.
    pub is_doubtful: bool,
}

impl Accident {
    pub fn new(stream: &str, damage: Damage, period: Period) -> Self {
        Self {
            stream: stream.to_owned(),
            damage,
            period,
            cause: None,
            figure: None,
            is_doubtful: false,
        }
    }

    #[must_use]
    pub fn in_account(mut self, account: &str) -> Self {
        self.stream = format!("{account}/{}", self.stream);
        self
    }
}

/// `docs/reference/formats.md` describes the keys.
impl Serialize for Accident {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let client = match &self.cause {
            Some(Cause::Client(client)) => Some(client),
            Some(Cause::Restart(_) | Cause::LostServers(_)) | None => None,
        };
        let has_start = !matches!(self.period, Period::Before(_));
        let value = json!({
            "stream": self.stream,
            "consumer": self.damage.consumer(),
            "kind": json!(self.damage)["kind"],
            "earliest": has_start.then(|| time_text(Some(self.period.start_ns()))),
            "latest": self.period.end_ns().map(|end_ns| time_text(Some(end_ns))),
            "client": client,
            "messages": self.figure.map(Figure::messages),
            "exact": matches!(self.figure, Some(Figure::Exactly(_))),
            "certain": !self.is_doubtful,
            "text": self.to_string(),
        });
        value.serialize(serializer)
    }
}
