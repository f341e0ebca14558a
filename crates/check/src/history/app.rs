//! The events of an application: what its process did, and what its connections carried.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::command::Denial;
use super::instance::{DependencyCall, InstanceEvent};
use super::outcome::PublishOutcome;
use lifeboat_model::internal::Digest;

/// Why a publish of an application is rejected if no stream receives it.
pub const NO_RESPONDERS: &str = "no responders";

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
    /// A server rejected its last request to delete a consumer.
    DeletionRejected(AppConsumer),
    /// It asked for an ephemeral consumer that starts at a sequence, as libraries do to continue a watcher.
    Resuming {
        /// Name of the stream.
        stream: String,
    },
    /// Some of its traffic was not recorded.
    Unrecorded {
        /// Why not.
        reason: String,
    },
    /// The last step has ended. The application has to show now that it works.
    Awaited,
    /// The state of a consumer of which it has processed nothing since the last step, or that is missing at the end.
    Backlog(AppConsumer, Backlog),
    /// The filters and the final ack floor of a durable consumer that it has created or read.
    AckFloor(AppConsumer, Vec<String>, u64),
    /// It created, updated or deleted a stream.
    StreamConfigured {
        /// Name of the stream.
        stream: String,
        /// The configuration, with the defaults of the server. Not set after a deletion.
        config: Option<Map<String, Value>>,
    },
    /// The final configuration of a stream that it uses, and that the scenario does not declare.
    StreamFound {
        /// Name of the stream.
        stream: String,
        /// The configuration.
        config: Map<String, Value>,
    },
    /// It published to the subject of a stream, and asked for no acknowledgement.
    Sent(AppPublish),
    /// Its last response to a delivery was a `+TERM`.
    Terminated(AppAck),
    /// A fault kept a delivery from it.
    DeliveryDropped(AppDelivery),
    /// It asked a server to reset a consumer, and the server did not refuse.
    ConsumerReset(AppReset),
    /// Its user lacks a permission.
    Denied(Denial),
    /// One of its instances starts or ends, while the application as a whole keeps running.
    Instance(InstanceEvent),
    /// A fault has hit a call to one of its dependencies.
    Called(DependencyCall),
    /// The number of calls to its dependencies since its first delivery. Only format 6 has it.
    CallsCounted(u64),
    /// The drill has rejected this delivery in its place, so that the message comes again before it is due.
    Hastened(AppDelivery),
}

impl AppEvent {
    /// Whether it can occur for every message.
    pub fn is_frequent(&self) -> bool {
        !matches!(
            self,
            Self::Started(_) | Self::Stopped | Self::Exited { .. } | Self::Moved | Self::Awaited
        )
    }
}

/// What an application has to do after the last step. Unset means: if it did so before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Roles {
    pub publishes: Option<bool>,
    pub consumes: Option<bool>,
    /// Whether it needs no connection then, like a client that a test has dropped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_disconnect: bool,
}

/// A publish of an application. Only its response shows that a stream received it, so it is recorded when it has finished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppPublish {
    /// When the application sent it, before the server received it.
    pub sent_at_us: u64,
    pub subject: String,
    pub payload: Digest,
    /// The size of its subject, headers and payload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// Digests of its headers as it was sent, and without those of conditions and batches, which servers can remove. Not set if
    /// a server changes them in other ways.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headers: Option<[Digest; 2]>,
    /// Whether it increments a counter, so that the stream stores the sum.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_counter: bool,
    /// The time of a single schedule (RFC 3339), at which the stream removes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due: Option<String>,
    /// The subject to which the server publishes it, if it is a schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// Whether a fast batch acknowledged it without a sequence. Its outcome counts as unknown.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unplaced: bool,
    /// The header `Nats-Msg-Id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The header `Nats-TTL`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<String>,
    /// Whether the acknowledgement is that of an earlier message with the same id.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_duplicate: bool,
    /// An acknowledgement always names its stream.
    pub outcome: PublishOutcome,
}

/// A consumer that an application uses.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AppConsumer {
    pub stream: String,
    pub name: String,
}

impl AppConsumer {
    pub fn new(stream: &str, name: &str) -> Self {
        Self {
            stream: stream.to_owned(),
            name: name.to_owned(),
        }
    }
}

/// A delivery to an application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppDelivery {
    pub consumer: AppConsumer,
    pub sequence: u64,
    /// Number of deliveries of this message to this consumer, as counted by the server.
    pub attempt: u64,
    pub subject: String,
    /// The consumer sequence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// When the stream stored the message, in nanoseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ns: Option<i64>,
    /// Not set if the consumer delivers only headers.
    pub payload: Option<Digest>,
    /// The newest instance of the application when the connection began. Not set for clients that the drill does not start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<u32>,
}

/// The response of an application to a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppAck {
    pub consumer: AppConsumer,
    pub sequence: u64,
    /// Whether the consumer is done with the message. Otherwise the application rejected it, or needs more time.
    pub is_final: bool,
    /// Whether it only asks for more time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_progress: bool,
    /// The delivery of the message to which it responds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<u64>,
    /// The delay of a NAK.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<u64>,
}

/// A request that moves a consumer back or forward.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppReset {
    pub consumer: AppConsumer,
    /// The next sequence to deliver. With 0, the consumer returns to its ack floor.
    pub sequence: u64,
    /// Deliveries can overtake the response.
    pub sent_at_us: u64,
}

/// Messages that a purge, a deletion or a rollup may have removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppRemoval {
    pub stream: String,
    /// Not set for all subjects.
    pub filter: Option<String>,
    pub first: u64,
    pub last: u64,
    /// Whether the message after `last` replaced them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rollup: bool,
    /// Set if a server confirmed it: all of them that were acknowledged before this time are gone, but for `keep`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certain_until_us: Option<u64>,
    /// The number of the newest ones that a purge keeps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<u64>,
}

/// The part of a consumer's configuration that decides which messages it needs, and for how long.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerRules {
    pub is_ephemeral: bool,
    pub filters: Vec<String>,
    /// Whether each message needs its own acknowledgement.
    pub acks_each: bool,
    pub max_deliver: Option<u64>,
    #[serde(default)]
    pub ack_policy: String,
    /// The last sequence that it skips, if its configuration shows that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts_after: Option<u64>,
    /// Whether it delivers only the last message of each subject from before its creation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_selective: bool,
    /// Whether the application asked for these settings, and did not just look them up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_requested: bool,
    /// All settings of a durable consumer, when it was requested and at the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<Map<String, Value>>,
}

impl ConsumerRules {
    pub fn from_config(config: &Map<String, Value>) -> Self {
        let rules = crate::model::ConsumerRules(config);
        Self {
            is_ephemeral: rules.text("durable_name").is_none(),
            filters: rules.filters().map(str::to_owned).collect(),
            acks_each: rules.ack_policy() == "explicit",
            max_deliver: rules.limit("max_deliver"),
            ack_policy: rules.ack_policy().to_owned(),
            starts_after: ["all", "by_start_sequence"]
                .contains(&rules.deliver_policy())
                .then(|| rules.skipped_sequences()),
            is_selective: rules.deliver_policy() == "last_per_subject",
            is_requested: false,
            config: None,
        }
    }

    /// Also keeps the configuration of a durable consumer, for a comparison.
    pub fn with_config(config: Map<String, Value>, is_requested: bool) -> Self {
        let rules = Self::from_config(&config);
        Self {
            is_requested,
            config: (!rules.is_ephemeral).then_some(config),
            ..rules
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
