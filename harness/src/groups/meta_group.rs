//! The meta group of a cluster: its leader, its peers, and the operations that change them.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::monitor::MetaView;
use crate::node::Node;
use crate::node_state::NodeState;
use crate::readiness::find_missing_peer;
use crate::wait::{Probe, until};

/// How long a membership change may take. Without a meta leader there is no response, and an election takes up to nine
/// seconds.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the election of a meta leader may take.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// The error code for an unknown peer (`JSClusterServerNotMemberErr`).
const SERVER_NOT_MEMBER: u32 = 10044;
/// The error code for a membership change while another one is in progress.
const CHANGE_IN_PROGRESS: u32 = 10202;

impl Cluster {
    /// Returns the name of the meta leader: the reachable node that reports itself as the leader.
    pub async fn meta_leader(&self) -> Option<String> {
        self.meta_view().await.map(|view| view.leader)
    }

    /// Returns the name of the meta leader in the partition of a node. On both sides of a partition, there can be one.
    pub async fn meta_leader_near(&self, name: &str) -> Option<String> {
        let view = find_leader(self.reachable_from(name)).await;
        view.map(|view| view.leader)
    }

    /// Returns the names of the peers of the meta group, according to its leader.
    pub async fn meta_peers(&self) -> Option<BTreeSet<String>> {
        let view = self.meta_view().await?;
        let peers = view.replicas.into_iter().map(|peer| peer.name);
        Some(peers.chain([view.leader]).collect())
    }

    /// Returns the meta group as seen by its leader.
    pub(crate) async fn meta_view(&self) -> Option<MetaView> {
        // An isolated leader still considers itself the leader, until it notices the partition.
        find_leader(self.reachable()).await
    }

