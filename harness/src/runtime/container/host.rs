//! The implementation of [`Host`] for containers.

use std::collections::BTreeMap;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;

use super::context::ClusterContext;
use super::engine::{Engine, engine_runtime};
use super::image::image_of;
use super::launch::{CLUSTER_PORT, render_config};
use super::network::Network;
use super::node::NodeContainer;
use super::ownership::{Owner, cluster_label, remove_abandoned, remove_all};
use super::watchdog::{Registration, register};
use crate::binary::ServerBinary;
use crate::capability::Capability;
use crate::config::{ClusterSettings, NodeSettings};
use crate::error::Result;
use crate::runtime::block_disk::{self, BlockDisk, DiskSettings, ServerProcess};
use crate::runtime::host::{Addresses, Host, NodeKey, Routing, Signal};
use crate::runtime::store_area::StoreArea;

/// Runs nodes as containers.
#[derive(Debug)]
pub(crate) struct ContainerHost {
    context: Arc<ClusterContext>,
    cleanup: Cleanup,
    nodes: Mutex<BTreeMap<NodeKey, Arc<NodeContainer>>>,
    /// The directory in which to save artifacts when this value is dropped.
    artifacts: Mutex<Option<PathBuf>>,
}

impl ContainerHost {
    /// Connects to the engine, finds or builds the image, and creates the network.
    pub(crate) async fn start(
        server: &ServerBinary,
        cluster: &str,
        directory: &Path,
        disks: DiskSettings,
    ) -> Result<Self> {
        let engine = Engine::connect().await?;
        let owner = Owner::current();
        let labels = [owner.label(), cluster_label(cluster)];
        // Create this guard before any resource, so that a cancelled start leaves nothing behind.
        let cleanup = Cleanup {
            engine: engine.clone(),
            labels: labels.clone(),
            registration: Some(register(&owner)?),
        };
        let docker = engine.docker().clone();
        let removing = async move {
            remove_abandoned(&docker).await;
            Ok(())
        };
        engine.run(removing).await?;
        let image = image_of(&engine, server).await?;
        let prefix = format!("lifeboat-{cluster}");
        let network = Network::create(&engine, &prefix, &labels).await?;
        Ok(Self {
            context: Arc::new(ClusterContext {
                engine,
                image,
                prefix,
                labels,
                network,
                directory: directory.to_owned(),
                disks,
            }),
            cleanup,
            nodes: Mutex::default(),
            artifacts: Mutex::default(),
        })
    }

    fn node(&self, key: NodeKey) -> Arc<NodeContainer> {
        let mut nodes = self.nodes.lock();
        let create = || Arc::new(NodeContainer::new(Arc::clone(&self.context), key));
        Arc::clone(nodes.entry(key).or_insert_with(create))
    }

    /// Runs a task on the runtime for the engine.
    async fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        self.context.engine.run(task).await
    }
}

/// Checks whether a fault can be injected into containers. The error is the reason why not.
pub(in crate::runtime) fn check_capability(
    capability: Capability,
) -> std::result::Result<(), String> {
    match capability {
        Capability::Network
        | Capability::FullDisk
        | Capability::ReadOnlyStore
        | Capability::MemoryLimit => Ok(()),
        Capability::DiskFailure | Capability::SlowDisk => block_disk::check_permission(capability),
        Capability::MixedVersions => Err(String::from(
            "all containers of a cluster use the same image; use the runtime `process`",
        )),
    }
}

#[async_trait]
impl Host for ContainerHost {
    fn routing(&self) -> Routing {
        match self.context.network.gateway() {
            Some(gateway) => Routing::Proxied(gateway),
            None => Routing::Direct,
        }
    }

    fn peer_address(&self, key: NodeKey) -> String {
        format!("{}:{CLUSTER_PORT}", self.context.container_name(key))
    }

    fn check_capability(&self, capability: Capability) -> std::result::Result<(), String> {
        if capability == Capability::Network && self.context.network.gateway().is_none() {
            return Err(String::from(
                "the container engine runs on another machine, so that servers do not connect through the proxies \
                 of this process",
            ));
        }
        if capability.needs_block_disks() && self.context.network.gateway().is_none() {
            return Err(String::from(
                "the container engine runs on another machine, and can't mount the devices of this one",
            ));
        }
        self.context.disks.allow(capability)?;
        check_capability(capability)
    }

    async fn launch(
        &self,
        key: NodeKey,
        cluster: &ClusterSettings,
        node: &NodeSettings,
    ) -> Result<Addresses> {
        let config = render_config(cluster, node);
        let (container, name) = (self.node(key), node.name.clone());
        let launch = container.next_launch();
        let mut guard = LaunchGuard {
            engine: self.context.engine.clone(),
            node: Some(Arc::clone(&container)),
            launch,
        };
        let launched = self
            .run(async move { container.launch(config, &name, launch).await })
            .await;
        guard.node = None;
        launched
    }

