//! Chooses the server and the runtime from the options of the caller and the environment.

use lifeboat_harness::{Runtime, ServerBinary, ServerRequest, choose_version};
use semver::Version;

use super::error::{Error, Result};

/// The default of the command line.
pub(super) const ARTIFACTS: &str = "lifeboat-runs";

pub(super) struct Servers {
    pub(super) binary: ServerBinary,
    pub(super) runtime: Runtime,
    pub(super) offline: bool,
}

/// Finds the version of the caller, or else the server of the environment, or else `default`.
pub(super) async fn find(version: Option<&str>, default: Option<Version>) -> Result<Servers> {
    let mut request = ServerRequest::from_env().map_err(Error::new)?;
    if let Some(version) = version {
        request.version = Some(choose_version(version).map_err(Error::new)?);
        request.path = None;
    } else if request.path.is_none() {
        request.version = request.version.or(default);
    }
    let offline = request.offline;
    let located = tokio::task::spawn_blocking(move || request.locate()).await;
    Ok(Servers {
        binary: located.map_err(Error::new)?.map_err(Error::new)?,
        runtime: Runtime::from_env().map_err(Error::new)?,
        offline,
    })
}
