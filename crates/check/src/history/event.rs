//! The events of a drill.

use serde::{Deserialize, Serialize};

use super::account::AccountFact;
use super::app::AppEvent;
use super::bucket::{BucketObject, BucketValue};
use super::client::ClientEvent;
use super::disk::DiskEvent;
use super::observation::Observation;
use super::outcome::{AckOutcome, PublishOutcome, StepResult};
use super::outside::OutsideOperation;
use lifeboat_model::internal::{ConsumerPosition, Digest, Fingerprint};

/// The name of the backup that stands for the standby of a stream. Scenarios can't use it.
pub const STANDBY: &str = "(standby)";

/// An event of a drill.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Event {
    /// The drill started.
    DrillStarted {
        /// Name of the scenario.
        scenario: String,
        /// Version of the server.
        server: String,
        /// SHA-256 of the server binary.
        server_sha256: String,
        /// Where the nodes run: as processes or in containers.
        runtime: String,
        /// Seed of all random choices of the drill.
        seed: u64,
        /// Start time, RFC 3339.
        at: String,
    },
    /// The cluster runs, and the streams and consumers exist.
    Ready,
    /// The publishers of the workload started.
    WorkloadStarted,
    /// The publishers of the workload stopped.
    WorkloadStopped,
    /// A step started.
    StepStarted {
        /// Number of the step in the scenario, from 1.
        number: usize,
        /// Description of the step.
        text: String,
    },
    /// A step finished.
    StepFinished {
        /// Number of the step in the scenario, from 1.
        number: usize,
        /// Result of the step.
        result: StepResult,
    },
    /// A fault is about to be injected.
    FaultStarted {
        /// Kind of the fault.
        fault: String,
        /// Name of the node.
        node: String,
    },
    /// A fault was injected.
    FaultInjected {
        /// Name of the node.
        node: String,
    },
    /// A stream has recovered: its replicas are complete, or it was restored.
    Recovered {
        /// Name of the stream.
        stream: String,
    },
    /// A publisher is about to send a message.
    PublishStarted {
        /// Name of the stream.
        stream: String,
        /// Message id.
        id: String,
        /// Subject of the message, after the subject transform of the stream.
        subject: String,
        /// Digest of the headers.
        headers: Digest,
        /// Digest of the payload.
        payload: Digest,
    },
    /// A publish finished.
    PublishFinished {
        /// Name of the stream.
        stream: String,
        /// Message id.
        id: String,
        /// Region of the server to which the client was connected, if there are several.
        #[serde(skip_serializing_if = "Option::is_none")]
        region: Option<String>,
        /// Outcome of the publish.
        outcome: PublishOutcome,
    },
    /// A consumer received a message.
    MessageDelivered {
        /// Name of the stream.
        stream: String,
        /// Name of the consumer.
        consumer: String,
        /// Number of deliveries of this message to this consumer, as counted by the server.
        attempt: u64,
        /// The message.
        message: Fingerprint,
    },
    /// A consumer acknowledged a message.
    MessageAcked {
        /// Name of the stream.
        stream: String,
        /// Name of the consumer.
        consumer: String,
        /// Message id.
        id: String,
        /// Outcome of the acknowledgement.
        outcome: AckOutcome,
    },
    /// An event of conditional publishes, atomic batches or workers.
    Client {
        /// Name of the stream.
        stream: String,
        /// The event.
        what: ClientEvent,
    },
    /// A stream was backed up.
    BackupFinished {
        /// Name of the stream.
        stream: String,
        /// Name of the backup in the scenario.
        backup: String,
        /// Number of messages in the backup.
        messages: u64,
        /// Last sequence of the stream in the backup.
        last_sequence: u64,
        /// Positions of the consumers in the backup.
        consumers: Vec<ConsumerPosition>,
    },
    /// A stream is about to be deleted.
    DeleteStarted {
        /// Name of the stream.
        stream: String,
    },
    /// A stream is about to be restored from a backup. Its consumers can deliver messages from now on.
    RestoreStarted {
        /// Name of the stream.
        stream: String,
        /// Name of the backup in the scenario.
        backup: String,
    },
    /// A stream was restored from a backup and compared with it.
    RestoreFinished {
        /// Name of the stream.
        stream: String,
        /// Name of the backup in the scenario.
        backup: String,
    },
    /// Another program backed up, deleted or restored a stream.
    Outside {
        /// Name of the stream.
        stream: String,
        /// What it did.
        operation: OutsideOperation,
    },
    /// A snapshot of the disks of some nodes is about to be created.
    DiskSnapshotStarted {
        /// Name of the disk snapshot in the scenario.
        copy: String,
        /// Names of the nodes.
        nodes: Vec<String>,
    },
    /// A disk snapshot was created, and the servers run again.
    DiskSnapshotFinished {
        /// Name of the disk snapshot in the scenario.
        copy: String,
    },
    /// The disks of some nodes are about to be rolled back to a snapshot.
    DiskRollbackStarted {
        /// Name of the disk snapshot in the scenario.
        copy: String,
        /// Names of the nodes.
        nodes: Vec<String>,
    },
    /// An event of disks that can lose their power.
    Disk {
        /// Names of the nodes.
        nodes: Vec<String>,
        /// The event.
        what: DiskEvent,
    },
    /// A stream was purged.
    StreamPurged {
        /// Name of the stream.
        stream: String,
        /// All messages below this sequence were deleted.
        below: u64,
    },
    /// Individual messages of a stream were deleted.
    MessagesDeleted {
        /// Name of the stream.
        stream: String,
        /// Sequences of the messages, in ascending order.
        sequences: Vec<u64>,
    },
    /// A purge or deletion did not succeed in time, so each of these messages may be deleted.
    DeletionTimedOut {
        /// Name of the stream.
        stream: String,
        /// Lowest sequence.
        first: u64,
        /// Highest sequence.
        last: u64,
    },
    /// A mirror was promoted: it has the subjects of its upstream, and replaces it.
    MirrorPromoted {
        /// Name of the mirror.
        stream: String,
        /// Name of the former upstream.
        upstream: String,
        /// The last sequence that it had received.
        last_sequence: u64,
    },
    /// A stream replaces its promoted mirror, all of whose messages it has. The mirror is a mirror again.
    FailedBack {
        /// Name of the stream.
        stream: String,
        /// Name of the mirror.
        mirror: String,
        /// The last sequence that it received from the mirror.
        last_sequence: u64,
    },
    /// A promoted mirror received the messages that it had lacked from its former upstream.
    TailCopied {
        /// Name of the mirror.
        stream: String,
        /// Number of messages.
        messages: u64,
    },
    /// A consumer is about to be created at a saved position. It then delivers all later messages, even if they were
    /// acknowledged before.
    ConsumerRecreated {
        /// Name of the stream.
        stream: String,
        /// Name of the consumer.
        consumer: String,
        /// The sequence after which it starts.
        after: u64,
    },
    /// The final position of a consumer, as reported by the server.
    ConsumerPosition {
        /// Name of the stream.
        stream: String,
        /// Position of the consumer.
        position: ConsumerPosition,
        /// Number of messages that the consumer has not delivered yet.
        undelivered: u64,
        /// Last sequence of the stream at that moment. Messages whose publishers got no response can be stored later.
        #[serde(default)]
        last_sequence: Option<u64>,
    },
    /// A message that a replica has stored at the end of the drill.
    ReplicaMessage {
        /// Name of the stream.
        stream: String,
        /// Name of the node.
        node: String,
        /// The message.
        message: Fingerprint,
    },
    /// All messages of a replica were recorded.
    ReplicaRead {
        /// Name of the stream.
        stream: String,
        /// Name of the node.
        node: String,
        /// Number of messages of the replica.
        messages: u64,
        /// Damage that was found in the store of the replica.
        defects: Vec<String>,
    },
    /// The state of a replica as reported by its server. Recorded for replicas that cannot be read from disk.
    ReplicaReported {
        /// Name of the stream.
        stream: String,
        /// Name of the node.
        node: String,
        /// Number of messages.
        messages: u64,
        /// First sequence.
        first_sequence: u64,
        /// Last sequence.
        last_sequence: u64,
    },
    /// The final first and last sequence of a stream, as reported by its leader.
    StreamBounds {
        /// Name of the stream.
        stream: String,
        /// First sequence.
        first_sequence: u64,
        /// Last sequence.
        last_sequence: u64,
        /// Size of the messages.
        bytes: Option<u64>,
    },
    /// The newest message of a stream in the first cluster, which runs again after a failover.
    NewestInFirstCluster {
        /// Name of the stream.
        stream: String,
        /// Message id.
        id: String,
    },
    /// The servers reported at the end of the drill that a stream does not exist.
    StreamMissing {
        /// Name of the stream.
        stream: String,
    },
    /// A replica could not be read.
    ReplicaUnreadable {
        /// Name of the stream.
        stream: String,
        /// Name of the node.
        node: String,
        /// Why it could not be read.
        reason: String,
    },
    /// A client is about to read a bucket. It must see all values that were acknowledged before.
    BucketReadStarted {
        /// Name of the stream of the bucket.
        stream: String,
    },
    /// A client read every key of a bucket.
    BucketReadFinished {
        /// Name of the stream of the bucket.
        stream: String,
        /// Value of each key.
        values: Vec<BucketValue>,
    },
    /// A client put an object into an object store.
    ObjectPut {
        /// Name of the stream of the object store.
        stream: String,
        /// Name of the object.
        name: String,
        /// Digest of the content.
        content: Digest,
    },
    /// A client read every object of an object store.
    ObjectsRead {
        /// Name of the stream of the object store.
        stream: String,
        /// The objects.
        objects: Vec<BucketObject>,
    },
    /// A fact about the streams and consumers of the account.
    Account {
        /// The fact.
        fact: AccountFact,
    },
    /// An event of an application.
    App {
        /// Name of the application.
        app: String,
        /// The event.
        what: AppEvent,
    },
    /// The state of the cluster changed. It dates a recovery, and reports show it until the next observation.
    ClusterObserved {
        /// The observed state.
        seen: Observation,
    },
    /// A remark for reports. Checkers ignore it.
    Remark {
        /// Text of the remark.
        text: String,
    },
    /// A server exited with a panic.
    ServerPanicked {
        /// Name of the node.
        node: String,
        /// Panic message of the server.
        text: String,
    },
    /// A server hangs: it runs, but a request for its JetStream state keeps waiting for a lock.
    ServerHung {
        /// Name of the node.
        node: String,
        /// How long the request has waited.
        seconds: u64,
    },
    /// The drill was aborted.
    DrillAborted {
        /// Why it was aborted.
        reason: String,
    },
}