    async fn reload(
        &self,
        key: NodeKey,
        cluster: &ClusterSettings,
        node: &NodeSettings,
    ) -> Result<()> {
        let (container, config) = (self.node(key), render_config(cluster, node));
        self.run(async move { container.reload(config).await })
            .await
    }

    async fn signal(&self, key: NodeKey, signal: Signal) -> Result<()> {
        let node = self.node(key);
        self.run(async move { node.signal(signal).await }).await
    }

    async fn server_process(&self, key: NodeKey) -> Result<ServerProcess> {
        let node = self.node(key);
        self.run(async move { node.server_process().await }).await
    }

    async fn block_disk(&self, key: NodeKey) -> Option<Arc<BlockDisk>> {
        self.node(key).block_disk().await
    }

    async fn remount_failed_disk(&self, key: NodeKey) -> Result<()> {
        let node = self.node(key);
        self.run(async move { node.remount_failed_disk().await })
            .await
    }

    async fn exit_status(&self, key: NodeKey) -> Result<Option<String>> {
        let node = self.node(key);
        self.run(async move { node.exit_status().await }).await
    }

    async fn wipe(&self, key: NodeKey, area: &StoreArea) -> Result<()> {
        let (node, area) = (self.node(key), area.clone());
        self.run(async move { node.wipe(&area).await }).await
    }

    async fn fill_disk(&self, key: NodeKey) -> Result<()> {
        let node = self.node(key);
        self.run(async move { node.fill_disk().await }).await
    }

    async fn free_disk(&self, key: NodeKey) -> Result<()> {
        let node = self.node(key);
        self.run(async move { node.free_disk().await }).await
    }

    async fn set_read_only(&self, key: NodeKey, read_only: bool) -> Result<()> {
        let node = self.node(key);
        self.run(async move { node.set_read_only(read_only).await })
            .await
    }

    async fn limit_memory(&self, key: NodeKey, bytes: Option<u64>) -> Result<()> {
        let node = self.node(key);
        self.run(async move { node.limit_memory(bytes).await })
            .await
    }

    async fn copy_store(&self, key: NodeKey, area: &StoreArea, to: &Path) -> Result<bool> {
        let (node, area, to) = (self.node(key), area.clone(), to.to_owned());
        self.run(async move { node.copy_store(&area, &to).await })
            .await
    }

    async fn replace_store(&self, key: NodeKey, area: &StoreArea, from: &Path) -> Result<()> {
        let (node, area, from) = (self.node(key), area.clone(), from.to_owned());
        self.run(async move { node.replace_store(&area, &from).await })
            .await
    }

    async fn copy_artifacts(&self, key: NodeKey, to: &Path) -> Result<()> {
        let (node, to) = (self.node(key), to.to_owned());
        self.run(async move { node.copy_artifacts(&to).await })
            .await
    }

    async fn log(&self, key: NodeKey) -> Result<Vec<u8>> {
        let node = self.node(key);
        self.run(async move { node.log().await }).await
    }

    fn keep_artifacts(&self, directory: &Path) {
        let mut artifacts = self.artifacts.lock();
        *artifacts = Some(directory.to_owned());
    }
}

impl Drop for ContainerHost {
    fn drop(&mut self) {
        let nodes = std::mem::take(&mut *self.nodes.lock());
        let artifacts = self.artifacts.get_mut().take();
        self.cleanup.run(async move {
            for (key, node) in nodes {
                let _ended = node.block_disk().await.map(|disk| disk.speed_up());
                if let Some(artifacts) = &artifacts {
                    node.save(&artifacts.join(key.to_string())).await;
                }
                node.remove().await;
            }
        });
    }
}

/// Kills the server of a start whose caller dropped the future. The start continues on the runtime for the engine,
/// and would leave a running server for a node in the state `Stopped`.
struct LaunchGuard {
    engine: Engine,
    /// `None` when the start has finished.
    node: Option<Arc<NodeContainer>>,
    /// The number of the start.
    launch: u64,
}

impl Drop for LaunchGuard {
    fn drop(&mut self) {
        let (Some(node), Ok(runtime)) = (self.node.take(), engine_runtime()) else {
            return;
        };
        let (engine, launch) = (self.engine.clone(), self.launch);
        let cancelling = async move { node.cancel_launch(launch).await };
        runtime.spawn(async move { engine.run(cancelling).await });
    }
}

/// Removes all resources of a cluster when it is dropped.
#[derive(Debug)]
struct Cleanup {
    engine: Engine,
    labels: [(String, String); 2],
    /// `None` after the cleanup.
    registration: Option<Registration>,
}

impl Cleanup {
    /// Runs `before`, then removes all resources. Blocks until this is done.
    fn run(&mut self, before: impl Future<Output = ()> + Send + 'static) {
        let Some(registration) = self.registration.take() else {
            return;
        };
        let docker = self.engine.docker().clone();
        let [_, cluster] = self.labels.clone();
        self.engine.finish(async move {
            before.await;
            // If this fails, the registration stays active, and the watchdog or the next cluster removes the rest.
            if remove_all(&docker, cluster).await.is_ok() {
                registration.remove();
            }
        });
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        self.run(async {});
    }
}
