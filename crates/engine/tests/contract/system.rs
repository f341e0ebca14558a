//! Backs up and restores both accounts of a case as a system.

use std::path::Path;

use lifeboat_archive::internal::offline::{LoginSource, SystemFiles};
use lifeboat_engine::internal::backup::{
    AccountOptions, AccountRestoreOptions, AccountRestoreSummary, BackupError,
};
use lifeboat_engine::internal::system::{
    Logins, SystemConnection, SystemOptions, SystemRestoreOptions, back_up_system, plan_system,
    restore_system,
};
use lifeboat_model::internal::finding::Kind;

use crate::servers::{Servers, settings};

pub(crate) struct System {
    connection: SystemConnection,
    logins: Logins,
}

impl System {
    /// The accounts with streams connect to `url`.
    pub(crate) async fn connect(servers: &Servers, url: &str) -> Result<Self, String> {
        let mut logins = Logins::default();
        for user in servers.cluster.accounts() {
            let source = LoginSource::Context(user.account.clone());
            logins
                .add(source, settings(user, url.to_owned()))
                .await
                .unwrap();
        }
        let system = settings(servers.cluster.system_credentials(), servers.url());
        let connection = SystemConnection::open(&system, None).await;
        let connection = connection.map_err(|error| error.to_string())?;
        Ok(Self { connection, logins })
    }

    /// Returns the alarms, the number of saved streams, and the number of those without a snapshot.
    pub(crate) async fn save(
        &self,
        path: &Path,
        like: &AccountOptions,
    ) -> (Vec<String>, usize, u32) {
        let mut options = SystemOptions::default();
        (options.jobs, options.stream) = (like.jobs, like.stream);
        match back_up_system(&self.connection, &self.logins, path, &options, &()).await {
            Ok(summary) => {
                let streams = summary.accounts.values().map(|one| one.streams.len());
                (summary.missing().sentences(), streams.sum(), 0)
            }
            Err(error) => (vec![error.to_string()], 0, 0),
        }
    }

    /// Adds the notes of the plan, and returns the results of both accounts as one.
    pub(crate) async fn restore(
        &self,
        path: &Path,
        like: &AccountRestoreOptions,
        notes: &mut Vec<String>,
    ) -> Result<AccountRestoreSummary, BackupError> {
        let Self { connection, logins } = self;
        let mut options = SystemRestoreOptions::default();
        (options.all_or_nothing, options.stream) = (true, like.stream.clone());
        let plan = plan_system(connection, logins, &SystemFiles::open(path)?, &options).await?;
        plan.check(true)?;
        for account in plan.accounts().values() {
            notes.extend(account.all_findings().texts(Kind::Information));
        }
        let never = std::future::pending();
        let summary = restore_system(connection, logins, plan, &options, &(), never).await?;
        let mut total = AccountRestoreSummary::default();
        total.failed.extend(summary.not_restorable);
        for account in summary.accounts.into_values() {
            total.restored.extend(account.restored);
            total.failed.extend(account.failed);
            total.failed.extend(account.not_restorable);
            total.findings.extend(account.findings);
        }
        Ok(total)
    }
}
