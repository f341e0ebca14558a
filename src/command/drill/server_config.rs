//! What the commands that run drills do with the server configurations of their scenarios.

use std::collections::BTreeMap;

use lifeboat_harness::ServerBinary;
use semver::Version;

use crate::command::Failure;
use crate::environment::{ConfigCheckError, check_configs};
use crate::exit::Exit;
use lifeboat_drill::internal::scenario::Source;
use lifeboat_spec::internal::Setup;

/// Reads the files, so that the digest of the drill includes them. [`check_configs`] reports the errors.
pub(crate) fn read(setup: &Setup) {
    for file in setup.clusters().filter_map(|one| one.config.as_ref()) {
        let _kept = file.read(&setup.directory);
    }
}

impl From<ConfigCheckError> for Failure {
    fn from(error: ConfigCheckError) -> Self {
        match error {
            ConfigCheckError::Harness(error) => Self::from(error),
            ConfigCheckError::NoServer(_) => Self::new(Exit::NotReady, error),
            ConfigCheckError::Unfit(_) => Self::new(Exit::Usage, error),
        }
    }
}

/// Checks the files of a matrix with its newest server. If an older one lacks a setting, only its runs are affected.
pub(crate) async fn check_newest(
    sources: &[Source],
    servers: &BTreeMap<Version, ServerBinary>,
    offline: bool,
) -> Result<(), Failure> {
    for source in sources {
        if let Some(newest) = servers.values().next_back() {
            check_configs(&source.scenario.setup, newest, offline).await?;
        }
    }
    Ok(())
}
