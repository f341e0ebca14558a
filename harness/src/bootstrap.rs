//! Starts a cluster: prepares its settings, starts all nodes, and waits until they have formed a cluster.
//!
//! Nodes start in order. Two servers that connect to each other at the same moment drop both connections, and retry a second
//! later.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::api_client::ApiClient;
use crate::binary::{ServerBinary, ServerRequest};
use crate::builder::ClusterBuilder;
use crate::capability::Capability;
use crate::cluster::Cluster;
use crate::config::{ClusterSettings, SYSTEM_ACCOUNT};
use crate::error::{Error, Result, io_error};
use crate::network::proxy::ProxyTarget;
use crate::node::Node;
use crate::node_state::NodeState;
use crate::runtime::Runtime;
#[cfg(feature = "containers")]
use crate::runtime::container::{ContainerHost, identify_image};
use crate::runtime::host::Host;
use crate::runtime::process::ProcessHost;
use crate::runtime_thread::RuntimeThread;
use crate::server_config::ServerConfig;
use crate::temp_dir::{TempDir, temp_dir};
use crate::topology::Topology;
use crate::users::credentials::{Credentials, new_password, random_hex};
use crate::users::operator::Operator;
use crate::wait::{Probe, pause_for, until};

/// The delay between the starts of two nodes. Servers that connect to each other at the same instant both lose a
/// second. With this delay, that is rare: 40 of 40 clusters formed within 0.62 s.
const START_DELAY: Duration = Duration::from_millis(20);
/// How many times a cluster is started if its meta leader counts too few peers.
const MAX_STARTS: usize = 3;
/// How long a new meta leader may take to count its peers. It usually takes some milliseconds.
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of waiting for a cluster to form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Formation {
    /// All nodes are peers of the meta group.
    Complete,
    /// The meta leader counts too few peers, and will never count more.
    ///
    /// This happened in about one of 60 starts of 2.10.26. Two followers responded to a new leader at the same
    /// instant, and it added one of them twice and the other never.
    Miscounted,
}

impl ClusterBuilder {
    /// Starts the cluster and waits until it is ready.
    ///
    /// A cluster is ready when every node is healthy, all nodes know the same meta leader, every peer is current,
    /// and `JetStream` responds to requests from the user account.
    ///
    /// # Errors
    /// [`Error::Binary`] if there is no server binary; [`Error::Unsupported`] if a
    /// [required](ClusterBuilder::require) capability is missing; [`Error::StartFailed`] with the reason, and the
    /// directory of the logs, if the servers do not start.
    pub async fn start(self) -> Result<Cluster> {
        self.start_boxed().await
    }

    fn start_boxed(self) -> BoxFuture<'static, Result<Cluster>> {
        Box::pin(async move {
            self.validate()?;
            let (timeout, count) = (self.start_timeout, self.nodes);
            let mut cluster = prepare(self).await?;
            if let Err(source) = cluster.start_all(timeout, count).await {
                return Err(Error::StartFailed {
                    artifacts: cluster.keep()?.to_owned(),
                    source: Box::new(source),
                });
            }
            Ok(cluster)
        })
    }
}

