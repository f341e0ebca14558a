//! The nodes of a cluster and the proxies between them.
//!
//! Each server advertises an address that leads nowhere, so that gossip cannot bypass a proxy. Faults of the network
//! therefore work in the same way for processes and containers, and without root. A region is a property of nodes: those of
//! one region connect by routes and all others by gateways, through the same proxies.

mod launch;
mod observe;
mod partitions;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use parking_lot::{Mutex, MutexGuard};
use ureq::Agent;

use crate::binary::ServerBinary;
use crate::capability::Capability;
use crate::config::ClusterSettings;
use crate::error::{Error, Result, io_error};
use crate::monitor::{Monitor, http_client};
use crate::network::proxy::{Proxy, ProxyTarget};
use crate::network::traffic_rule::TrafficRule;
use crate::node_state::NodeState;
use crate::runtime::host::{Addresses, Host, NodeKey, Routing};
use crate::runtime_thread::RuntimeThread;

/// The state of one node.
#[derive(Debug)]
pub(crate) struct NodeEntry {
    pub(crate) key: NodeKey,
    pub(crate) name: String,
    pub(crate) state: NodeState,
    /// The proxy for clients.
    pub(crate) client_proxy: Proxy,
    /// The proxy whose address the server advertises. It has no target, see [`NodeSettings::advertise`].
    advertised: Proxy,
    /// The addresses of the server while it runs.
    addresses: Option<Addresses>,
    /// The proxy for leaf nodes of other clusters, if the cluster accepts them.
    pub(crate) leaf_proxy: Option<Proxy>,
    /// The addresses for servers of other clusters while it runs.
    remote: RemoteAddresses,
    /// The name of its region, which is its cluster.
    pub(crate) region: String,
    tags: Vec<String>,
    /// The server binary, if it differs from that of the cluster.
    pub(crate) binary: Option<ServerBinary>,
    /// The key for encryption at rest, if it differs from that of the cluster. An empty key disables encryption.
    pub(crate) encryption_key: Option<String>,
    /// Whether the node was removed from the meta group. Other nodes then have no route to it.
    pub(crate) removed: bool,
    /// The names that the node had before. The cluster considers them other nodes.
    former_names: Vec<String>,
}

/// The addresses at which a server accepts connections from other clusters.
#[derive(Debug, Clone, Copy, Default)]
struct RemoteAddresses {
    gateway: Option<SocketAddr>,
    leaf: Option<SocketAddr>,
}

/// The nodes of a cluster, the proxies between them, and the runtime of their servers.
#[derive(Debug)]
pub(crate) struct Topology {
    pub(crate) settings: ClusterSettings,
    /// The lines that the user adds to the configuration of every node.
    extra_config: Mutex<String>,
    binary: ServerBinary,
    http: Agent,
    nodes: Mutex<Vec<NodeEntry>>,
    /// The proxies between servers, by the connecting server and its target.
    proxies: Mutex<BTreeMap<(NodeKey, NodeKey), Proxy>>,
    /// The proxies to the cluster to which the nodes connect as leaf nodes. They stop when they are dropped.
    _hub_proxies: Vec<Proxy>,
    /// The network faults, by sender and receiver. A rule from a node to itself applies to its clients and leaf nodes.
    rules: Mutex<BTreeMap<(NodeKey, NodeKey), TrafficRule>>,
    /// Held by every operation that changes a node, so that operations do not interleave.
    operations: tokio::sync::Mutex<()>,
    /// Declared before `thread`, so that the servers are stopped before their parent thread ends. An observed cluster has none.
    host: Option<Box<dyn Host>>,
    thread: RuntimeThread,
}

impl Topology {
    /// Creates a topology without nodes.
    pub(crate) fn new(
        settings: ClusterSettings,
        extra_config: String,
        binary: ServerBinary,
        host: Option<Box<dyn Host>>,
        thread: RuntimeThread,
        hub_proxies: Vec<Proxy>,
    ) -> Result<Self> {
        Ok(Self {
            settings,
            extra_config: Mutex::new(extra_config),
            binary,
            http: http_client(),
            nodes: Mutex::default(),
            proxies: Mutex::default(),
            _hub_proxies: hub_proxies,
            rules: Mutex::default(),
            operations: tokio::sync::Mutex::default(),
            host,
            thread,
        })
    }

