//! Checks the servers as a whole: the members of the meta group that are gone. They still count for its quorum, without which
//! no stream can be listed, created or restored.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde::Serialize;

use super::facts::{Facts, StreamFacts};
use super::finding::Severity;
use super::settling::PACE;
use crate::jetstream::{Connection, MetaGroup, PeerInfo, RequestError};
use crate::survey::{Quorum, Watched, watch};

/// A leader hears from its followers every second. Servers mark a killed one as offline only after minutes.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// What is wrong with the servers as a whole. These findings are beside those of [`Kind`](super::Kind).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum SystemKind {
    /// A member of the meta group does not respond.
    MetaMemberGone,
    /// The meta group has no leader.
    NoMetaLeader,
    /// A member of the meta group has turned JetStream off.
    JetstreamOff,
    /// The storage of a server or an account is almost used up.
    StorageFull,
    /// Servers lack an account, or can't use its JWT.
    AccountMissing,
    /// A server has not started its replica of a stream.
    ReplicaStopped,
    /// A replicated stream survives no further failure.
    QuorumAtRisk,
    /// No server can replace a replica.
    NoSpare,
    /// Servers have an older JWT of an account than its backup.
    JwtOutdated,
    /// A server has failed to write a stream or a consumer to its disk.
    WriteFailed,
}

impl SystemKind {
    /// All kinds with their descriptions.
    pub const ALL: &[(Self, &str)] = &[
        (
            Self::MetaMemberGone,
            "A server that does not respond, but still counts for the quorum of the meta group.",
        ),
        (
            Self::NoMetaLeader,
            "A meta group without a leader, or without a quorum.",
        ),
        (
            Self::JetstreamOff,
            "A member of the meta group that has turned JetStream off, as servers do when a disk is full.",
        ),
        (
            Self::StorageFull,
            "A server or an account that uses 90% of its limit for file or memory storage.",
        ),
        (
            Self::AccountMissing,
            "An account whose JWT is lost or has expired, or that has streams and no configuration.",
        ),
        (
            Self::ReplicaStopped,
            "A replica that its server has not started, or that is in no Raft group.",
        ),
        (
            Self::QuorumAtRisk,
            "A stream with three or more replicas that survives no further failure, or has lost its quorum.",
        ),
        (
            Self::NoSpare,
            "Replicated streams for which no further server meets the placement.",
        ),
        (
            Self::JwtOutdated,
            "An account of which the servers have an older JWT than a backup.",
        ),
        (
            Self::WriteFailed,
            "A replica that takes no messages, because its server has failed to write to its disk.",
        ),
    ];
}

impl fmt::Display for SystemKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A finding about a server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct SystemFinding {
    /// The severity.
    pub severity: Severity,
    /// The kind.
    pub kind: SystemKind,
    /// The server. It is empty if the finding concerns none.
    pub node: String,
    /// The name of the account, if the finding concerns one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The stream, if the finding concerns one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
    /// A description for users.
    pub detail: String,
}

/// Checks the meta group of an account's servers through the `system` account. If it can't, the `facts` say so.
pub async fn check_system(
    connection: &Connection,
    system: &Connection,
    facts: &mut Facts,
) -> Vec<SystemFinding> {
    // The facts already say that the system account has not responded.
    if facts.sync_delays.is_none() {
        return Vec::new();
    }
    let holders = facts.streams.iter().flat_map(StreamFacts::holders);
    let mut servers: BTreeSet<_> = holders.map(str::to_owned).collect();
    servers.extend(connection.connected_server());
    if servers.is_empty() {
        facts.skip_check(
            "the meta group, because none of its servers is known; connect to one of them",
        );
        return Vec::new();
    }
    let mut meta = MetaWatch {
        system,
        servers,
        group: None,
    };
    let watched = async {
        meta.look_again().await?;
        watch(&mut meta, PACE).await
    };
    if let Err(error) = watched.await {
        facts.check_unanswered(format!("the members of the meta group: {error}"));
        return Vec::new();
    }
    meta.group.iter().flat_map(find_gone).collect()
}

/// The meta group to which one of the servers belongs.
struct MetaWatch<'a> {
    system: &'a Connection,
    servers: BTreeSet<String>,
    group: Option<MetaGroup>,
}

impl Watched for MetaWatch<'_> {
    fn look_again(&mut self) -> BoxFuture<'_, Result<(), RequestError>> {
        async move {
            self.group = self.system.meta_group(&self.servers).await?;
            Ok(())
        }
        .boxed()
    }

    /// A leader that was just elected has not yet heard from its followers.
    fn is_settled(&self) -> bool {
        let mut followers = self.group.iter().flat_map(|group| &group.followers);
        followers.all(|follower| follower.offline || follower.last_seen().is_some())
    }
}

fn is_gone(member: &PeerInfo) -> bool {
    member.offline || member.last_seen().is_none_or(|time| time > MAX_SILENCE)
}

fn find_gone(group: &MetaGroup) -> Vec<SystemFinding> {
    let (gone, responding): (Vec<_>, Vec<_>) = group.followers.iter().partition(|one| is_gone(one));
    let quorum = Quorum::new(group.size, responding.len() + 1);
    gone.into_iter()
        .map(|member| SystemFinding::member_gone(&member.name, quorum))
        .collect()
}

impl SystemFinding {
    pub(super) fn new(severity: Severity, kind: SystemKind, node: &str, detail: String) -> Self {
        Self {
            severity,
            kind,
            node: node.to_owned(),
            account: None,
            stream: None,
            detail,
        }
    }

    pub(super) fn member_gone(node: &str, group: Quorum) -> Self {
        let (members, needed, margin) = (group.members, group.needed, group.margin());
        let detail = format!(
            "{node} does not respond, but is one of the {members} members of the meta group, which needs {needed} and \
             {margin}; start it, or remove it if it will not return"
        );
        Self::new(Severity::Warning, SystemKind::MetaMemberGone, node, detail)
    }
}
