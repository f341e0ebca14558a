//! The settings of a new cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use semver::Version;

use crate::binary::{ServerBinary, ServerRequest};
use crate::capability::Capability;
use crate::config::{Hub, Variables};
use crate::error::{Error, Result};
use crate::runtime::Runtime;
use crate::runtime::block_disk::DiskSettings;
use crate::server_config::ServerConfig;
use crate::users::credentials::Credentials;
use crate::users::extra_user::ExtraUser;
use crate::users::imports::Imports;

/// The maximum number of nodes in a new cluster. With more nodes on one machine, the machine becomes the
/// bottleneck.
pub const MAX_NODES: usize = 15;

/// Configures and starts a [`Cluster`](crate::Cluster). Create it with
/// [`Cluster::builder`](crate::Cluster::builder).
#[derive(Debug, Clone)]
pub struct ClusterBuilder {
    pub(crate) nodes: usize,
    pub(crate) node_prefix: String,
    /// The names of the regions, and their numbers of nodes.
    pub(crate) regions: Vec<(String, usize)>,
    pub(crate) node_servers: BTreeMap<usize, ServerBinary>,
    pub(crate) name: Option<String>,
    pub(crate) accounts: Vec<String>,
    pub(crate) extra_users: Vec<ExtraUser>,
    pub(crate) imports: Imports,
    pub(crate) stream_accounts: BTreeMap<String, String>,
    pub(crate) has_operator: bool,
    pub(crate) server: Option<ServerRequest>,
    pub(crate) server_binary: Option<ServerBinary>,
    pub(crate) tags: Vec<Vec<String>>,
    pub(crate) unique_tag: Option<String>,
    pub(crate) common_tag: Option<String>,
    pub(crate) domain: Option<String>,
    pub(crate) accepts_leaf_nodes: bool,
    /// The cluster to which the nodes connect as leaf nodes.
    pub(crate) hub: Option<Hub>,
    /// The logins of the first account and of the system account, unless they are new.
    pub(crate) logins: Option<[Credentials; 2]>,
    pub(crate) sync_interval: Option<String>,
    pub(crate) encryption_key: Option<String>,
    pub(crate) extra_config: String,
    pub(crate) server_config: Option<ServerConfig>,
    pub(crate) runtime: Option<Runtime>,
    #[cfg(feature = "containers")]
    pub(crate) image: Option<String>,
    pub(crate) disk_bytes: Option<u64>,
    pub(crate) storage_limits: Option<(u64, u64)>,
    pub(crate) capabilities: BTreeSet<Capability>,
    pub(crate) temp_dir: Option<PathBuf>,
    pub(crate) start_timeout: Duration,
    pub(crate) server_variables: Variables,
}

impl Default for ClusterBuilder {
    fn default() -> Self {
        Self {
            nodes: 3,
            node_prefix: String::from("n"),
            regions: Vec::new(),
            node_servers: BTreeMap::new(),
            name: None,
            accounts: vec![String::from("APP")],
            extra_users: Vec::new(),
            imports: Imports::default(),
            stream_accounts: BTreeMap::new(),
            has_operator: false,
            server: None,
            server_binary: None,
            tags: Vec::new(),
            unique_tag: None,
            common_tag: None,
            domain: None,
            accepts_leaf_nodes: false,
            hub: None,
            logins: None,
            sync_interval: None,
            encryption_key: None,
            extra_config: String::new(),
            server_config: None,
            runtime: None,
            #[cfg(feature = "containers")]
            image: None,
            disk_bytes: None,
            storage_limits: None,
            capabilities: BTreeSet::new(),
            temp_dir: None,
            start_timeout: Duration::from_secs(60),
            server_variables: &[],
        }
    }
}

impl ClusterBuilder {
    /// Sets the number of nodes. Default: 3. The nodes are called `n1`, `n2` and so on.
    ///
    /// A single node runs as a standalone server, without a meta group. No nodes can be added to it.
    #[must_use]
    pub fn nodes(mut self, nodes: usize) -> Self {
        self.nodes = nodes;
        self
    }

