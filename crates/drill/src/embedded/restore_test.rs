//! A restore test before it runs.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::BoxFuture;
use lifeboat_engine::internal::backup::Overrides;
use lifeboat_harness::ServerConfig;
use lifeboat_model::internal::NameFilter;

use super::error::{ErrorKind, Result};
use super::options::{Options, option_setters};
use super::progress::Traced;
use super::results::RestoreTestResult;
use super::worker::Worker;
use crate::environment::checked_config;
use crate::restore_test::{
    BackupInput, Policy, RestoreTestSettings, Sample, likely_version, run_restore_test,
};

/// The default of the command line.
const JOBS: usize = 2;

/// Restores a backup on a temporary cluster, compares it, and uses it, like `lifeboat restore test`.
///
/// It runs the server version that made the backup, unless an option or the environment chooses another.
#[derive(Debug, Clone)]
#[must_use]
pub struct RestoreTest {
    backup: PathBuf,
    server_config: Option<PathBuf>,
    server_account: Option<String>,
    options: Options,
    policy: Policy,
}

impl RestoreTest {
    /// Tests the backup of a stream or an account in this directory, or an archive.
    pub fn of(backup: impl Into<PathBuf>) -> Self {
        Self {
            backup: backup.into(),
            server_config: None,
            server_account: None,
            options: Options::default(),
            policy: Policy::default(),
        }
    }

    option_setters!();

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
        self.boxed_run().await
    }

    /// Keeps the crate of the caller from compiling the test again.
    fn boxed_run(self) -> BoxFuture<'static, Result<RestoreTestResult>> {
        Box::pin(self.execute())
    }

    async fn execute(self) -> Result<RestoreTestResult> {
        if self.server_account.is_some() && self.server_config.is_none() {
            return Err(ErrorKind::Invalid.error("`server_account` needs `server_config`"));
        }
        let backup = BackupInput::open(&self.backup, &NameFilter::default());
        let backup = backup.map_err(ErrorKind::Invalid.wrap())?;
        let made_by = backup.server().cloned();
        let made_by = made_by.unwrap_or_else(|| likely_version(backup.has_block_archives()));
        let server = self.options.server(Some(made_by)).await?;
        let server_config = match self.server_config.map(ServerConfig::read) {
            Some(read) => Some(checked_config(read, &server.binary).await),
            None => None,
        };
        let settings = RestoreTestSettings {
            server: server.binary,
            runtime: self.options.runtime()?,
            server_config: server_config
                .transpose()
                .map_err(ErrorKind::Invalid.wrap())?,
            account: self.server_account,
            jobs: JOBS,
            sample: Sample::default(),
            seed: 0,
            overrides: Overrides::default(),
            every_replica: true,
            policy: self.policy,
            artifacts_root: self.options.artifacts(),
            run_directory: None,
        };
        let listener = Traced::new("restore test");
        let worker = Worker::spawn(async move || {
            let record = run_restore_test(&backup, &settings, &listener).await;
            record.map_err(ErrorKind::Other.wrap())
        });
        worker?.join().await.map(RestoreTestResult::new)
    }
}
