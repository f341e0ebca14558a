//! The errors of this crate.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use crate::capability::Capability;
use crate::node_state::NodeState;
use crate::server_config::ConfigError;
use crate::server_log::panic_message;
use crate::wait::TimedOut;

/// The result of most functions in this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of the harness, or of a server that it runs.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The cluster has no node with this name.
    #[error("unknown node `{name}`; this cluster has {known}")]
    UnknownNode {
        /// The unknown name.
        name: String,
        /// The names of all nodes, separated by commas.
        known: String,
    },

    /// The name is in use, or not valid as a server name.
    #[error("invalid node name `{name}`: {reason}")]
    BadNodeName {
        /// The rejected name.
        name: String,
        /// Why it was rejected.
        reason: String,
    },

    /// The operation is not possible in the current state of the node, such as wiping a running one.
    #[error("cannot {operation} node `{node}` while it is {state}")]
    IllegalTransition {
        /// The name of the node.
        node: String,
        /// The rejected operation.
        operation: &'static str,
        /// The current state of the node.
        state: NodeState,
    },

    /// The settings of the cluster are invalid, or do not allow the operation.
    #[error("invalid cluster: {0}")]
    BadCluster(String),

    /// A configuration file is unreadable or invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),

    /// There is no network between the given sets of nodes.
    #[error("invalid network path: {0}")]
    BadPartition(String),

    /// A fault is not available in this runtime or on this machine.
    #[error("{capability} are not supported here: {reason}")]
    Unsupported {
        /// The missing capability.
        capability: Capability,
        /// Why it is missing.
        reason: String,
    },

    /// The name of a runtime is unknown.
    #[error("unknown runtime `{0}`; expected `process` or `container`")]
    BadRuntime(String),

    /// The container engine is unreachable, or a request to it failed.
    #[error("{what}: {reason}")]
    Engine {
        /// The failed operation.
        what: String,
        /// The message of the engine, or of the connection to it.
        reason: String,
    },

    /// A condition did not hold before its deadline.
    #[error("timed out after {waited:.1?} waiting for {what}; last seen: {last_seen}")]
    Timeout {
        /// The expected condition.
        what: String,
        /// How long the wait lasted.
        waited: Duration,
        /// The last observed state.
        last_seen: String,
    },

    /// A server exited that should be running.
    #[error(
        "the server of node `{node}` exited unexpectedly ({status}); end of its log:\n{log_tail}"
    )]
    Exited {
        /// The name of the node.
        node: String,
        /// The exit status of the server.
        status: String,
        /// The last lines of its log.
        log_tail: String,
    },

    /// The server responded to a request with an error.
    #[error("{request} was rejected: {description} ({code}/{err_code})")]
    Rejected {
        /// The subject of the request.
        request: String,
        /// An HTTP-like status code, such as 400 or 503.
        code: u16,
        /// The error code of JetStream, such as 10044, or 0.
        err_code: u32,
        /// The error message of the server.
        description: String,
    },

    /// A request got no response, or an unreadable one.
    #[error("{request} got no valid response: {reason}")]
    NoResponse {
        /// The subject of the request.
        request: String,
        /// What happened instead.
        reason: String,
    },

    /// A monitoring endpoint of a node could not be read.
    #[error("cannot read {endpoint} of node `{node}`: {reason}")]
    Monitor {
        /// The name of the node.
        node: String,
        /// The endpoint, such as `/jsz`.
        endpoint: String,
        /// Why it could not be read.
        reason: String,
    },

    /// There is no usable server binary.
    #[error(transparent)]
    Binary(#[from] BinaryError),

    /// An operation on a file, process or socket failed.
    #[error("{what}: {source}")]
    Io {
        /// The failed operation, with the path.
        what: String,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },

    /// The cluster did not start. The configurations and logs of its servers were kept.
    #[error("{source}\n(configurations and logs were kept in {})", artifacts.display())]
    StartFailed {
        /// The directory with the configurations and logs.
        artifacts: PathBuf,
        /// Why the cluster did not start.
        #[source]
        source: Box<Error>,
    },
}

/// An error while finding or downloading a server binary.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BinaryError {
    /// The file or image is not a `nats-server`.
    #[error("{} is not a usable nats-server: {reason}", path.display())]
    Unusable {
        /// The file, or the name of the image.
        path: PathBuf,
        /// What happened instead of printing a version.
        reason: String,
    },

    /// The file is a `nats-server` of another version than the requested one.
    #[error("{} is nats-server {found}; expected {wanted}", path.display())]
    WrongVersion {
        /// The file.
        path: PathBuf,
        /// Its version.
        found: semver::Version,
        /// The requested version.
        wanted: semver::Version,
    },

    /// The version is neither in the cache nor on `PATH`, and was not downloaded.
    #[error(
        "nats-server {version} is neither in the cache nor on PATH, and was not downloaded: {reason}\n\
         To provide a binary, set LIFEBOAT_SERVER to its path, or copy it to {}",
        cached_at.display()
    )]
    Unavailable {
        /// The requested version.
        version: semver::Version,
        /// The path at which the cache looks for the binary.
        cached_at: PathBuf,
        /// Why each attempt to download it failed.
        reason: String,
    },

    /// The downloaded package is not what its own record says.
    #[error("the download of nats-server {version} is corrupt: {reason}")]
    DamagedDownload {
        /// The requested version.
        version: semver::Version,
        /// Which check failed.
        reason: String,
    },

    /// The text is not a version number.
    #[error("`{text}` is not a server version; expected a version such as 2.15.1")]
    BadVersion {
        /// The invalid text.
        text: String,
    },

    /// The text is neither a version number nor a series with a known version.
    #[error(
        "`{text}` is not a server version; expected a version such as 2.15.1, or a known series such as 2.15"
    )]
    UnknownVersion {
        /// The invalid text.
        text: String,
    },

    /// An operation on the cache directory failed.
    #[error("{what}: {source}")]
    Cache {
        /// The failed operation, with the path.
        what: String,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
}

impl Error {
    /// Converts a timeout of [`wait::until`](crate::wait::until). `what` completes the sentence "timed out
    /// waiting for …".
    pub fn timed_out(what: impl Into<String>, timed_out: TimedOut) -> Self {
        Self::Timeout {
            what: what.into(),
            waited: timed_out.waited,
            last_seen: timed_out.last_seen,
        }
    }

    /// Returns the panic message of a server that [exited](Error::Exited) because of a panic.
    pub fn panic(&self) -> Option<&str> {
        let Self::Exited { log_tail, .. } = self else {
            return None;
        };
        panic_message(log_tail)
    }
}

/// Returns a function that adds the failed operation to an `io::Error`.
pub(crate) fn io_error(what: impl Into<String>) -> impl FnOnce(io::Error) -> Error {
    let what = what.into();
    move |source| Error::Io { what, source }
}