    /// Adds a region: nodes that form a cluster of their own, called `east-1`, `east-2` and so on in the region `east`.
    /// Call it once for each region, instead of [`ClusterBuilder::nodes`].
    ///
    /// Gateways connect the regions to a supercluster, with one meta group of all nodes. See
    /// [`Region`](crate::Region) for the operations on a region.
    ///
    /// ```no_run
    /// # async fn example() -> lifeboat_harness::Result<()> {
    /// let cluster = lifeboat_harness::Cluster::builder()
    ///     .region("east", 3)
    ///     .region("west", 3)
    ///     .region("arbiter", 1)
    ///     .start()
    ///     .await?;
    /// cluster.region("east")?.kill().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn region(mut self, name: impl Into<String>, nodes: usize) -> Self {
        self.regions.push((name.into(), nodes));
        self.nodes = self.regions.iter().map(|(_, nodes)| nodes).sum();
        // Servers advertise no address of their gateway, so that they need proxies.
        self.capabilities.insert(Capability::Network);
        self
    }

    /// Sets the prefix of the node names. Default: `n`. Use different prefixes to distinguish the nodes of several
    /// clusters.
    #[must_use]
    pub fn node_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.node_prefix = prefix.into();
        self
    }

    /// Sets the server binary of one node, for a cluster with mixed versions. The first node has number 1.
    ///
    /// This requires [`Capability::MixedVersions`].
    #[must_use]
    pub fn node_server(mut self, number: usize, server: ServerBinary) -> Self {
        self.node_servers.insert(number, server);
        self.capabilities.insert(Capability::MixedVersions);
        self
    }

    /// Sets the name of the cluster. Default: a random name, so that two clusters never take each other's servers
    /// for their own.
    #[must_use]
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Sets the names of the accounts, which all have `JetStream`. Default: `APP`.
    ///
    /// The first one is the user account of [`Cluster::credentials`](crate::Cluster::credentials). For the others, see
    /// [`Cluster::credentials_of`](crate::Cluster::credentials_of).
    #[must_use]
    pub fn accounts<I: IntoIterator<Item = S>, S: Into<String>>(mut self, names: I) -> Self {
        self.accounts = names.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the server version. This is a shortcut for [`ClusterBuilder::server`].
    #[must_use]
    pub fn version(self, version: Version) -> Self {
        self.server(ServerRequest {
            version: Some(version),
            ..ServerRequest::default()
        })
    }

    /// Sets the server to run. Default: [`ServerRequest::from_env`], so that the environment can select the server
    /// version for an entire test suite.
    #[must_use]
    pub fn server(mut self, server: ServerRequest) -> Self {
        self.server = Some(server);
        self
    }

    /// Sets the server binary to run. Unlike [`ClusterBuilder::server`], this takes the result of
    /// [`ServerRequest::locate`] or `identify_image`, and searches for nothing.
    #[must_use]
    pub fn server_binary(mut self, server: ServerBinary) -> Self {
        self.server_binary = Some(server);
        self
    }

    /// Sets where the nodes run. Default: [`Runtime::from_env`], so that the environment can select the runtime
    /// for an entire test suite.
    #[must_use]
    pub fn runtime(mut self, runtime: Runtime) -> Self {
        self.runtime = Some(runtime);
        self
    }

    /// Sets the container image, such as `nats:2.12-alpine`. Its entrypoint must be `nats-server`. Default: an
    /// image that is built from the server binary.
    #[cfg(feature = "containers")]
    #[must_use]
    pub fn image(mut self, image: impl Into<String>) -> Self {
        self.image = Some(image.into());
        self
    }

    /// Gives every node its own disk of this size, which can be [filled up](crate::Node::fill_disk). The disk is
    /// in memory, unless it [can fail](Capability::DiskFailure).
    ///
    /// Streams can use three quarters of it, which is the default of the server.
    #[must_use]
    pub fn disk_size(mut self, bytes: u64) -> Self {
        self.disk_bytes = Some(bytes);
        self
    }

    /// Sets how many bytes streams may reserve on each node, on disk and in memory.
    ///
    /// A stream with a size limit reserves that size when it is created. With the default limits, servers reject
    /// large ones. The limits are only numbers: no disk space is allocated. Those of a
    /// [configuration file](ClusterBuilder::server_config) take precedence.
    #[must_use]
    pub fn storage_limits(mut self, disk_bytes: u64, memory_bytes: u64) -> Self {
        self.storage_limits = Some((disk_bytes, memory_bytes));
        self
    }

    /// Requires the given capabilities. If one is missing, the start fails with [`Error::Unsupported`] before it
    /// runs any server.
    #[must_use]
    pub fn require(mut self, capabilities: impl IntoIterator<Item = Capability>) -> Self {
        self.capabilities.extend(capabilities);
        self
    }

    /// Sets the `JetStream` domain.
    #[must_use]
    pub fn domain(mut self, domain: impl Into<String>) -> Self {
        self.domain = Some(domain.into());
        self
    }

    /// Sets how often servers sync their files to disk, such as `always` or `10s`. The default of the server is
    /// two minutes.
    #[must_use]
    pub fn sync_interval(mut self, interval: impl Into<String>) -> Self {
        self.sync_interval = Some(interval.into());
        self
    }

    /// Enables encryption at rest (ChaCha20-Poly1305) with this key. An empty key disables it.
    #[must_use]
    pub fn encrypted_at_rest(mut self, key: impl Into<String>) -> Self {
        self.encryption_key = Some(key.into());
        self
    }

    /// Adds lines to the configuration of every node. [`Cluster::reload`](crate::Cluster::reload) changes them later.
    ///
    /// They must not contain a `jetstream` block: it would replace the one with the store directory of the node.
    ///
    /// Clients can use TLS with these lines. The harness itself connects without it:
    ///
    /// ```text
    /// tls { cert_file: "/path/server.pem", key_file: "/path/server.key" }
    /// allow_non_tls: true
    /// ```
    #[must_use]
    pub fn extra_config(mut self, lines: impl Into<String>) -> Self {
        self.extra_config = lines.into();
        self
    }

    /// Sets the directory in which the cluster creates its own directory. Default: the
    /// [system's directory for temporary files](crate::temp_dir).
    #[must_use]
    pub fn temp_dir(mut self, directory: impl Into<PathBuf>) -> Self {
        self.temp_dir = Some(directory.into());
        self
    }

    /// Sets how long the start may take. Default: one minute.
    ///
    /// A start usually takes half a second, or up to nine seconds longer if the first leader election fails.
    #[must_use]
    pub fn start_timeout(mut self, timeout: Duration) -> Self {
        self.start_timeout = timeout;
        self
    }

    /// Sets the environment of servers that run as local processes, such as `GOMAXPROCS`.
    #[must_use]
    pub fn server_variables(mut self, variables: Variables) -> Self {
        self.server_variables = variables;
        self
    }

    pub(crate) fn disk_settings(&self) -> DiskSettings {
        DiskSettings {
            bytes: self.disk_bytes,
            can_fail: self.capabilities.iter().any(|one| one.needs_block_disks()),
        }
    }

    /// Checks the settings for contradictions.
    pub(crate) fn validate(&self) -> Result<()> {
        check_extra_config(&self.extra_config)?;
        if self.domain.is_none() && (self.accepts_leaf_nodes || self.hub.is_some()) {
            return Err(Error::BadCluster(String::from(
                "leaf nodes need a JetStream domain; set `domain`",
            )));
        }
        if self
            .hub
            .as_ref()
            .is_some_and(|hub| hub.addresses.is_empty())
        {
            return Err(Error::BadCluster(String::from(
                "`leaf_of` a cluster without leaf nodes; start that one with `accept_leaf_nodes`",
            )));
        }
        self.validate_accounts()?;
        let names: BTreeSet<_> = self.regions.iter().map(|(name, _)| name).collect();
        let is_empty = |(name, nodes): &(String, usize)| name.is_empty() || *nodes == 0;
        if names.len() < self.regions.len() || self.regions.iter().any(is_empty) {
            return Err(Error::BadCluster(format!(
                "regions {:?}; expected different names, each with one or more nodes",
                self.regions
            )));
        }
        let planned: usize = self.regions.iter().map(|(_, nodes)| nodes).sum();
        if !self.regions.is_empty() && planned != self.nodes {
            return Err(Error::BadCluster(String::from(
                "it has regions, so that `nodes` can't be set; add the nodes to a region",
            )));
        }
        if !(1..=MAX_NODES).contains(&self.nodes) {
            return Err(Error::BadCluster(format!(
                "{} nodes; expected 1 to {MAX_NODES}",
                self.nodes
            )));
        }
        if let Some(number) = self
            .node_servers
            .keys()
            .find(|number| !(1..=self.nodes).contains(number))
        {
            return Err(Error::BadCluster(format!(
                "`node_server` for node {number}, but the number of nodes is {}",
                self.nodes
            )));
        }
        if self.tags.len() > self.nodes {
            return Err(Error::BadCluster(format!(
                "`tags` for {} nodes, but the number of nodes is {}",
                self.tags.len(),
                self.nodes
            )));
        }
        Ok(())
    }
}

/// Checks the lines that a user adds to the configuration.
pub(crate) fn check_extra_config(lines: &str) -> Result<()> {
    let mut lines = lines.lines().map(str::trim_start);
    if lines.any(|line| line.starts_with("jetstream")) {
        return Err(Error::BadCluster(String::from(
            "the extra configuration has a `jetstream` block, which would replace the one with the store directory",
        )));
    }
    Ok(())
}
