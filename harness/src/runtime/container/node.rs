//! The container and the volume of one node.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use testcontainers::bollard::Docker;
use testcontainers::bollard::errors::Error as BollardError;
use testcontainers::bollard::models::{
    ContainerInspectResponse, ContainerStateStatusEnum, ContainerUpdateBody,
};
use testcontainers::bollard::query_parameters::{
    InspectContainerOptions, KillContainerOptionsBuilder, LogsOptionsBuilder,
};
use testcontainers::{ContainerAsync, GenericImage};
use tokio::sync::Mutex;

use super::context::ClusterContext;
use super::engine::{failed, is_not_found};
use super::volume::{self, Volume};
use crate::error::{Error, Result, io_error};
use crate::runtime::host::{NodeKey, Signal};
use crate::runtime::store_area::StoreArea;
use crate::temp_dir::write_private;
use crate::wait::{Probe, until};

/// The store directory in a container. It is on the volume.
pub(super) const STORE: &str = "/data/store";
/// The value for no memory limit: more memory than any machine has.
const NO_LIMIT: i64 = 1 << 50;
/// How long a killed server may take to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// A node that runs in a container.
#[derive(Debug)]
pub(super) struct NodeContainer {
    pub(super) context: Arc<ClusterContext>,
    pub(super) key: NodeKey,
    /// The name of the container.
    pub(super) name: String,
    pub(super) state: Mutex<ContainerState>,
    /// Held while the server starts.
    pub(super) launching: Mutex<()>,
    /// The number of starts so far. It prevents a cancelled start from killing the server of a later one.
    launches: AtomicU64,
}

/// The changing part of a [`NodeContainer`].
#[derive(Debug, Default)]
pub(super) struct ContainerState {
    pub(super) container: Option<ContainerAsync<GenericImage>>,
    pub(super) volume: Option<Volume>,
    /// The number of volumes created so far.
    volumes: u32,
    pub(super) config: String,
    /// The logs of earlier containers of this node.
    earlier_log: Vec<u8>,
    pub(super) read_only: bool,
    /// Whether the settings of the container have changed. The next start then creates a new container.
    pub(super) outdated: bool,
    /// The memory limit in bytes.
    pub(super) memory: Option<i64>,
}

impl NodeContainer {
    pub(super) fn new(context: Arc<ClusterContext>, key: NodeKey) -> Self {
        let name = context.container_name(key);
        Self {
            context,
            key,
            name,
            state: Mutex::default(),
            launching: Mutex::default(),
            launches: AtomicU64::new(0),
        }
    }

