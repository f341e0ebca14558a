//! Checks the server configurations of a scenario before anything starts.

use lifeboat_harness::{ConfigError, Error as HarnessError, ServerBinary, ServerConfig};

use super::server_config::ConfiguredSetup;
use super::servers::find_named;
use lifeboat_spec::internal::Setup;

#[derive(Debug, thiserror::Error)]
pub enum ConfigCheckError {
    #[error(transparent)]
    Harness(#[from] HarnessError),
    #[error("{0}")]
    NoServer(String),
    /// The file does not fit the scenario.
    #[error("{0}")]
    Unfit(String),
}

/// Lets a server check a file, or explain why it could not be read.
pub async fn checked_config(
    read: Result<ServerConfig, ConfigError>,
    server: &ServerBinary,
) -> Result<ServerConfig, HarnessError> {
    match read {
        Ok(config) => config.check(server).await.map(|()| config),
        Err(error) => Err(error.with_message_of(server).await.into()),
    }
}

/// Checks the file of each cluster with its server. Returns which settings are used, and which are not.
pub async fn check_configs(
    setup: &Setup,
    server: &ServerBinary,
    offline: bool,
) -> Result<Vec<String>, ConfigCheckError> {
    for cluster in setup.clusters() {
        let Some(file) = &cluster.config else {
            continue;
        };
        let server = match &cluster.server {
            Some(version) => find_named(setup, version, offline).await,
            None => Ok(server.clone()),
        };
        let server = server.map_err(ConfigCheckError::NoServer)?;
        checked_config(file.read(&setup.directory), &server).await?;
    }
    let configured = ConfiguredSetup::of(setup).map_err(ConfigCheckError::Unfit)?;
    Ok(configured.notes)
}
