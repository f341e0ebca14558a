//! The events of an application: what its process did, and what its connections carried.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::outcome::PublishOutcome;
use lifeboat_archive::model::Digest;

/// An event of an application.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum AppEvent {
    /// Its command is about to start.
    Started(Roles),
    /// The drill has ended its processes.
    Stopped,
    /// Its command ended, although the drill did not stop it.
    Exited {
        /// The exit status, and the end of the output.
        reason: String,
    },
    /// Its addresses lead to another cluster or region from now on.
    Moved,
    /// A server accepted a connection.
    Connected {
        /// Name of the server.
        node: String,
    },
    /// An accepted connection ended.
    Disconnected,
    /// A publish finished, or a request to a subject of no stream got no response.
    Published(AppPublish),
    /// It received a message of a consumer.
    Delivered(AppDelivery),
    /// It responded to a delivery.
    Acked(AppAck),
    /// It asked a server to remove messages, and the server did not refuse.
    Removed(AppRemoval),
    /// It created a consumer, or looked one up.
    ConsumerFound(AppConsumer, ConsumerRules),
    /// It ended the subscription on which it had received messages of a consumer.
    Unsubscribed(AppConsumer),
    /// It asked a server to delete a consumer.
    ConsumerDeleted(AppConsumer),
    /// Some of its traffic was not recorded.
    Unrecorded {
        /// Why not.
        reason: String,
    },
    /// The last step has ended. The application has to show now that it works.
    Awaited,
    /// The state of a consumer of which it has processed nothing since the last step.
    Backlog(AppConsumer, Backlog),
    /// The filters and the final ack floor of a consumer that it has read, and that repeats each delivery until it is
    /// acknowledged.
    AckFloor(AppConsumer, Vec<String>, u64),
    /// The configuration of a stream that acknowledged its messages, and that the scenario does not declare.
    StreamFound {
        /// Name of the stream.
        stream: String,
        /// The configuration.
        config: Map<String, Value>,
    },
}

impl AppEvent {
    /// Whether it can occur for every message.
    #[doc(hidden)]
    pub fn is_frequent(&self) -> bool {
        !matches!(
            self,
            Self::Started(_) | Self::Stopped | Self::Exited { .. } | Self::Moved | Self::Awaited
        )
    }
}

/// What an application has to do after the last step. Unset means: if it did so before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roles {
    #[doc(hidden)]
    pub publishes: Option<bool>,
    #[doc(hidden)]
    pub consumes: Option<bool>,
}

/// A publish of an application. Only its response shows that a stream received it, so it is recorded when it has finished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppPublish {
    /// When the application sent it, before the server received it.
    #[doc(hidden)]
    pub sent_at_us: u64,
    #[doc(hidden)]
    pub subject: String,
    #[doc(hidden)]
    pub payload: Digest,
    /// The header `Nats-Msg-Id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub id: Option<String>,
    /// The header `Nats-TTL`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub ttl: Option<String>,
    /// Whether the acknowledgement is that of an earlier message with the same id.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub is_duplicate: bool,
    /// An acknowledgement always names its stream.
    #[doc(hidden)]
    pub outcome: PublishOutcome,
}

/// A consumer that an application uses.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AppConsumer {
    #[doc(hidden)]
    pub stream: String,
    #[doc(hidden)]
    pub name: String,
}

/// A delivery to an application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppDelivery {
    #[doc(hidden)]
    pub consumer: AppConsumer,
    #[doc(hidden)]
    pub sequence: u64,
    /// Number of deliveries of this message to this consumer, as counted by the server.
    #[doc(hidden)]
    pub attempt: u64,
    #[doc(hidden)]
    pub subject: String,
    /// Not set if the consumer delivers only headers.
    #[doc(hidden)]
    pub payload: Option<Digest>,
}

/// The response of an application to a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppAck {
    #[doc(hidden)]
    pub consumer: AppConsumer,
    #[doc(hidden)]
    pub sequence: u64,
    /// Whether the consumer is done with the message. Otherwise the application rejected it, or needs more time.
    #[doc(hidden)]
    pub is_final: bool,
}

/// Messages that a purge, a deletion or a rollup may have removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppRemoval {
    #[doc(hidden)]
    pub stream: String,
    /// Not set for all subjects.
    #[doc(hidden)]
    pub filter: Option<String>,
    #[doc(hidden)]
    pub first: u64,
    #[doc(hidden)]
    pub last: u64,
}

/// The part of a consumer's configuration that decides which messages it needs, and for how long.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerRules {
    #[doc(hidden)]
    pub is_ephemeral: bool,
    #[doc(hidden)]
    pub filters: Vec<String>,
    /// Whether each message needs its own acknowledgement.
    #[doc(hidden)]
    pub acks_each: bool,
    #[doc(hidden)]
    pub max_deliver: Option<u64>,
}

impl ConsumerRules {
    #[doc(hidden)]
    pub fn from_config(config: &Map<String, Value>) -> Self {
        let rules = crate::model::ConsumerRules(config);
        Self {
            is_ephemeral: rules.text("durable_name").is_none(),
            filters: rules.filters().map(str::to_owned).collect(),
            acks_each: rules.ack_policy() == "explicit",
            max_deliver: rules.limit("max_deliver"),
        }
    }
}

/// What an application has not processed of a consumer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Backlog {
    /// This number of messages.
    Messages(u64),
    /// The consumer is beyond the end of its stream, and skips this number of new messages.
    Ahead(u64),
    /// The consumer does not exist.
    Missing,
    /// No server responded, for this reason.
    Unknown(String),
}
