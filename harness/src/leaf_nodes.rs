//! Leaf nodes: the connection between two clusters that each have their own `JetStream` domain.

use std::net::IpAddr;

use crate::builder::ClusterBuilder;
use crate::capability::Capability;
use crate::cluster::Cluster;
use crate::config::Hub;
use crate::error::{Result, io_error};
use crate::network::proxy::{Proxy, ProxyTarget};
use crate::runtime_thread::RuntimeThread;

impl ClusterBuilder {
    /// Lets other clusters connect with [`ClusterBuilder::leaf_of`]. This requires a [domain](ClusterBuilder::domain).
    #[must_use]
    pub fn accept_leaf_nodes(mut self) -> Self {
        self.accepts_leaf_nodes = true;
        self.capabilities.insert(Capability::Network);
        self
    }

    /// Connects all nodes to another cluster as leaf nodes. This requires a [domain](ClusterBuilder::domain), because each
    /// cluster has its own `JetStream`, with its own meta group.
    ///
    /// The user accounts of both clusters then share their subjects. A stream can mirror one of the other cluster, which
    /// may have the same name:
    ///
    /// ```no_run
    /// # async fn example() -> lifeboat_harness::Result<()> {
    /// use lifeboat_harness::Cluster;
    ///
    /// let east = Cluster::builder().domain("east").accept_leaf_nodes();
    /// let east = east.start().await?;
    /// let west = Cluster::builder().domain("west").leaf_of(&east);
    /// let west = west.start().await?;
    /// // In west: { "name": "ORDERS", "mirror": { "name": "ORDERS", "external": { "api": "$JS.east.API" } } }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn leaf_of(mut self, hub: &Cluster) -> Self {
        let nodes = hub.topology.nodes();
        let proxies = nodes.iter().filter_map(|node| node.leaf_proxy.as_ref());
        self.hub = Some(Hub {
            addresses: proxies.map(Proxy::address).collect(),
            login: hub.credentials().clone(),
        });
        self.capabilities.insert(Capability::Network);
        self
    }
}

impl Hub {
    /// Starts a proxy to each node of the hub, which the servers of the other cluster reach at `host`. Returns the proxies
    /// and their URLs.
    pub(crate) async fn connect(
        &self,
        thread: &RuntimeThread,
        host: IpAddr,
    ) -> Result<(Vec<Proxy>, Vec<String>)> {
        let (user, password) = (&self.login.user, &self.login.password);
        let (mut proxies, mut urls) = (Vec::new(), Vec::new());
        for address in &self.addresses {
            let proxy = Proxy::bind(thread, host).await;
            let proxy = proxy.map_err(io_error(format!("binding a port on {host}")))?;
            proxy.set_target(ProxyTarget::Forward(*address));
            urls.push(format!("nats-leaf://{user}:{password}@{}", proxy.address()));
            proxies.push(proxy);
        }
        Ok((proxies, urls))
    }
}