/// Creates a cluster whose nodes are stopped.
async fn prepare(builder: ClusterBuilder) -> Result<Cluster> {
    let runtime = builder.runtime.map_or_else(Runtime::from_env, Ok)?;
    let binary = find_server(&builder, runtime).await?;
    let file = builder.check_config(&binary).await?;
    let has_key = (builder.server_config.as_ref()).is_some_and(ServerConfig::is_encrypted);
    let temp_dir = TempDir::create(&builder.temp_dir.clone().unwrap_or_else(temp_dir))?;
    let thread = RuntimeThread::start().map_err(io_error("starting a thread"))?;
    let host = start_host(&builder, runtime, &binary, &temp_dir, &thread).await?;
    let client_thread = thread.handle().clone();
    let client = |user: &Credentials| ApiClient::new(user.clone(), client_thread.clone());
    let (mut system, mut accounts) = users(&builder.accounts, builder.logins);
    let imports = builder.imports.with_flow_control();
    let operator =
        (builder.has_operator).then(|| Operator::new(&mut system, &mut accounts, &imports));
    let name = (builder.name).unwrap_or_else(|| format!("lifeboat-{}", random_hex()));
    let nodes = node_names(&builder.regions, &builder.node_prefix, builder.nodes, &name);
    let (hub_proxies, hub_urls) = match &builder.hub {
        Some(hub) => hub.connect(&thread, host.server_network()).await?,
        None => Default::default(),
    };
    let settings = ClusterSettings {
        node_prefix: builder.node_prefix,
        name,
        standalone: builder.nodes == 1,
        system: system.clone(),
        accounts,
        extra_users: builder.extra_users,
        imports,
        stream_accounts: builder.stream_accounts,
        operator: operator.map(Arc::new),
        route_password: new_password(),
        sync_interval: builder.sync_interval,
        server_variables: builder.server_variables,
        domain: builder.domain,
        accepts_leaf_nodes: builder.accepts_leaf_nodes,
        hub: hub_urls,
        unique_tag: builder.unique_tag,
        common_tag: builder.common_tag,
        encryption_key: builder.encryption_key.or(has_key.then(new_password)),
        file,
        storage_limits: builder.storage_limits,
    };
    let topology = Topology::new(
        settings,
        builder.extra_config,
        binary,
        Some(host),
        thread,
        hub_proxies,
    )?;
    let disk_size = builder.disk_bytes.map(|_| Capability::FullDisk);
    for capability in builder.capabilities.into_iter().chain(disk_size) {
        topology.check_capability(capability)?;
    }
    for (index, (region, name)) in nodes.into_iter().enumerate() {
        let tags = builder.tags.get(index).cloned().unwrap_or_default();
        topology.check_name(&name)?;
        topology.add_node(&name, &region, tags).await?;
        let server = builder.node_servers.get(&(index + 1)).cloned();
        topology.node(&name, |node| node.binary = server)?;
    }
    Ok(Cluster {
        system: client(&system),
        users: topology.settings.accounts.iter().map(client).collect(),
        topology,
        temp_dir,
    })
}

async fn start_host(
    builder: &ClusterBuilder,
    runtime: Runtime,
    binary: &ServerBinary,
    temp_dir: &TempDir,
    thread: &RuntimeThread,
) -> Result<Box<dyn Host>> {
    let disks = builder.disk_settings();
    let host: Box<dyn Host> = match runtime {
        Runtime::Process => {
            let (program, root) = (binary.path.clone(), temp_dir.path().to_owned());
            let thread = thread.handle().clone();
            Box::new(ProcessHost::new(program, root, thread, disks))
        }
        #[cfg(feature = "containers")]
        Runtime::Container => {
            Box::new(ContainerHost::start(binary, &random_hex(), temp_dir.path(), disks).await?)
        }
    };
    Ok(host)
}

/// Returns the region and name of each node. Without regions, the cluster is the only one.
fn node_names(
    regions: &[(String, usize)],
    prefix: &str,
    nodes: usize,
    cluster: &str,
) -> Vec<(String, String)> {
    if regions.is_empty() {
        let numbers = 1..=nodes;
        return numbers
            .map(|number| (cluster.to_owned(), format!("{prefix}{number}")))
            .collect();
    }
    let regions = regions.iter();
    let names = regions.flat_map(|(region, count)| {
        (1..=*count).map(move |number| (region.clone(), format!("{region}-{number}")))
    });
    names.collect()
}

/// Finds the server to run, before anything is created.
async fn find_server(builder: &ClusterBuilder, runtime: Runtime) -> Result<ServerBinary> {
    if let Some(server) = &builder.server_binary {
        return Ok(server.clone());
    }
    let from_image = match runtime {
        Runtime::Process => None,
        #[cfg(feature = "containers")]
        Runtime::Container => identify_requested_image(builder).await,
    };
    if let Some(server) = from_image {
        return server;
    }
    let request = match &builder.server {
        Some(request) => request.clone(),
        None => ServerRequest::from_env()?,
    };
    lifeboat_wait::spawn_blocking(move || request.locate())
        .await
        .map_err(|error| io_error("locating the server binary")(error.into()))?
        .map_err(Error::from)
}

#[cfg(feature = "containers")]
async fn identify_requested_image(builder: &ClusterBuilder) -> Option<Result<ServerBinary>> {
    let image = builder.image.clone();
    let image = image.or_else(|| std::env::var("LIFEBOAT_IMAGE").ok());
    let image = image.filter(|image| !image.is_empty())?;
    Some(identify_image(&image).await)
}

