//! The connection to the container engine.

use std::future::Future;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use testcontainers::bollard::Docker;
use testcontainers::bollard::errors::Error as BollardError;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::RwLock;

use super::client::docker_client;
use crate::error::{Error, Result};

/// How long the engine may take to respond to the first request.
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// The container engine that [`Runtime::Container`](crate::Runtime::Container) uses.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ContainerEngine {
    /// The version that the engine reports.
    pub version: String,
}

impl ContainerEngine {
    /// Connects to the engine at `DOCKER_HOST`, or else at the usual sockets, and reads its version.
    ///
    /// # Errors
    /// [`Error::Engine`] with the tried addresses if no engine responds.
    pub async fn find() -> Result<Self> {
        let engine = Engine::connect().await?;
        let docker = engine.docker().clone();
        let reading = async move {
            let version = docker.version().await;
            let version = version.map_err(failed("reading the version of the container engine"))?;
            Ok(Self {
                version: version.version.unwrap_or_default(),
            })
        };
        engine.run(reading).await
    }
}

/// A connection to the container engine, for one cluster.
#[derive(Debug, Clone)]
pub(super) struct Engine {
    docker: Docker,
    /// Whether [`Engine::run`] accepts tasks. Every task holds a read lock. [`Engine::finish`] sets it to `false`
    /// before it removes the resources of the cluster, so that no task creates new ones.
    open: Arc<RwLock<bool>>,
}

impl Engine {
    /// Connects to the engine at `DOCKER_HOST`, or else at the usual sockets.
    pub(super) async fn connect() -> Result<Self> {
        let connecting = lifeboat_wait::spawn_on(engine_runtime()?, async {
            let docker = docker_client()
                .await
                .map_err(|error| unreachable(&*error))?;
            let ping = tokio::time::timeout(PING_TIMEOUT, docker.ping());
            match ping.await {
                Ok(Ok(_)) => Ok(docker),
                Ok(Err(error)) => Err(unreachable(&error)),
                Err(_) => Err(unreachable(&io::Error::from(io::ErrorKind::TimedOut))),
            }
        });
        let docker = connecting.await.map_err(|error| unreachable(&error))??;
        Ok(Self {
            docker,
            open: Arc::new(RwLock::new(true)),
        })
    }

    pub(super) fn docker(&self) -> &Docker {
        &self.docker
    }

    /// Runs a task on the runtime for the engine.
    ///
    /// The task runs to its end even if the caller drops this future, so that it does not leave unknown resources
    /// behind.
    pub(super) async fn run<T, F>(&self, task: F) -> Result<T>
    where
        F: Future<Output = Result<T>> + Send + 'static,
        T: Send + 'static,
    {
        let open = Arc::clone(&self.open);
        let running = lifeboat_wait::spawn_on(engine_runtime()?, async move {
            let open = open.read_owned().await;
            if *open {
                task.await
            } else {
                Err(failed("using the container engine")(
                    "the cluster is being removed",
                ))
            }
        });
        running
            .await
            .map_err(failed("using the container engine"))?
    }

    /// Rejects further tasks, waits for the running ones, and then runs a last one.
    ///
    /// This blocks the calling thread, so that it can be used in `drop`.
    pub(super) fn finish<F>(&self, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let Ok(runtime) = engine_runtime() else {
            return;
        };
        let open = Arc::clone(&self.open);
        let (done, finished) = std::sync::mpsc::sync_channel(1);
        runtime.spawn(async move {
            *open.write().await = false;
            task.await;
            // If the process is exiting, the receiver may be gone.
            let _sent = done.send(());
        });
        let _finished = finished.recv();
    }
}

/// Returns the async runtime for all requests to the engine. It lives as long as the process.
///
/// testcontainers has one connection pool for the process. A pooled connection only works while the runtime lives
/// in which it was opened, so the runtimes of single tests are not suitable.
pub(super) fn engine_runtime() -> Result<&'static Handle> {
    static RUNTIME: OnceLock<io::Result<Runtime>> = OnceLock::new();
    let runtime = RUNTIME.get_or_init(|| {
        Builder::new_multi_thread()
            .worker_threads(2)
            .thread_name("lifeboat-engine")
            .enable_all()
            .build()
    });
    match runtime {
        Ok(runtime) => Ok(runtime.handle()),
        Err(error) => Err(failed("starting the threads for the container engine")(
            error,
        )),
    }
}

/// Returns a function that adds the failed operation to an error of the engine.
pub(super) fn failed<E: ToString>(what: impl Into<String>) -> impl FnOnce(E) -> Error {
    let what = what.into();
    move |error| Error::Engine {
        what,
        reason: error.to_string(),
    }
}

/// Whether the engine responded that the resource does not exist.
pub(super) fn is_not_found(error: &BollardError) -> bool {
    status_of(error) == Some(404)
}

/// Returns the HTTP status of an error response.
pub(super) fn status_of(error: &BollardError) -> Option<u16> {
    if let BollardError::DockerResponseServerError { status_code, .. } = error {
        Some(*status_code)
    } else {
        None
    }
}

/// Returns the error for an engine that does not respond. It lists the tried addresses.
fn unreachable(error: &dyn std::error::Error) -> Error {
    // Only the innermost error describes the problem. The outer ones describe the client.
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    let reason = format!("{cause}. Start one, or set DOCKER_HOST to its address");
    let tried = match std::env::var("DOCKER_HOST") {
        Ok(host) => format!("DOCKER_HOST={host}"),
        Err(_) => format!("DOCKER_HOST is not set, {}", sockets().join(", ")),
    };
    Error::Engine {
        what: format!("no container engine answers (tried: {tried})"),
        reason,
    }
}

/// Returns the sockets that are tried without `DOCKER_HOST`, in this order.
fn sockets() -> Vec<String> {
    let below = |variable: &str, path: &str| {
        std::env::var_os(variable).map(|base| PathBuf::from(base).join(path))
    };
    let sockets = [
        Some(PathBuf::from("/var/run/docker.sock")),
        below("XDG_RUNTIME_DIR", ".docker/run/docker.sock"),
        below("HOME", ".docker/run/docker.sock"),
        below("HOME", ".docker/desktop/docker.sock"),
    ];
    let sockets = sockets.into_iter().flatten();
    sockets.map(|path| path.display().to_string()).collect()
}
