//! Checks the servers as a whole: the members of the meta group that are gone. They still count for its quorum, without which
//! no stream can be listed, created or restored.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::facts::{Facts, StreamFacts};
use super::settling::PACE;
use lifeboat_client::internal::{Connection, MetaGroup, PeerInfo, RequestError};
use lifeboat_engine::internal::survey::{Quorum, Watched, watch};
use lifeboat_model::internal::finding::{Finding, Severity, topics};

/// A leader hears from its followers every second. Servers mark a killed one as offline only after minutes.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// Checks the meta group of an account's servers through the `system` account. If it can't, the `facts` say so.
pub async fn check_system(
    connection: &Connection,
    system: &Connection,
    facts: &mut Facts,
) -> Vec<Finding> {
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

fn find_gone(group: &MetaGroup) -> Vec<Finding> {
    let (gone, responding): (Vec<_>, Vec<_>) = group.followers.iter().partition(|one| is_gone(one));
    let quorum = Quorum::new(group.size, responding.len() + 1);
    gone.into_iter()
        .map(|member| describe_gone_member(&member.name, quorum))
        .collect()
}

pub(super) fn describe_gone_member(node: &str, group: Quorum) -> Finding {
    let (members, needed, margin) = (group.members, group.needed, group.margin());
    let detail = format!(
        "{node} does not respond, but is one of the {members} members of the meta group, which needs {needed} and \
         {margin}; start it, or remove it if it will not return"
    );
    Finding::rated(Severity::Warning, topics::META_MEMBER_GONE, detail).on_node(node)
}
