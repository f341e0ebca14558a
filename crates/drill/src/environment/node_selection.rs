//! Finds the node that a step concerns at the moment it runs.

use std::time::Duration;

use lifeboat_harness::{Node, StreamMembers};
use lifeboat_wait::{Probe, until};

use super::context::DrillContext;
use super::step_error::{Outcome, not_run};
use lifeboat_spec::internal::NodeSelector;

const LEADER_WITHIN: Duration = Duration::from_secs(30);

impl DrillContext<'_> {
    /// Finds the name of the node that a selector means now.
    pub(crate) async fn select(&self, selector: &NodeSelector) -> Outcome<String> {
        match selector {
            NodeSelector::Name(name) => Ok(self
                .pod_server(name)
                .unwrap_or_else(|| self.names.node(name))),
            NodeSelector::LeaderOf(stream) => {
                let members = self.members(stream).await?;
                let leader = members.leader;
                leader.ok_or_else(|| not_run(format!("{stream} has no leader")))
            }
            NodeSelector::FollowerOf(stream) => {
                let mut followers = self.members(stream).await?.followers;
                let meta_leader = self.cluster().meta_leader().await;
                // Servers also list followers that are offline.
                let reachable = self.cluster().reachable();
                let is_reachable = |name: &String| reachable.iter().any(|node| node.name() == name);
                followers
                    .sort_by_key(|name| (!is_reachable(name), Some(name) == meta_leader.as_ref()));
                let follower = followers.into_iter().next();
                follower.ok_or_else(|| not_run(format!("{stream} has no follower")))
            }
            NodeSelector::SpareOf(stream) => {
                let members = self.members(stream).await?.all();
                let reachable = self.cluster().reachable();
                let mut names = reachable.iter().map(Node::name);
                let spare = names.find(|name| !members.iter().any(|member| member == name));
                let spare = spare.map(str::to_owned);
                spare.ok_or_else(|| not_run(format!("every node has a replica of {stream}")))
            }
            NodeSelector::ConsumerLeader { stream, consumer } => {
                self.consumer_leader(stream, consumer).await
            }
            NodeSelector::MetaLeader => until(LEADER_WITHIN, || async {
                match self.cluster().meta_leader().await {
                    Some(leader) => Probe::Ready(leader),
                    None => Probe::Pending(String::from("no leader")),
                }
            })
            .await
            .map_err(|timed_out| not_run(format!("the meta leader: {timed_out}"))),
        }
    }

    /// On Kubernetes, `n1` is the server in the first pod, whatever its name is now.
    fn pod_server(&self, name: &str) -> Option<String> {
        self.clusters.release()?;
        let index = name
            .strip_prefix('n')?
            .parse::<usize>()
            .ok()?
            .checked_sub(1)?;
        Some(self.cluster().nodes().get(index)?.name().to_owned())
    }

    async fn consumer_leader(&self, stream: &str, consumer: &str) -> Outcome<String> {
        let leader = until(LEADER_WITHIN, || async {
            let connection = match self.connection_to(stream).await {
                Ok(connection) => connection,
                Err(error) => return Probe::Pending(error.reason().to_owned()),
            };
            match connection.consumer(stream, consumer).leader().await {
                Ok(Some(leader)) => Probe::Ready(leader),
                // A standalone server reports no leader.
                Ok(None) => match &self.cluster().nodes()[..] {
                    [alone] => Probe::Ready(alone.name().to_owned()),
                    _ => Probe::Pending(String::from("no leader")),
                },
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        let leader = leader.await;
        leader.map_err(|timed_out| not_run(format!("{consumer} of {stream}: {timed_out}")))
    }

    /// Like [`Self::select`], but prefers a follower or spare that no step has named yet.
    pub(crate) async fn select_unnamed(&self, selector: &NodeSelector) -> Outcome<String> {
        let (stream, is_follower) = match selector {
            NodeSelector::FollowerOf(stream) => (stream, true),
            NodeSelector::SpareOf(stream) => (stream, false),
            NodeSelector::Name(_)
            | NodeSelector::LeaderOf(_)
            | NodeSelector::ConsumerLeader { .. }
            | NodeSelector::MetaLeader => return self.select(selector).await,
        };
        let members = self.members(stream).await?;
        let running = self.cluster().running();
        let unnamed = running.iter().map(Node::name).find(|name| {
            let is_leader = members.leader.as_deref() == Some(name);
            let follows = members.followers.iter().any(|follower| follower == name);
            !is_leader && follows == is_follower && !self.names.has_given(name)
        });
        match unnamed {
            Some(name) => Ok(name.to_owned()),
            None => self.select(selector).await,
        }
    }

    /// The nodes with a replica of a stream, once it has a leader.
    pub(crate) async fn members(&self, stream: &str) -> Outcome<StreamMembers> {
        until(LEADER_WITHIN, || async {
            match self.cluster().stream_members(stream).await {
                Ok(members) if members.leader.is_some() => Probe::Ready(members),
                Ok(_) => Probe::Pending(format!("{stream} has no leader")),
                Err(error) => Probe::Pending(error.to_string()),
            }
        })
        .await
        .map_err(not_run)
    }
}