    pub(crate) fn extra_config(&self) -> MutexGuard<'_, String> {
        self.extra_config.lock()
    }

    pub(crate) fn is_standalone(&self) -> bool {
        self.settings.standalone && self.nodes().len() == 1
    }

    pub(crate) fn binary(&self) -> &ServerBinary {
        &self.binary
    }

    pub(crate) fn host(&self) -> Result<&dyn Host> {
        let is_observed = || Error::BadCluster(String::from("another system runs its servers"));
        self.host.as_deref().ok_or_else(is_observed)
    }

    /// Waits until no other operation changes a node, and blocks others until the guard is dropped.
    pub(crate) async fn lock_operations(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.operations.lock().await
    }

    /// Checks whether a fault can be injected.
    pub(crate) fn check_capability(&self, capability: Capability) -> Result<()> {
        let checked = self.host()?.check_capability(capability);
        checked.map_err(|reason| Error::Unsupported { capability, reason })
    }

    pub(crate) fn nodes(&self) -> MutexGuard<'_, Vec<NodeEntry>> {
        self.nodes.lock()
    }

    pub(crate) fn rules(&self) -> MutexGuard<'_, BTreeMap<(NodeKey, NodeKey), TrafficRule>> {
        self.rules.lock()
    }

    pub(crate) fn proxies(&self) -> MutexGuard<'_, BTreeMap<(NodeKey, NodeKey), Proxy>> {
        self.proxies.lock()
    }

    /// Reads or changes the entry of the node with this name.
    pub(crate) fn node<T>(
        &self,
        name: &str,
        access: impl FnOnce(&mut NodeEntry) -> T,
    ) -> Result<T> {
        let mut nodes = self.nodes();
        match nodes.iter_mut().find(|node| node.name == name) {
            Some(node) => Ok(access(node)),
            None => {
                let known: Vec<_> = nodes.iter().map(|node| node.name.as_str()).collect();
                Err(Error::UnknownNode {
                    name: name.to_owned(),
                    known: known.join(", "),
                })
            }
        }
    }

    /// Checks that a peer can have this name: a node has it, or had it before.
    pub(crate) fn check_peer(&self, name: &str) -> Result<()> {
        let had_name = |node: &NodeEntry| node.former_names.iter().any(|former| former == name);
        if self.nodes().iter().any(had_name) {
            return Ok(());
        }
        self.node(name, |_| ())
    }

    /// Records that a peer was removed from the meta group. If its node was renamed, the node is still a member.
    pub(crate) fn mark_removed(&self, name: &str) {
        if let Some(node) = self.nodes().iter_mut().find(|node| node.name == name) {
            node.removed = true;
        }
    }

    /// Returns the monitoring endpoints of a node.
    pub(crate) fn monitor(&self, name: &str) -> Result<Monitor> {
        let (state, addresses) = self.node(name, |node| (node.state, node.addresses))?;
        match addresses {
            Some(addresses) => Ok(Monitor::new(name, addresses.monitor, self.http.clone())),
            None => Err(Error::IllegalTransition {
                node: name.to_owned(),
                operation: "monitor",
                state,
            }),
        }
    }

    pub(crate) fn set_state(&self, key: NodeKey, state: NodeState) {
        if let Some(node) = self.nodes().iter_mut().find(|node| node.key == key) {
            node.state = state;
        }
    }

    /// Records that the server of a node has exited. Its proxies refuse connections from now on.
    pub(crate) fn mark_stopped(&self, key: NodeKey) {
        if let Some(node) = self.nodes().iter_mut().find(|node| node.key == key) {
            node.state = NodeState::Stopped;
            node.addresses = None;
            node.remote = RemoteAddresses::default();
        }
        self.update_targets(|_, _| true);
    }

    /// Renames a stopped node. For the cluster, it is a new node from its next start on.
    pub(crate) fn rename(&self, key: NodeKey, name: &str) -> Result<()> {
        self.check_name(name)?;
        if let Some(node) = self.nodes().iter_mut().find(|node| node.key == key) {
            let former = std::mem::replace(&mut node.name, name.to_owned());
            node.former_names.push(former);
            node.removed = false;
        }
        Ok(())
    }

    /// Adds a stopped node, with its proxies to and from all other nodes and to itself.
    pub(crate) async fn add_node(
        &self,
        name: &str,
        region: &str,
        tags: Vec<String>,
    ) -> Result<NodeKey> {
        let others: Vec<_> = self.nodes().iter().map(|node| node.key).collect();
        let key = NodeKey(others.len() + 1);
        let loopback = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let server_network = self.host().map_or(loopback, Host::server_network);
        if (self.host()).is_ok_and(|host| matches!(host.routing(), Routing::Proxied(_))) {
            let both_ways = others
                .iter()
                .flat_map(|other| [(key, *other), (*other, key)]);
            for pair in both_ways.chain([(key, key)]) {
                let proxy = self.bind_proxy(server_network).await?;
                self.proxies().insert(pair, proxy);
            }
        }
        let client_proxy = self.bind_proxy(loopback).await?;
        let advertised = self.bind_proxy(server_network).await?;
        let leaf_proxy = match self.settings.accepts_leaf_nodes {
            true => Some(self.bind_proxy(loopback).await?),
            false => None,
        };
        // A server that connects to this address waits. If it were refused, it would retry forty times a second.
        advertised.set_target(ProxyTarget::Hold);
        self.nodes().push(NodeEntry {
            key,
            name: name.to_owned(),
            state: NodeState::Stopped,
            client_proxy,
            advertised,
            addresses: None,
            leaf_proxy,
            remote: RemoteAddresses::default(),
            region: region.to_owned(),
            tags,
            binary: None,
            encryption_key: None,
            removed: false,
            former_names: Vec::new(),
        });
        // The new node can connect to running nodes immediately.
        self.update_targets(|_, _| true);
        Ok(key)
    }

    async fn bind_proxy(&self, host: IpAddr) -> Result<Proxy> {
        let bound = Proxy::bind(&self.thread, host).await;
        bound.map_err(io_error(format!("binding a port on {host}")))
    }

    /// Returns the next free node name in a region.
    pub(crate) fn free_name(&self, region: &str, prefix: &str) -> String {
        let nodes = self.nodes();
        let count = nodes.iter().filter(|node| node.region == region).count();
        (count + 1..)
            .map(|number| format!("{prefix}{number}"))
            .find(|name| nodes.iter().all(|node| node.name != *name))
            .expect("there are more numbers than nodes")
    }

    /// Checks that a name is valid and not in use.
    pub(crate) fn check_name(&self, name: &str) -> Result<()> {
        let invalid = |reason: &str| Error::BadNodeName {
            name: name.to_owned(),
            reason: reason.to_owned(),
        };
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        if name.is_empty() || !name.chars().all(is_allowed) {
            return Err(invalid("expected letters, digits, `-` and `_`"));
        }
        if self.nodes().iter().any(|node| node.name == name) {
            return Err(invalid("another node has this name"));
        }
        Ok(())
    }

    /// Drops the bytes that are under way between these nodes and any server.
    pub(crate) fn lose_traffic(&self, keys: &[NodeKey]) {
        for ((from, to), proxy) in self.proxies().iter() {
            if keys.contains(from) || keys.contains(to) {
                proxy.lose_traffic();
            }
        }
    }

    /// Applies the current traffic rules to all proxies.
    pub(crate) fn apply_rules(&self) {
        let rules = self.rules();
        let rule = |from: NodeKey, to: NodeKey| {
            let rule = rules.get(&(from, to));
            rule.cloned().unwrap_or(TrafficRule::HEALTHY)
        };
        for ((from, to), proxy) in self.proxies().iter() {
            proxy.set_rules(rule(*from, *to), rule(*to, *from));
        }
        for node in self.nodes().iter() {
            let client_rule = rule(node.key, node.key);
            node.client_proxy
                .set_rules(client_rule.clone(), client_rule.clone());
            if let Some(proxy) = &node.leaf_proxy {
                // A node without clients has no leaf nodes either.
                let leaf_rule = |from, to| match client_rule == TrafficRule::HEALTHY {
                    true => rule(from, to),
                    false => client_rule.clone(),
                };
                let leaf_nodes = NodeKey::LEAF_NODES;
                proxy.set_rules(
                    leaf_rule(leaf_nodes, node.key),
                    leaf_rule(node.key, leaf_nodes),
                );
            }
        }
    }
}
