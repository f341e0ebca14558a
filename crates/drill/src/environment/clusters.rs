//! The clusters of a drill: the first one, and the recovery cluster that a step can fail over to.

use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};

use lifeboat_harness::{Cluster, ClusterBuilder, Error as HarnessError, ServerSource, StoreArea};
use serde_json::{Value, json};

use super::artifacts::Artifacts;
use super::entrance::Entrance;
use super::preparation::server_config::{FIRST_DOMAIN, configured};
use super::preparation::servers::{Servers, request_for};
use super::preparation::settings::DrillSettings;
use super::release::Release;
use lifeboat_spec::internal::{ClusterSpec, Setup, StreamSpec};

pub(crate) const NEEDS_KUBERNETES: &str = "a scenario with [kubernetes] runs only with `drill run --runtime kubernetes --kube-context NAME`";

pub(crate) struct Clusters {
    first: Cluster,
    recovery: Option<Cluster>,
    has_failed_over: AtomicBool,
    servers: Servers,
    /// On Kubernetes, it runs the servers of the first cluster.
    release: Option<Rc<Release>>,
    /// Not set on Kubernetes and in operator mode, where commands connect to the nodes directly.
    pub(crate) entrance: Option<Entrance>,
}

impl Clusters {
    pub(crate) async fn start(
        setup: &Setup,
        settings: &DrillSettings,
        servers: Servers,
        artifacts: &Artifacts,
        may_have_apps: bool,
    ) -> Result<Self, String> {
        if setup.is_on_kubernetes() {
            return Err(String::from(NEEDS_KUBERNETES));
        }
        let first = builder(setup, &setup.cluster, &setup.streams, settings, &servers)?;
        let first = start(first, artifacts).await?;
        let recovery = match &setup.recovery_cluster {
            Some(spec) => {
                let mut builder = builder(setup, spec, &[], settings, &servers)?;
                if setup.has_leaf_nodes() {
                    builder = builder.leaf_of(&first);
                }
                if may_have_apps {
                    builder = builder.logins_of(&first);
                }
                Some(start(builder, artifacts).await?)
            }
            None => None,
        };
        Ok(Self {
            first,
            recovery,
            has_failed_over: AtomicBool::new(false),
            servers,
            release: None,
            entrance: (!setup.cluster.has_operator)
                .then(|| Entrance::new(&setup.access))
                .transpose()?,
        })
    }

    #[cfg(feature = "kubernetes")]
    pub(crate) fn of_release(cluster: Cluster, release: Rc<Release>) -> Self {
        Self {
            first: cluster,
            recovery: None,
            has_failed_over: AtomicBool::new(false),
            servers: Servers::none(),
            release: Some(release),
            entrance: None,
        }
    }

    pub(crate) fn release(&self) -> Option<&Release> {
        self.release.as_deref()
    }

    /// Whether a stream can be read after its servers have stopped.
    pub(crate) fn is_on_readable_disks(&self, stream: &StreamSpec) -> bool {
        !stream.in_memory && self.release().is_none_or(Release::has_readable_volumes)
    }

    /// Copies or moves the replica of a stream from a stopped node. Returns `false` if its disk has none.
    pub(crate) async fn take_replica(
        &self,
        cluster: &Cluster,
        node: &str,
        stream: &str,
        to: &Path,
    ) -> Result<bool, String> {
        let account = cluster.stream_credentials(stream).account.clone();
        if let Some((release, ordinal)) = self.release().zip(cluster.index_of(node)) {
            let directory = Path::new(&account).join("streams").join(stream);
            return release.copy_store(ordinal, &directory, to).await;
        }
        let area = StoreArea::Stream {
            account,
            stream: stream.to_owned(),
        };
        (cluster.node(node).take_store(&area, to).await).map_err(|error| error.to_string())
    }

    pub(crate) fn first(&self) -> &Cluster {
        &self.first
    }

    pub(crate) fn recovery(&self) -> Option<&Cluster> {
        self.recovery.as_ref()
    }

    /// The cluster that clients and steps use.
    pub(crate) fn current(&self) -> &Cluster {
        match &self.recovery {
            Some(recovery) if self.has_failed_over() => recovery,
            Some(_) | None => &self.first,
        }
    }

