//! Where a drill or a restore test runs: the options of the caller, and else those of the environment.

use std::path::PathBuf;

use futures_util::future::BoxFuture;
use lifeboat_harness::{Runtime, ServerBinary, ServerRequest, choose_version};
use semver::Version;

use super::error::{ErrorKind, Result};

/// The default of the command line.
const ARTIFACTS: &str = "lifeboat-runs";

#[derive(Debug, Clone, Default)]
pub(super) struct Options {
    pub(super) version: Option<String>,
    pub(super) binary: Option<PathBuf>,
    pub(super) runtime: Option<Runtime>,
    pub(super) offline: Option<bool>,
    pub(super) artifacts: Option<PathBuf>,
}

/// Defines the setters of a type with the field `options`.
macro_rules! option_setters {
    () => {
        /// Runs this version of nats-server, such as `2.14.6` or `2.14` [default: `LIFEBOAT_SERVER_VERSION`].
        pub fn server_version(mut self, version: &str) -> Self {
            self.options.version = Some(version.to_owned());
            self
        }

        /// Runs this nats-server binary [default: `LIFEBOAT_SERVER`].
        pub fn server_binary(mut self, path: impl Into<std::path::PathBuf>) -> Self {
            self.options.binary = Some(path.into());
            self
        }

        /// Runs the nodes as processes, or with the feature `containers` as containers [default: `LIFEBOAT_RUNTIME`].
        pub fn runtime(mut self, runtime: lifeboat_harness::Runtime) -> Self {
            self.options.runtime = Some(runtime);
            self
        }

        /// Forbids or allows the download of a missing server [default: `LIFEBOAT_OFFLINE`].
        pub fn offline(mut self, is_offline: bool) -> Self {
            self.options.offline = Some(is_offline);
            self
        }

        /// Creates the directory of the run in this directory, instead of `lifeboat-runs`.
        pub fn artifacts(mut self, directory: impl Into<std::path::PathBuf>) -> Self {
            self.options.artifacts = Some(directory.into());
            self
        }
    };
}
pub(super) use option_setters;

pub(super) struct Server {
    pub(super) binary: ServerBinary,
    pub(super) offline: bool,
}

impl Options {
    pub(super) fn artifacts(&self) -> PathBuf {
        (self.artifacts.clone()).unwrap_or_else(|| PathBuf::from(ARTIFACTS))
    }

    pub(super) fn runtime(&self) -> Result<Runtime> {
        let runtime = self.runtime.map_or_else(Runtime::from_env, Ok);
        runtime.map_err(ErrorKind::Unsupported.wrap())
    }

    /// Finds the server of the caller, or else that of the environment, or else the version `default`.
    pub(super) fn server(&self, default: Option<Version>) -> BoxFuture<'_, Result<Server>> {
        Box::pin(async move {
            let mut request = ServerRequest::from_env().map_err(ErrorKind::Invalid.wrap())?;
            if self.version.is_some() || self.binary.is_some() {
                let version = self.version.as_deref().map(choose_version).transpose();
                request.version = version.map_err(ErrorKind::Invalid.wrap())?;
                request.path.clone_from(&self.binary);
            } else if request.path.is_none() {
                request.version = request.version.or(default);
            }
            let offline = self.offline.unwrap_or(request.offline);
            request.offline = offline;
            let located = lifeboat_wait::spawn_blocking(move || request.locate()).await;
            let located = located.map_err(ErrorKind::Other.wrap())?;
            let binary = located.map_err(ErrorKind::ServerNotFound.wrap())?;
            Ok(Server { binary, offline })
        })
    }
}
