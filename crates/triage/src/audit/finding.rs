//! The findings of an audit.

use serde::Serialize;

use lifeboat_model::internal::finding::{Severity, kinds};

kinds! {
    /// The kind of a finding.
    Kind {
        StreamUnreachable = STREAM_UNREACHABLE,
        NoLeader = NO_LEADER,
        R1Stream = R1_STREAM,
        MemoryStream = MEMORY_STREAM,
        ReplicaDivergence = REPLICA_DIVERGENCE,
        R2Stream = R2_STREAM,
        UnderReplicated = UNDER_REPLICATED,
        ReplicaOffline = REPLICA_OFFLINE,
        ReplicaBehind = REPLICA_BEHIND,
        ReplicaUnresponsive = REPLICA_UNRESPONSIVE,
        R1Consumer = R1_CONSUMER,
        MemoryConsumer = MEMORY_CONSUMER,
        ConsumerUnreachable = CONSUMER_UNREACHABLE,
        BackupMissing = BACKUP_MISSING,
        BackupStale = BACKUP_STALE,
        BackupAhead = BACKUP_AHEAD,
        BackupOfEarlierStream = BACKUP_OF_EARLIER_STREAM,
        BackupIncomplete = BACKUP_INCOMPLETE,
        BackupUnsealed = BACKUP_UNSEALED,
        BackupUnfinished = BACKUP_UNFINISHED,
        BackupUnusable = BACKUP_UNUSABLE,
        BackupReplaced = BACKUP_REPLACED,
        SyncInterval = SYNC_INTERVAL,
        OneRegion = ONE_REGION,
        UpstreamUnresponsive = UPSTREAM_UNRESPONSIVE,
        MirrorAhead = MIRROR_AHEAD,
        ConsumerAhead = CONSUMER_AHEAD,
    }
}

/// A finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The severity.
    pub severity: Severity,
    /// The kind.
    pub kind: Kind,
    /// The stream, if the finding concerns one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
    /// The consumer, if the finding concerns one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer: Option<String>,
    /// The node, if the finding concerns one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// A description for users.
    pub detail: String,
}

impl Finding {
    /// Whether it is about a repair, whose outcome a later audit has to show.
    pub fn is_undecided(&self) -> bool {
        self.kind == Kind::UnderReplicated && self.severity < Severity::Critical
    }

    pub(super) fn new(severity: Severity, kind: Kind, detail: String) -> Self {
        Self {
            severity,
            kind,
            stream: None,
            consumer: None,
            node: None,
            detail,
        }
    }

    pub(super) fn with_stream(mut self, stream: &str) -> Self {
        self.stream = Some(stream.to_owned());
        self
    }

    pub(super) fn with_node(mut self, node: Option<&str>) -> Self {
        self.node = node.map(str::to_owned);
        self
    }

    pub(super) fn with_consumer(mut self, consumer: &str) -> Self {
        self.consumer = Some(consumer.to_owned());
        self
    }
}
