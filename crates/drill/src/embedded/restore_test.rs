//! A restore test before it runs.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use lifeboat_archive::model::NameFilter;
use lifeboat_engine::backup::{Overrides, Progress};
use lifeboat_harness::ServerConfig;

use super::error::{Error, Result};
use super::results::RestoreTestResult;
use super::servers::{self, ARTIFACTS};
use crate::environment::{Silent, checked_config};
use crate::restore_test::{
    BackupInput, Policy, RestoreTestListener, RestoreTestSettings, Sample, StreamTest,
    likely_version, run_restore_test,
};

/// The default of the command line.
const JOBS: usize = 2;

/// Restores a backup on a temporary cluster, compares it, and uses it, like `lifeboat restore test`.
///
/// It runs the server version that made the backup, unless an option or the [environment](crate::Drill) chooses another.
#[derive(Debug, Clone)]
#[must_use]
pub struct RestoreTest {
    backup: PathBuf,
    server_version: Option<String>,
    server_config: Option<PathBuf>,
    server_account: Option<String>,
    artifacts: PathBuf,
    policy: Policy,
}

impl RestoreTest {
    /// Tests the backup of a stream or an account in this directory, or an archive.
    pub fn of(backup: impl Into<PathBuf>) -> Self {
        Self {
            backup: backup.into(),
            server_version: None,
            server_config: None,
            server_account: None,
            artifacts: PathBuf::from(ARTIFACTS),
            policy: Policy::default(),
        }
    }

    /// Runs this version of nats-server, such as `2.14.6` or `2.14`.
    pub fn server_version(mut self, version: &str) -> Self {
        self.server_version = Some(version.to_owned());
        self
    }

    /// Uses the limits and timing of this nats-server configuration. Its addresses, paths and logins are replaced.
    pub fn server_config(mut self, file: impl Into<PathBuf>) -> Self {
        self.server_config = Some(file.into());
        self
    }

    /// Uses the limits of this account in the [configuration](Self::server_config), if that has several.
    pub fn server_account(mut self, name: &str) -> Self {
        self.server_account = Some(name.to_owned());
        self
    }

    /// Creates the directory of the run in this directory, instead of `lifeboat-runs`.
    pub fn artifacts(mut self, directory: impl Into<PathBuf>) -> Self {
        self.artifacts = directory.into();
        self
    }

    /// Fails if the backup is older.
    pub fn max_age(mut self, age: Duration) -> Self {
        self.policy.max_age = Some(age);
        self
    }

    /// Fails if the restore takes longer.
    pub fn max_recovery_time(mut self, time: Duration) -> Self {
        self.policy.max_recovery_time = Some(time);
        self
    }

    /// Runs the test.
    ///
    /// # Errors
    /// If there is no backup, or the test could not run. A test that fails is no error: see
    /// [`RestoreTestResult::ensure_passed`].
    pub async fn run(self) -> Result<RestoreTestResult> {
        let backup = BackupInput::open(&self.backup, &NameFilter::default()).map_err(Error::new)?;
        let made_by = backup.server().cloned();
        let made_by = made_by.unwrap_or_else(|| likely_version(backup.has_block_archives()));
        let servers = servers::find(self.server_version.as_deref(), Some(made_by)).await?;
        let server_config = match self.server_config.map(ServerConfig::read) {
            Some(read) => Some(checked_config(read, &servers.binary).await),
            None => None,
        };
        let settings = RestoreTestSettings {
            server: servers.binary,
            runtime: servers.runtime,
            server_config: server_config.transpose().map_err(Error::new)?,
            account: self.server_account,
            jobs: JOBS,
            sample: Sample::default(),
            seed: 0,
            overrides: Overrides::default(),
            every_replica: true,
            policy: self.policy,
            artifacts_root: self.artifacts,
            run_directory: None,
        };
        let record = Box::pin(run_restore_test(&backup, &settings, &Silent)).await;
        record.map(RestoreTestResult::new).map_err(Error::new)
    }
}

impl RestoreTestListener for Silent {
    fn stage(&self, _text: &str) {}
    fn begin(&self, _streams: usize) {}
    fn restored(&self, _restore_test: &StreamTest) {}

    fn stream(&self, _name: &str) -> Arc<dyn Progress> {
        Arc::new(())
    }
}
