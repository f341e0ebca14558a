//! The account of a drill: the settings with which it starts, what the scenario intends, and what clients find at the end.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::cluster::ClusterState;
use super::command::CommandRecord;
use super::outcome::PubAck;
use super::service::ServiceFact;
use lifeboat_model::internal::{ConsumerPosition, Fingerprint};

/// A fact about the streams and consumers of the account.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum AccountFact {
    /// A stream as the scenario intends it.
    Intended(IntendedStream),
    /// A stream as the servers report it. Recorded only if all steps succeeded.
    Stream {
        /// Name of the stream.
        stream: String,
        /// The response.
        found: Lookup<Map<String, Value>>,
    },
    /// A consumer of an existing stream, as the servers report it.
    Consumer {
        /// Name of the stream.
        stream: String,
        /// Name of the consumer.
        consumer: String,
        /// The response.
        found: Lookup<ConsumerState>,
    },
    /// A probe message was published to a stream, or awaited from it or from one of its consumers. Probe messages are in no
    /// other event.
    Probed {
        /// Name of the stream.
        stream: String,
        /// Name of the consumer.
        #[serde(skip_serializing_if = "Option::is_none")]
        consumer: Option<String>,
        /// The outcome.
        outcome: ProbeOutcome,
    },
    /// The account has streams that the scenario does not declare.
    Undeclared {
        /// Their names.
        streams: Vec<String>,
    },
    /// A stream has durable consumers that the scenario does not declare, and that no application has created or read.
    UndeclaredConsumers {
        stream: String,
        consumers: Vec<String>,
    },
    /// The servers did not list the consumers of a stream, or the streams, so undeclared ones are unknown.
    Unlisted { stream: Option<String> },
    /// A stream that the scenario does not declare is gone, although nothing deleted it, or although a restore followed.
    UndeclaredGone { stream: String },
    /// The servers have another account with JetStream, which the drill does not use.
    UnusedAccount { name: String },
    /// A stream was created whose settings the checkers need.
    StreamCreated {
        /// Name of the stream.
        stream: String,
        /// The requested configuration.
        config: Map<String, Value>,
        /// Whether its messages can be checked.
        is_judged: bool,
        /// The most bytes in the payload of a message of the workload.
        payload_bytes: u64,
    },
    /// A consumer of such a stream was created.
    ConsumerCreated {
        /// Name of the stream.
        stream: String,
        /// Name of the consumer.
        consumer: String,
        /// The requested configuration.
        config: Map<String, Value>,
        /// It does not have to deliver the messages up to this sequence.
        starts_after: u64,
        /// Whether it is left to other clients than the workload.
        is_external: bool,
    },
    /// A step asked for other settings of a consumer.
    ConsumerUpdated {
        stream: String,
        consumer: String,
        config: Map<String, Value>,
        /// The former settings can apply to the messages up to this sequence. Not set if no server confirmed the update.
        last_sequence: Option<u64>,
    },
    /// A step is about to delete a consumer.
    ConsumerDeleted { stream: String, consumer: String },
    /// A work queue or interest stream still had messages after the time in which servers remove completed ones.
    CleanupTimedOut { stream: String },
    /// After a failed step, the drill did not wait until a mirror or a consumer had caught up.
    NotAwaited {
        stream: String,
        consumer: Option<String>,
    },
    /// A stream starts with this message of a backup.
    InitialMessage {
        /// Name of the stream.
        stream: String,
        /// The message.
        message: Fingerprint,
        /// Its age at this moment.
        age_us: u64,
        /// The header `Nats-TTL`.
        #[serde(skip_serializing_if = "Option::is_none")]
        ttl: Option<String>,
    },
    /// The size of all those messages.
    InitialSize { stream: String, bytes: u64 },
    /// The size of the workload's payloads, for a stream with `max_bytes` that has no [`AccountFact::StreamCreated`].
    PayloadSize { stream: String, bytes: u64 },
    /// A consumer starts at its position in that backup.
    InitialConsumer {
        /// Name of the stream.
        stream: String,
        /// The position.
        position: ConsumerPosition,
    },
    /// The workload received two consumer sequences that do not follow each other.
    DeliveryGap {
        /// Name of the stream.
        stream: String,
        /// Name of the consumer.
        consumer: String,
        /// The consumer sequence before the gap.
        last: u64,
        /// The one after it. Not set when the workload stops.
        next: Option<u64>,
    },
    /// The scenario limits the messages that are acknowledged after the fault, and then lost.
    MaxDestroyed {
        /// The limit.
        messages: u64,
    },
    /// The scenario allows that consumers deliver acknowledged messages again.
    RepeatsAllowed,
    /// The result is inconclusive if something was not checked.
    MustCheck {
        /// The streams that need not be checked completely.
        except: Vec<String>,
    },
    /// The consumers with a leader changed. It only dates a recovery.
    ConsumersObserved {
        /// Each with the name of its stream first.
        consumers: Vec<(String, String)>,
    },
    /// The drill does not judge something, or has changed a definition.
    OutOfScope {
        /// What and why.
        text: String,
    },
    /// The messages of a stream are not judged.
    Unjudged {
        /// Name of the stream.
        stream: String,
        /// Why not.
        reason: String,
    },
    /// A fact about the work of the applications.
    Service(ServiceFact),
    /// The command of a step has ended.
    Command(Box<CommandRecord>),
    /// The cluster that the drill leaves. Recorded only if all steps succeeded.
    FinalCluster(Box<ClusterState>),
    /// The scenario accepts unhealthy servers at its end.
    UnhealthyAllowed,
    /// A node runs a version that none has run before.
    ServerVersion { version: String },
    /// The result is inconclusive if the drill does not know which backup a script restored, which user it had, or whether the
    /// workers of a service did their work exactly once.
    EvidenceRequired,
    /// The members of a group still named different leaders after the time in which they elect one.
    AgreementTimedOut,
    /// The creation time that the servers report at the end for a stream that nothing has created again.
    CreationTime {
        /// Name of the stream.
        stream: String,
        /// The time in RFC 3339.
        at: String,
    },
}

