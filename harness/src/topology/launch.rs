//! Starts servers, with their configuration and the targets of the proxies to them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde::Deserialize;

use super::{NodeEntry, RemoteAddresses, Topology};
use crate::config::NodeSettings;
use crate::error::{Error, Result};
use crate::monitor::Monitor;
use crate::network::proxy::ProxyTarget;
use crate::node_state::NodeState;
use crate::runtime::host::{Addresses, Host, NodeKey, Routing};

/// How long a new server may need until it responds.
const RESPONDS_WITHIN: Duration = Duration::from_secs(30);

/// A part of `/varz`.
#[derive(Deserialize)]
struct Varz {
    gateway: Listener,
    leaf: Listener,
}

#[derive(Deserialize)]
struct Listener {
    /// Not set without such a listener.
    port: Option<u16>,
}

impl Topology {
    /// Starts the server of a node, and forwards connections to it.
    pub(crate) async fn launch(&self, key: NodeKey) -> Result<()> {
        self.launch_with_routes(key, |_, _| true).await
    }

    /// Like [`Topology::launch`], but other servers of the region can connect only where `is_open(from, to)` returns
    /// true.
    pub(crate) async fn launch_with_routes(
        &self,
        key: NodeKey,
        is_open: impl Fn(NodeKey, NodeKey) -> bool,
    ) -> Result<()> {
        let host = self.host()?;
        let settings = self.node_settings(host, key);
        host.remount_failed_disk(key).await?;
        let addresses = host.launch(key, &self.settings, &settings).await?;
        // Set before the next await, so that a cancelled start leaves no running server of a stopped node.
        self.change_node(key, |node| {
            node.state = NodeState::Running;
            node.addresses = Some(addresses);
            node.remote = RemoteAddresses::default();
        });
        if !settings.gateways.is_empty() || self.settings.accepts_leaf_nodes {
            self.update_targets_of(Some(key), &is_open);
            let remote = self.find_remote(&settings.name, addresses).await?;
            self.change_node(key, |node| node.remote = remote);
        }
        self.update_targets_of(Some(key), is_open);
        Ok(())
    }

    fn change_node(&self, key: NodeKey, change: impl FnOnce(&mut NodeEntry)) {
        if let Some(node) = self.nodes().iter_mut().find(|node| node.key == key) {
            change(node);
        }
    }

    /// Returns the addresses for servers of other clusters. Servers do not write these ports to their file of ports.
    async fn find_remote(&self, node: &str, addresses: Addresses) -> Result<RemoteAddresses> {
        let monitor = Monitor::new(node, addresses.monitor, self.http.clone());
        // On a busy machine, a new server may respond late.
        let varz = until(RESPONDS_WITHIN, || async {
            match monitor.get::<Varz>("/varz").await {
                Ok(varz) => Probe::Ready(varz),
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        let varz = varz.await.map_err(|timed_out| {
            Error::timed_out(format!("`{node}` to report its ports"), timed_out)
        })?;
        let ip = addresses.cluster.unwrap_or(addresses.client).ip();
        let address = |listener: Listener| Some(SocketAddr::new(ip, listener.port?));
        Ok(RemoteAddresses {
            gateway: address(varz.gateway),
            leaf: address(varz.leaf),
        })
    }

    /// Sets the targets of all proxies to the current addresses of the servers. Proxies between servers of one region
    /// are updated only where `is_open(from, to)` returns true.
    pub(crate) fn update_targets(&self, is_open: impl Fn(NodeKey, NodeKey) -> bool) {
        self.update_targets_of(None, is_open);
    }

    fn update_targets_of(&self, only: Option<NodeKey>, is_open: impl Fn(NodeKey, NodeKey) -> bool) {
        let target =
            |address: Option<SocketAddr>| address.map_or(ProxyTarget::Refuse, ProxyTarget::Forward);
        let nodes = self.nodes();
        let find = |key: NodeKey| nodes.iter().find(|node| node.key == key);
        let is_selected = |key: NodeKey| only.is_none_or(|only| only == key);
        for node in nodes.iter().filter(|node| is_selected(node.key)) {
            let address = node.addresses.map(|addresses| addresses.client);
            node.client_proxy.set_target(target(address));
            if let Some(proxy) = &node.leaf_proxy {
                proxy.set_target(target(node.remote.leaf));
            }
        }
        for ((from, to), proxy) in self
            .proxies()
            .iter()
            .filter(|((_, to), _)| is_selected(*to))
        {
            let (Some(sender), Some(receiver)) = (find(*from), find(*to)) else {
                continue;
            };
            if sender.region != receiver.region {
                proxy.set_gateway_target(target(receiver.remote.gateway));
            } else if is_open(*from, *to) {
                let cluster = receiver.addresses.and_then(|addresses| addresses.cluster);
                proxy.set_target(target(cluster));
            }
        }
    }

    pub(crate) fn node_settings(&self, host: &dyn Host, key: NodeKey) -> NodeSettings {
        let is_standalone = self.is_standalone();
        let nodes = self.nodes();
        let own = nodes
            .iter()
            .find(|node| node.key == key)
            .expect("every key belongs to an entry, and entries are never deleted");
        // A server with an empty store takes the number of its routes and gateway addresses as the size of the meta
        // group. The node therefore lists itself, as operators do. With one route less, a group of three sometimes
        // counted two peers forever (2.10.26). Removed nodes are not listed.
        let listed = nodes.iter().filter(|node| node.key == key || !node.removed);
        let (near, far): (Vec<_>, Vec<_>) = listed.partition(|node| node.region == own.region);
        let mut gateways: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for node in far {
            let addresses = gateways.entry(node.region.clone()).or_default();
            addresses.extend(self.server_address(host, key, node));
        }
        let routes = near.into_iter();
        NodeSettings {
            name: own.name.clone(),
            is_standalone,
            tags: own.tags.clone(),
            region: own.region.clone(),
            routes: routes
                .filter_map(|node| self.server_address(host, key, node))
                .collect(),
            gateways,
            advertise: match host.routing() {
                Routing::Proxied(_) => own.advertised.address().to_string(),
                Routing::Direct => host.peer_address(key),
            },
            binary: own.binary.as_ref().map(|binary| binary.path.clone()),
            encryption_key: own.encryption_key.clone(),
            extra_config: self.extra_config().clone(),
        }
    }

    /// Returns the address at which one server reaches another.
    fn server_address(&self, host: &dyn Host, from: NodeKey, to: &NodeEntry) -> Option<String> {
        match host.routing() {
            Routing::Proxied(_) => {
                let proxies = self.proxies();
                let proxy = proxies.get(&(from, to.key));
                proxy.map(|proxy| proxy.address().to_string())
            }
            Routing::Direct => Some(host.peer_address(to.key)),
        }
    }
}
