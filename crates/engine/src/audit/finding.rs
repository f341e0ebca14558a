//! The findings of an audit.

use serde::Serialize;

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Information without a problem.
    Note,
    /// A problem that does not lose data when one node fails.
    Warning,
    /// Data that is lost or unavailable, or would be lost if one node failed.
    Critical,
}

/// Declares the kinds of findings. The topic of each has its name and its description.
macro_rules! kinds {
    ($(#[$attribute:meta])* $name:ident { $($kind:ident = $topic:ident,)* }) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
        $(#[$attribute])*
        #[serde(rename_all = "kebab-case")]
        pub enum $name {
            $(#[doc = concat!("See [`", stringify!($topic), "`](lifeboat_model::internal::finding::topics::", stringify!($topic), ").")]
            $kind,)*
        }

        impl $name {
            /// The topics of all kinds.
            pub const TOPICS: &[lifeboat_model::internal::finding::Topic] = &[$(Self::$kind.topic()),*];

            /// Returns its topic.
            pub const fn topic(self) -> lifeboat_model::internal::finding::Topic {
                match self {
                    $(Self::$kind => lifeboat_model::internal::finding::topics::$topic,)*
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.topic().name())
            }
        }
    };
}

pub(super) use kinds;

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

impl Severity {
    /// Parses the name of a severity.
    pub fn named(name: &str) -> Option<Self> {
        let all = [Self::Note, Self::Warning, Self::Critical];
        all.into_iter().find(|severity| severity.name() == name)
    }

    /// Returns the name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Note => "note",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}
