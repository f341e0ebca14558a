//! A request that has changed a stream, as a server has announced it. Restore points store these.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::damage::{Damage, LoweredLimit};
use super::story::clock_text;
use super::{Accident, Cause, Figure, Period};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub stream: String,
    /// When the server responded, by its own clock.
    pub time_ns: i64,
    #[serde(flatten)]
    pub operation: Operation,
    pub client: Client,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "operation", rename_all = "kebab-case")]
pub enum Operation {
    Purge {
        messages: u64,
    },
    /// A client has deleted this many, one after another.
    DeleteMessages {
        messages: u64,
    },
    DeleteStream,
    DeleteConsumer {
        consumer: String,
    },
    Update {
        lowered: Option<LoweredLimit>,
    },
}

/// Who has sent a request. The server has checked the user and the address; a client chooses its name itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Client {
    pub user: Option<String>,
    pub name: Option<String>,
    pub host: Option<String>,
}

impl Request {
    /// Returns the number of messages that it is known to have removed.
    pub fn removed_messages(&self) -> u64 {
        match self.operation {
            Operation::Purge { messages } | Operation::DeleteMessages { messages } => messages,
            Operation::DeleteStream
            | Operation::DeleteConsumer { .. }
            | Operation::Update { .. } => 0,
        }
    }

    /// Describes it as an accident. An update that lowers no limit is none.
    pub(super) fn to_accident(&self) -> Option<Accident> {
        let damage = match &self.operation {
            Operation::Purge { .. } => Damage::Purged,
            Operation::DeleteMessages { .. } => Damage::MessagesDeleted,
            Operation::DeleteStream => Damage::Deleted,
            Operation::DeleteConsumer { consumer } => Damage::ConsumerDeleted {
                consumer: consumer.clone(),
            },
            Operation::Update { lowered } => Damage::LimitLowered(lowered.clone()?),
        };
        let removed = self.removed_messages();
        Some(Accident {
            cause: Some(Cause::Client(self.client.clone())),
            figure: (removed > 0).then_some(Figure::Exactly(removed)),
            ..Accident::new(&self.stream, damage, Period::At(self.time_ns))
        })
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to_accident() {
            Some(accident) => accident.fmt(f),
            None => write!(
                f,
                "{} was updated at {} by {}.",
                self.stream,
                clock_text(self.time_ns),
                self.client
            ),
        }
    }
}

/// Writes `the user deploy from 10.0.3.7 (named "cleanup")`.
impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.user {
            Some(user) => write!(f, "the user {user}")?,
            None => f.write_str("a client")?,
        }
        if let Some(host) = &self.host {
            write!(f, " from {host}")?;
        }
        if let Some(name) = &self.name {
            write!(f, " (named {name:?})")?;
        }
        Ok(())
    }
}
