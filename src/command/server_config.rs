//! Checks the server configurations of scenarios before anything starts.

use std::collections::BTreeMap;

use lifeboat_harness::ServerBinary;
use semver::Version;

use super::Failure;
use crate::environment::{ConfiguredSetup, checked_config, find_server};
use crate::exit::Exit;
use crate::scenario::Source;
use crate::spec::Setup;

pub(super) fn has_config(setup: &Setup) -> bool {
    setup.clusters().any(|cluster| cluster.config.is_some())
}

/// Reads the files, so that the digest of the drill includes them. [`check`] reports the errors.
pub(super) fn read(setup: &Setup) {
    for file in setup.clusters().filter_map(|one| one.config.as_ref()) {
        let _kept = file.read(&setup.directory);
    }
}

/// Checks the files with the server of each cluster. Returns which settings are used, and which are not.
pub(super) async fn check(
    setup: &Setup,
    server: &ServerBinary,
    offline: bool,
) -> Result<Vec<String>, Failure> {
    for cluster in setup.clusters() {
        let Some(file) = &cluster.config else {
            continue;
        };
        let server = match &cluster.server {
            Some(version) => find_server(version, offline).await,
            None => Ok(server.clone()),
        };
        let server = server.map_err(|reason| Failure::new(Exit::NotReady, reason))?;
        checked_config(file.read(&setup.directory), &server).await?;
    }
    let configured = ConfiguredSetup::of(setup);
    let configured = configured.map_err(|reason| Failure::new(Exit::Usage, reason))?;
    Ok(configured.notes)
}

/// Checks the files of a matrix with its newest server. If an older one lacks a setting, only its runs are affected.
pub(super) async fn check_newest(
    sources: &[Source],
    servers: &BTreeMap<Version, ServerBinary>,
    offline: bool,
) -> Result<(), Failure> {
    for source in sources {
        if let Some(newest) = servers.values().next_back() {
            check(&source.scenario.setup, newest, offline).await?;
        }
    }
    Ok(())
}