    pub(crate) fn has_failed_over(&self) -> bool {
        self.has_failed_over.load(Ordering::Acquire)
    }

    pub(crate) fn fail_over(&self) {
        self.has_failed_over.store(true, Ordering::Release);
    }

    pub(crate) fn servers(&self) -> &Servers {
        &self.servers
    }

    /// The cluster with the standby of a stream, before clients and steps use it.
    pub(crate) fn standby_of(&self, stream: &StreamSpec) -> Option<&Cluster> {
        let recovery = self.recovery().filter(|_| stream.has_standby);
        recovery.filter(|_| !self.has_failed_over())
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Cluster> {
        std::iter::once(&self.first).chain(&self.recovery)
    }

    /// Stops all servers. Only the current cluster has to stop gracefully, because its stores are read.
    pub(crate) async fn stop_all(&self) -> Result<(), String> {
        if let Some(release) = self.release() {
            return release.stop().await;
        }
        let mut outcome = Ok(());
        for cluster in self.all() {
            let stopped = cluster.stop_all().await;
            if std::ptr::eq(cluster, self.current()) {
                outcome = stopped.map_err(|error| error.to_string());
            }
        }
        outcome
    }

    pub(crate) async fn copy_artifacts(&self, directory: &Path) -> Result<(), HarnessError> {
        let mut outcome = Ok(());
        // A release has saved its logs all the time.
        for cluster in self.all().filter(|_| self.release.is_none()) {
            outcome = outcome.and(cluster.copy_artifacts(directory).await);
        }
        outcome
    }
}

/// Returns a stream of the first cluster as the upstream of one in the recovery cluster.
pub(crate) fn upstream_in_first_cluster(stream: &str) -> Value {
    json!({ "name": stream, "external": { "api": format!("$JS.{FIRST_DOMAIN}.API") } })
}

/// The server tag of the nodes that hold a stream at the start.
pub(crate) fn placement_tag(stream: &str) -> String {
    format!("stream-{stream}")
}

fn builder(
    setup: &Setup,
    spec: &ClusterSpec,
    streams: &[StreamSpec],
    settings: &DrillSettings,
    servers: &Servers,
) -> Result<ClusterBuilder, String> {
    let server = match &spec.server {
        Some(version) => servers.get(version)?,
        None => &settings.server,
    };
    let mut builder = configured(setup, spec)
        .map_err(|error| error.to_string())?
        .extra_users(setup.access.stand_ins().cloned().collect())
        .node_prefix(spec.node_prefix)
        .runtime(settings.runtime)
        .require(spec.requires.iter().copied());
    builder = if server.source == ServerSource::Image {
        builder.server_binary(server.clone())
    } else {
        // Located again, because the file may have been replaced since the last drill.
        builder.server(request_for(server.path.clone(), &server.version))
    };
    for (number, version) in &spec.node_servers {
        builder = builder.node_server(*number, servers.get(version)?.clone());
    }
    for tags in node_tags(spec, streams) {
        builder = builder.tags(&tags);
    }
    if let Some(bytes) = spec.disk_bytes {
        builder = builder.disk_size(bytes);
    }
    Ok(builder)
}

/// The tags of each node: those of the scenario, and one for each stream that it holds at the start.
fn node_tags(spec: &ClusterSpec, streams: &[StreamSpec]) -> Vec<Vec<String>> {
    let mut all = spec.tags.clone();
    if streams.iter().any(|stream| !stream.nodes.is_empty()) {
        all.resize(spec.nodes, Vec::new());
    }
    for (tags, node) in all.iter_mut().zip(spec.node_names()) {
        let held = streams.iter().filter(|stream| stream.nodes.contains(&node));
        tags.extend(held.map(|stream| placement_tag(&stream.name)));
    }
    all
}

async fn start(builder: ClusterBuilder, artifacts: &Artifacts) -> Result<Cluster, String> {
    match builder.start().await {
        Ok(cluster) => Ok(cluster),
        Err(HarnessError::StartFailed {
            artifacts: kept,
            source,
        }) => {
            artifacts.adopt(&kept);
            Err(format!("the cluster did not start: {source}"))
        }
        Err(error) => Err(format!("the cluster did not start: {error}")),
    }
}