/// Returns the users of the system account and of the other accounts.
fn users(accounts: &[String], logins: Option<[Credentials; 2]>) -> (Credentials, Vec<Credentials>) {
    let mut users: Vec<_> = accounts.iter().map(|name| new_user(name)).collect();
    let Some([first, system]) = logins else {
        return (new_user(SYSTEM_ACCOUNT), users);
    };
    (users[0].user, users[0].password) = (first.user, first.password);
    (system, users)
}

fn new_user(account: &str) -> Credentials {
    Credentials::random(account, &account.to_lowercase())
}

impl Cluster {
    /// Starts all nodes and waits until they have formed a cluster.
    async fn start_all(&self, timeout: Duration, count: usize) -> Result<()> {
        for _ in 0..MAX_STARTS {
            self.launch_all(timeout).await?;
            if self.wait_formed(timeout, count).await? == Formation::Complete {
                self.topology.update_targets(|_, _| true);
                if let Some(operator) = &self.topology.settings.operator {
                    self.load_accounts(timeout).await?;
                    operator.mark_deployed();
                }
                return Ok(());
            }
            // There are no streams yet, so that the nodes can start again with empty stores.
            for node in self.nodes() {
                node.destroy().await?;
            }
        }
        Err(Error::Timeout {
            what: String::from("a meta leader that counts all nodes"),
            waited: timeout,
            last_seen: format!("the meta leader counted too few in each of {MAX_STARTS} starts"),
        })
    }

    /// Starts all nodes, with a short delay between them.
    async fn launch_all(&self, timeout: Duration) -> Result<()> {
        let topology = &self.topology;
        // During the start, nodes can only connect to earlier ones. If two servers connect to each other, they
        // drop both connections as duplicates, and retry a second later.
        for ((from, to), proxy) in topology.proxies().iter() {
            proxy.set_target(if from >= to {
                ProxyTarget::Hold
            } else {
                ProxyTarget::Refuse
            });
        }
        let keys: Vec<_> = topology.nodes().iter().map(|node| node.key).collect();
        let launches = keys.iter().enumerate().map(|(index, key)| async move {
            pause_for(START_DELAY * u32::try_from(index).unwrap_or(u32::MAX)).await;
            topology
                .launch_with_routes(*key, |from, to| from >= to)
                .await
        });
        tokio::time::timeout(timeout, futures_util::future::try_join_all(launches))
            .await
            .map_err(|_| self.launch_timeout(timeout))??;
        Ok(())
    }

    /// Returns the error for servers that do not listen in time, with the names of their nodes.
    fn launch_timeout(&self, waited: Duration) -> Error {
        let mut pending = self.nodes();
        pending.retain(|node| matches!(node.state(), Ok(NodeState::Stopped)));
        let names: Vec<_> = pending.iter().map(Node::name).collect();
        Error::Timeout {
            what: String::from("all servers to listen"),
            waited,
            last_seen: format!("{} not listening", names.join(", ")),
        }
    }

    /// Waits until the cluster is ready, the meta group has exactly `peers` peers, and `JetStream` responds to the
    /// user account.
    async fn wait_formed(&self, within: Duration, peers: usize) -> Result<Formation> {
        let miscounted_since = Mutex::new(None::<Instant>);
        let formed = until(within, || async {
            let seen = match self.probe_ready(Some(peers)).await {
                Probe::Ready(()) => return Probe::Ready(Formation::Complete),
                Probe::Pending(seen) => seen,
            };
            let counted = self.meta_view().await.map(|view| view.cluster_size);
            let mut since = miscounted_since.lock();
            if counted.is_none_or(|counted| counted == peers) {
                *since = None;
            } else if since.get_or_insert_with(Instant::now).elapsed() > COUNT_TIMEOUT {
                return Probe::Ready(Formation::Miscounted);
            }
            Probe::Pending(seen)
        });
        let formed = formed
            .await
            .map_err(|timed_out| Error::timed_out("the cluster to form", timed_out))?;
        if formed == Formation::Miscounted {
            return Ok(formed);
        }
        until(within, || async {
            let servers = self.topology.reachable_addresses();
            let body = json!({});
            let info = self.users[0].request::<Value>(&servers, "$JS.API.INFO", &body);
            match info.await {
                Ok(_) => Probe::Ready(()),
                Err(error) => Probe::Pending(error.to_string()),
            }
        })
        .await
        .map_err(|timed_out| Error::timed_out("JetStream to respond", timed_out))?;
        Ok(Formation::Complete)
    }
}
