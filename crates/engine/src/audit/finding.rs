//! The findings of an audit.

use std::fmt;

use serde::Serialize;

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Information without a problem.
    Note,
    /// A problem that does not lose data when one node fails.
    Warning,
    /// Data that is unavailable, or would be lost if one node failed.
    Critical,
}

/// Declares the kinds with their descriptions, which the documentation lists.
macro_rules! kinds {
    ($($kind:ident: $text:literal,)*) => {
        /// The kind of a finding. The names are part of the output, so existing ones must not change.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Kind {
            $(#[doc = $text] $kind,)*
        }

        impl Kind {
            /// All kinds with their descriptions.
            pub const ALL: &[(Self, &str)] = &[$((Self::$kind, $text),)*];
        }
    };
}

kinds! {
    StreamUnreachable: "A stream that does not respond.",
    NoLeader: "A stream whose Raft group has no leader.",
    R1Stream: "A stream with one replica.",
    MemoryStream: "A stream with memory storage.",
    ReplicaDivergence: "Replicas with different messages.",
    R2Stream: "A stream with two replicas.",
    UnderReplicated: "A Raft group with fewer peers than configured.",
    ReplicaOffline: "A replica whose node is offline.",
    ReplicaBehind: "A replica that is not up to date.",
    ReplicaUnresponsive: "A replica that its leader has not heard from within `--max-last-seen`.",
    R1Consumer: "A consumer with one replica, although its stream has more.",
    MemoryConsumer: "A consumer that stores its position in memory.",
    ConsumerUnreachable: "A consumer that does not respond.",
    BackupMissing: "A stream without a sealed backup.",
    BackupStale: "A stream whose newest sealed backup is older than `--max-age`.",
    BackupAhead: "A backup whose last sequence is higher than that of its stream.",
    BackupOfEarlierStream: "A backup of an earlier stream with the same name, which was deleted.",
    BackupIncomplete: "A sealed backup that does not contain everything the stream had.",
    BackupUnsealed: "A backup without a seal, so it may be incomplete.",
    BackupUnfinished: "A backup that was interrupted or is in progress.",
    BackupUnusable: "A sealed backup that was changed or cannot be read.",
    BackupReplaced: "A backup that a restore created automatically before it replaced the stream.",
    SyncInterval: "A server that acknowledges before it writes to disk.",
    OneRegion: "A stream whose messages, or the last of them, are in one region only.",
    UpstreamUnresponsive: "A mirror, or a stream with sources, that has not heard from its upstream for minutes.",
    MirrorAhead: "A mirror with a higher last sequence than its upstream.",
    ConsumerAhead: "A consumer whose position is beyond the last sequence of its stream.",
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

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