    /// Adds an empty node with the next free name, and waits until it has joined the meta group.
    ///
    /// # Errors
    /// [`Error::Exited`] if the server exits; [`Error::Timeout`] if it does not join; [`Error::BadCluster`] if the
    /// cluster is a standalone server.
    pub async fn add_node(&self) -> Result<Node<'_>> {
        let prefix = &self.topology.settings.node_prefix;
        let name = self.topology.free_name(self.name(), prefix);
        self.add_node_named(&name).await
    }

    /// Adds an empty node with the given name, and waits until it has joined the meta group.
    ///
    /// # Errors
    /// Those of [`Cluster::add_node`], and [`Error::BadNodeName`] if the name is invalid or in use.
    pub async fn add_node_named(&self, name: &str) -> Result<Node<'_>> {
        self.add_node_to(self.name(), name).await
    }

    /// Adds an empty node to a region, and waits until it has joined the meta group.
    pub(crate) async fn add_node_to(&self, region: &str, name: &str) -> Result<Node<'_>> {
        self.topology.check_name(name)?;
        if self.topology.is_standalone() {
            return Err(Error::BadCluster(String::from(
                "it was started as a standalone server, which other nodes cannot join",
            )));
        }
        self.launch_node(region, name, Vec::new()).await?;
        self.wait_member(name).await?;
        Ok(self.node(name))
    }

    /// Like [`Cluster::add_node`], with server tags. A standalone server restarts as a member of a cluster, which does not
    /// take over its streams.
    ///
    /// # Errors
    /// [`Error::Exited`] if a server exits; [`Error::Timeout`] if the node does not join.
    pub async fn grow(&self, tags: Vec<String>) -> Result<Node<'_>> {
        let standalone = self.nodes().pop().filter(|_| self.topology.is_standalone());
        let name = self
            .topology
            .free_name(self.name(), &self.topology.settings.node_prefix);
        self.launch_node(self.name(), &name, tags).await?;

        match standalone {
            Some(first) if first.state()? == NodeState::Stopped => first.start().await?,
            Some(first) => first.restart().await?,
            None => {}
        }
        self.wait_member(&name).await?;
        Ok(self.node(&name))
    }

    async fn launch_node(&self, region: &str, name: &str, tags: Vec<String>) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        self.topology.check_name(name)?;
        if self.region(region).is_err() {
            return Err(Error::BadCluster(String::from(
                "it has several regions; add the node to one of them with `Region::add_node`",
            )));
        }
        let key = self.topology.add_node(name, region, tags).await?;
        self.topology.launch(key).await
    }

    /// Waits until a node is a current peer of the meta group.
    async fn wait_member(&self, name: &str) -> Result<()> {
        until(CHANGE_TIMEOUT, || async {
            match self.meta_view().await {
                None => Probe::Pending(String::from("no meta leader")),
                Some(view) => match find_missing_peer(&view, [name].into_iter(), None) {
                    None => Probe::Ready(()),
                    Some(seen) => Probe::Pending(seen),
                },
            }
        })
        .await
        .map_err(|timed_out| {
            Error::timed_out(format!("`{name}` to join the meta group"), timed_out)
        })
    }

    /// Removes a node from the meta group for good (`$JS.API.SERVER.REMOVE`), and waits until the meta leader no
    /// longer lists it.
    ///
    /// Without a meta leader, the request is repeated until there is one. If the node has the only replica of a
    /// stream, the servers create that stream again on another node, without its messages.
    ///
    /// # Errors
    /// [`Error::UnknownNode`]; [`Error::Rejected`] with the reason of the server; [`Error::Timeout`] if there is
    /// no response, or the node is still a peer.
    pub async fn peer_remove(&self, name: &str) -> Result<()> {
        self.topology.check_peer(name)?;
        until(CHANGE_TIMEOUT, || async {
            match self.try_peer_remove(name).await {
                Ok(None) => Probe::Ready(Ok(())),
                Ok(Some(seen)) => Probe::Pending(seen),
                Err(error) => Probe::Ready(Err(error)),
            }
        })
        .await
        .map_err(|timed_out| Error::timed_out(format!("the removal of `{name}`"), timed_out))??;
        self.topology.mark_removed(name);
        Ok(())
    }

    /// Sends one request to remove a node. Returns `None` if the node is no longer a peer, or else the reason to
    /// retry.
    async fn try_peer_remove(&self, name: &str) -> Result<Option<String>> {
        let servers = self.topology.reachable_addresses();
        let body = json!({ "peer": name });
        let removed = self
            .system
            .command(&servers, "$JS.API.SERVER.REMOVE", &body);
        match removed.await {
            Ok(()) => {}
            Err(Error::Rejected {
                err_code,
                description,
                ..
            }) if [SERVER_NOT_MEMBER, CHANGE_IN_PROGRESS].contains(&err_code) => {
                // An earlier request may have succeeded although its response was lost.
                let peers = self.meta_peers().await;
                let is_removed = peers.is_some_and(|peers| !peers.contains(name));
                return Ok((!is_removed).then_some(description));
            }
            Err(error @ Error::NoResponse { .. }) => return Ok(Some(error.to_string())),
            Err(error) => return Err(error),
        }
        // Do not trust the response: nats-server#7581 reported success without a quorum.
        match self.meta_peers().await {
            None => Ok(Some(String::from(
                "the removal was acknowledged, but there is no meta leader",
            ))),
            Some(peers) if peers.contains(name) => Ok(Some(format!(
                "the removal was acknowledged, but the peers are still {peers:?}"
            ))),
            Some(_) => Ok(None),
        }
    }

    /// Lowers the quorum of a meta group that has lost its majority (`$JS.API.META.RESCUE`, servers from 2.15 on),
    /// and waits until it has a leader. Returns the name of the leader.
    ///
    /// `name` is the surviving node that receives the request. The lower quorum expires after some minutes.
    ///
    /// # Errors
    /// [`Error::UnknownNode`]; [`Error::Rejected`] if the server is too old or knows of a meta leader;
    /// [`Error::NoResponse`]; [`Error::Timeout`] if no leader is elected.
    pub async fn meta_rescue(&self, name: &str, quorum: usize) -> Result<String> {
        // The request must reach the survivor: only it knows that the other nodes are offline.
        let address = self
            .topology
            .node(name, |node| node.client_proxy.address())?;
        let body = json!({ "quorum_needed": quorum });
        let (servers, subject) = ([address], "$JS.API.META.RESCUE");
        let requested = self.system.request::<Value>(&servers, subject, &body);
        if let Err(error) = requested.await {
            // An earlier request, whose response was lost, may have succeeded. Without a rescue, the leader is one that has
            // not noticed yet that it lost its majority.
            let view = find_leader(self.reachable_from(name)).await;
            let rescued = view.filter(|view| view.rescue);
            return rescued.map(|view| view.leader).ok_or(error);
        }
        until(ELECTION_TIMEOUT, || async {
            match self.meta_leader_near(name).await {
                Some(leader) => Probe::Ready(leader),
                None => Probe::Pending(String::from("no meta leader")),
            }
        })
        .await
        .map_err(|timed_out| Error::timed_out("a meta leader after the rescue", timed_out))
    }
}

/// Returns the view of the node that reports itself as the meta leader.
async fn find_leader(nodes: Vec<Node<'_>>) -> Option<MetaView> {
    for node in nodes {
        let Ok(monitor) = node.monitor() else {
            continue;
        };
        // Skip nodes that do not respond, for example because they crashed.
        let Ok(view) = monitor.meta_group().await else {
            continue;
        };
        if let Some(view) = view.filter(|view| view.leader == node.name()) {
            return Some(view);
        }
    }
    None
}