    /// Returns the number for a new start.
    pub(super) fn next_launch(&self) -> u64 {
        self.launches.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Whether this is still the latest start.
    pub(super) fn is_latest(&self, launch: u64) -> bool {
        self.launches.load(Ordering::SeqCst) == launch
    }

    pub(super) fn docker(&self) -> &Docker {
        self.context.engine.docker()
    }

    /// Returns a function that adds the failed operation, and the name of this container, to an error.
    pub(super) fn failed<E: ToString>(&self, what: &str) -> impl FnOnce(E) -> Error {
        failed(format!("{what} {}", self.name))
    }

    /// Reads the container's state. Waits while Podman reports a brief state that bollard can't parse, such as `stopped`.
    pub(super) async fn inspect(&self) -> Result<ContainerInspectResponse, BollardError> {
        let request = || {
            self.docker()
                .inspect_container(&self.name, None::<InspectContainerOptions>)
        };
        let parsed = until(KILL_TIMEOUT, || async {
            match request().await {
                Err(BollardError::JsonDataError { message, .. }) => Probe::Pending(message),
                response => Probe::Ready(response),
            }
        });
        match parsed.await {
            Ok(response) => response,
            Err(_) => request().await,
        }
    }

    /// Returns the exit status of the server, or `None` while it runs.
    pub(super) async fn exit_status(&self) -> Result<Option<String>> {
        use ContainerStateStatusEnum as Status;
        let container = match self.inspect().await {
            Err(error) if is_not_found(&error) => return Ok(Some(String::from("never started"))),
            container => container.map_err(self.failed("inspecting"))?,
        };
        let state = container.state.unwrap_or_default();
        Ok(match state.status {
            Some(Status::EXITED | Status::STOPPED | Status::DEAD) => {
                let code = state.exit_code.unwrap_or_default();
                let reason = match (state.oom_killed, state.error.as_deref()) {
                    (Some(true), _) => ", out of memory",
                    (_, Some("") | None) => "",
                    (_, Some(_)) => ", see the log of the container engine",
                };
                Some(format!("exit code {code}{reason}"))
            }
            Some(Status::CREATED) => Some(String::from("never started")),
            Some(Status::RUNNING | Status::PAUSED | Status::RESTARTING) => None,
            Some(Status::REMOVING | Status::STOPPING | Status::EMPTY) | None => None,
        })
    }

    pub(super) async fn signal(&self, signal: Signal) -> Result<()> {
        let name = match signal {
            Signal::Kill => "SIGKILL",
            Signal::Terminate => "SIGTERM",
            Signal::LameDuck => "SIGUSR2",
            Signal::Pause | Signal::Resume => {
                let state = self.state.lock().await;
                let Some(container) = &state.container else {
                    return Ok(());
                };
                let changed = if signal == Signal::Pause {
                    container.pause().await
                } else {
                    container.unpause().await
                };
                return changed.map_err(self.failed("pausing or resuming"));
            }
        };
        self.send_signal(name).await
    }

    /// Sends a signal to the server, unless it has exited.
    pub(super) async fn send_signal(&self, signal: &str) -> Result<()> {
        let options = KillContainerOptionsBuilder::new().signal(signal).build();
        let sent = self
            .docker()
            .kill_container(&self.name, Some(options))
            .await;
        match sent {
            Err(_) if self.exit_status().await?.is_some() => Ok(()),
            sent => sent.map_err(self.failed("signalling")),
        }
    }

    /// Deletes a part of the store of a stopped node.
    pub(super) async fn wipe(&self, area: &StoreArea) -> Result<()> {
        let mut state = self.state.lock().await;
        if *area == StoreArea::All {
            return self.replace_volume(&mut state, None).await;
        }
        let Some(store) = self.download(&state, STORE).await? else {
            return Ok(());
        };
        let volume = self.create_volume(&mut state).await?;
        volume
            .copy_store_without(&self.context, store, &area.path())
            .await?;
        self.replace_volume(&mut state, Some(volume)).await
    }

    /// Replaces a part of the store of a stopped node with the content of a local directory.
    pub(super) async fn replace_store(&self, area: &StoreArea, from: &Path) -> Result<()> {
        let mut state = self.state.lock().await;
        let store = match area {
            StoreArea::All => None,
            StoreArea::Stream { .. }
            | StoreArea::MetaGroup
            | StoreArea::MetaGroupOf(_)
            | StoreArea::RaftGroupsOf(_)
            | StoreArea::Resolver => self.download(&state, STORE).await?,
        };
        let volume = self.create_volume(&mut state).await?;
        if let Some(store) = store {
            volume
                .copy_store_without(&self.context, store, &area.path())
                .await?;
        }
        volume
            .add_directory(&self.context, from, &area.path())
            .await?;
        self.replace_volume(&mut state, Some(volume)).await
    }

    /// Replaces or removes the volume of a stopped node. The next start creates a new container for it.
    async fn replace_volume(
        &self,
        state: &mut ContainerState,
        volume: Option<Volume>,
    ) -> Result<()> {
        if let Some(disk) = volume.as_ref().and_then(Volume::block_disk) {
            disk.sync().await?;
        }
        self.discard_container(state).await?;
        // Remove the old volume last, so that an earlier failure loses no data.
        match std::mem::replace(&mut state.volume, volume) {
            Some(old) => old.remove(&self.context).await,
            None => Ok(()),
        }
    }

    /// Creates a volume with a new name.
    pub(super) async fn create_volume(&self, state: &mut ContainerState) -> Result<Volume> {
        state.volumes += 1;
        let name = format!("{}-{}", self.name, state.volumes);
        Volume::create(&self.context, &name).await
    }

    /// Downloads a directory of the volume as an archive. Returns `None` if it does not exist.
    async fn download(&self, state: &ContainerState, path: &str) -> Result<Option<fs::File>> {
        match (&state.container, &state.volume) {
            (Some(_), _) => volume::download(self.docker(), &self.name, path).await,
            (None, Some(volume)) => volume.download(&self.context, path).await,
            (None, None) => Ok(None),
        }
    }

    /// Removes the container, but keeps its log and the volume.
    pub(super) async fn discard_container(&self, state: &mut ContainerState) -> Result<()> {
        state.outdated = false;
        if let Some(container) = state.container.take() {
            let log = self.current_log().await?;
            state.earlier_log.extend(log);
            container.rm().await.map_err(self.failed("removing"))?;
        }
        Ok(())
    }

    pub(super) async fn limit_memory(&self, bytes: Option<u64>) -> Result<()> {
        let mut state = self.state.lock().await;
        let limit = bytes.map(|bytes| i64::try_from(bytes).unwrap_or(NO_LIMIT));
        if state.container.is_some() {
            let body = ContainerUpdateBody {
                memory: Some(limit.unwrap_or(NO_LIMIT)),
                // Without this, the server would use swap space before it is killed.
                memory_swap: Some(limit.unwrap_or(-1)),
                ..ContainerUpdateBody::default()
            };
            let updated = self.docker().update_container(&self.name, body).await;
            updated.map_err(self.failed("limiting the memory of"))?;
        }
        state.memory = limit;
        Ok(())
    }

    /// Copies a part of the store to a local directory. Returns `false` if the part does not exist.
    pub(super) async fn copy_store(&self, area: &StoreArea, to: &Path) -> Result<bool> {
        let state = self.state.lock().await;
        let path = match area {
            StoreArea::All => STORE.to_owned(),
            StoreArea::Stream { .. }
            | StoreArea::MetaGroup
            | StoreArea::MetaGroupOf(_)
            | StoreArea::RaftGroupsOf(_)
            | StoreArea::Resolver => {
                format!("{STORE}/{}", area.path().display())
            }
        };
        let Some(archive) = self.download(&state, &path).await? else {
            return Ok(false);
        };
        volume::unpack(archive, to).await?;
        Ok(true)
    }

    pub(super) async fn copy_artifacts(&self, to: &Path) -> Result<()> {
        let log = self.log().await?;
        let config = self.state.lock().await.config.clone();
        let written = fs::create_dir_all(to)
            .and_then(|()| write_private(&to.join("server.conf"), &config))
            .and_then(|()| fs::write(to.join("server.log"), log));
        written.map_err(io_error(format!("writing to {}", to.display())))
    }

    /// Returns the log of the node, including that of earlier containers.
    pub(super) async fn log(&self) -> Result<Vec<u8>> {
        let mut log = self.state.lock().await.earlier_log.clone();
        log.extend(self.current_log().await?);
        Ok(log)
    }

    /// Returns the log of the current container.
    async fn current_log(&self) -> Result<Vec<u8>> {
        let options = LogsOptionsBuilder::new().stdout(true).stderr(true).build();
        let lines = self.docker().logs(&self.name, Some(options));
        let lines: Result<Vec<_>, _> = lines.try_collect().await;
        match lines {
            Err(error) if is_not_found(&error) => Ok(Vec::new()),
            lines => {
                let lines = lines.map_err(self.failed("reading the log of"))?;
                Ok(lines
                    .into_iter()
                    .flat_map(|line| line.into_bytes())
                    .collect())
            }
        }
    }

    /// Kills the server, and saves its configuration, log and store in a local directory. Errors are ignored: this
    /// saves as much as possible.
    pub(super) async fn save(&self, to: &Path) {
        let _killed = self.send_signal("SIGKILL").await;
        let _saved = self.copy_artifacts(to).await;
        let _saved = self.copy_store(&StoreArea::All, &to.join("store")).await;
    }

    /// Waits for a cancelled start, and kills its server. If the node was started again, does nothing: the later
    /// start kills the server.
    pub(super) async fn cancel_launch(&self, launch: u64) -> Result<()> {
        let _launching = self.launching.lock().await;
        if self.is_latest(launch) {
            self.send_signal("SIGKILL").await?;
        }
        Ok(())
    }

    /// Kills the server if it runs, and waits for its exit.
    pub(super) async fn kill_and_wait(&self) -> Result<()> {
        if self.exit_status().await?.is_some() {
            return Ok(());
        }
        self.send_signal("SIGKILL").await?;
        until(KILL_TIMEOUT, || async {
            match self.exit_status().await {
                Ok(Some(_)) => Probe::Ready(()),
                Ok(None) => Probe::Pending(String::from("the server is still running")),
                Err(error) => Probe::Pending(error.to_string()),
            }
        })
        .await
        .map_err(self.failed("killing"))
    }

    /// Removes the container, ignoring errors: the caller also removes all resources by their label.
    pub(super) async fn remove(&self) {
        if let Some(container) = self.state.lock().await.container.take() {
            let _removed = container.rm().await;
        }
    }
}
