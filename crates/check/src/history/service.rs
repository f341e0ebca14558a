//! What a test expects of the user's service, and what the test and the drill report about the service's work.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::app::AppConsumer;
use super::instance::{DependencyUse, ReachedCall};
use lifeboat_model::internal::Digest;

/// The application with which the step `send` publishes. The name of an `[[app]]` can't have a space.
pub const SENDER: &str = "order sender";
/// The application at whose address the command of the step `drive` can publish.
pub const DRIVER: &str = "order command";

/// How often a service has to store and process each message that it sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DeliveryGuarantee {
    /// Each message is stored, and each worker acknowledges it.
    AtLeastOnce,
    /// In addition, no message is stored or processed twice.
    ExactlyOnce,
    /// No message is stored or processed twice, but a fault may cost a message.
    AtMostOnce,
}

impl fmt::Display for DeliveryGuarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A fact about all applications together. An item is the digest of a payload or of a message ID.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ServiceFact {
    Expected(DeliveryGuarantee),
    /// The drill may pass without any message.
    IdleAllowed,
    /// The service has reported these messages to its callers as accepted.
    Accepted {
        items: Vec<Digest>,
    },
    /// The service has done the work of these messages, once for each item.
    Processed {
        consumer: Option<String>,
        items: Vec<Digest>,
    },
    /// A fault has closed the connections of all applications.
    Disconnected,
    /// A fault met no traffic.
    FaultMissed {
        reason: String,
    },
    /// The drill has stopped waiting for the workers, because they made no progress.
    WorkStalled {
        /// The consumers that no longer exist.
        missing: Vec<AppConsumer>,
    },
    /// The last step has ended. Later messages need not be finished.
    StepsEnded,
    /// The work on each subject has to follow the order of its stream.
    OrderExpected,
    /// Steps place the orders, so that messages without one of their IDs are not part of the test.
    OrdersPlaced,
    /// The items that are IDs, each with the names of the messages that contain it. A name is the digest of a payload, or of
    /// the headers if only they distinguish the message.
    Identified(BTreeMap<String, Vec<Digest>>),
    /// A standard fault begins. Its effects can last until the next one.
    FaultBegan(FaultKind),
    /// The work of this message always fails, or the message is malformed.
    Poisoned {
        consumer: AppConsumer,
        sequence: u64,
    },
    /// What became of the last pull request of a worker that has stalled.
    LastPull {
        consumer: AppConsumer,
        state: PullState,
    },
    CallReached(ReachedCall),
    DependencyUsed {
        dependency: String,
        extent: DependencyUse,
    },
    /// A dependency closes all connections from now on.
    DependencyLeft(String),
    DependencyReturned(String),
}

/// The standard faults that checkers distinguish.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    Backlog,
    DeletedConsumer,
    PoisonMessage,
    MalformedMessage,
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PullState {
    /// The worker has connected again since then.
    BeforeReconnect,
    /// A server ended it with this status, such as 503.
    Status(u16),
    /// It can stay open for ever.
    WithoutExpiry,
}