/// A stream as the scenario declares it, changed by its steps and its expectations.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IntendedStream {
    /// Name of the stream.
    pub name: String,
    /// Whether it exists.
    pub presence: Presence,
    /// The configuration, with the defaults of the server.
    pub config: Map<String, Value>,
    /// Other correct values of fields, from steps whose effect is unknown.
    pub alternatives: Vec<(String, Value)>,
    /// Whether enough replicas remain to elect a leader.
    pub has_quorum: bool,
    /// Whether it accepts messages, as far as its configuration allows.
    pub accepts_messages: bool,
    /// Its consumers.
    pub consumers: Vec<IntendedConsumer>,
}

impl IntendedStream {
    /// A stream without consumers that exists and works.
    pub fn new(name: String, config: Map<String, Value>) -> Self {
        Self {
            name,
            presence: Presence::Present,
            config,
            alternatives: Vec::new(),
            has_quorum: true,
            accepts_messages: true,
            consumers: Vec::new(),
        }
    }
}

/// A consumer as the scenario intends it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IntendedConsumer {
    /// Name of the consumer.
    pub name: String,
    /// Whether it exists.
    pub presence: Presence,
    /// Whether it has no client, so that all messages of the stream are its backlog.
    pub is_idle: bool,
    /// Whether it started at its position in a backup, so that earlier messages are not its backlog.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restored: bool,
    /// The configuration, with the defaults of the server.
    pub config: Map<String, Value>,
}

impl IntendedConsumer {
    /// A new consumer that a client reads.
    pub fn new(name: String, presence: Presence, config: Map<String, Value>) -> Self {
        Self {
            name,
            presence,
            is_idle: false,
            is_restored: false,
            config,
        }
    }
}

/// Whether a stream or consumer should exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Presence {
    /// It exists.
    Present,
    /// It was deleted on purpose.
    Deleted,
    /// Both are correct: its deletion got no response, or disks were rolled back afterwards.
    Either,
}

/// The response to a request for a stream or consumer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Lookup<T> {
    /// It exists.
    Exists(T),
    /// The servers report that it does not exist.
    Missing,
    /// No server responded.
    Unknown {
        /// The last error.
        reason: String,
    },
}

/// The configuration and the backlog of a consumer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ConsumerState {
    /// The configuration.
    pub config: Map<String, Value>,
    /// The last sequence that it has delivered or skipped.
    pub delivered: u64,
    /// Number of its deliveries. A purge moves the position without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deliveries: Option<u64>,
    /// Number of messages that are undelivered or unacknowledged.
    pub backlog: u64,
    /// Number of messages of the stream at that moment.
    pub messages: u64,
    /// First sequence of the stream.
    pub first_sequence: u64,
    /// Last sequence of the stream.
    pub last_sequence: u64,
}

/// What became of a probe message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ProbeOutcome {
    /// The stream acknowledged it.
    Acknowledged(PubAck),
    /// The mirror stored it, or the consumer delivered a message.
    Received,
    /// The configuration allows no probe: for example, the stream is sealed or full.
    NotApplicable {
        /// The reason.
        reason: String,
    },
    /// The servers responded with errors until the time limit.
    Rejected {
        /// The last error.
        reason: String,
    },
    /// No response arrived in time, or the probe could not be sent.
    Unknown {
        /// The reason.
        reason: String,
    },
}
