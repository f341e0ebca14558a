//! Backs up all streams of the account.

use std::collections::{BTreeMap, BTreeSet};

use super::prelude::*;
use lifeboat_engine::internal::backup::{
    AccountOptions, BackupOptions, BackupSummary, back_up_account,
};
use lifeboat_model::internal::NameFilter;

/// Number of streams that are transferred in parallel.
pub(super) const JOBS: usize = 4;

/// Back up all streams of the account
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupAccount {
    /// Name of the backup
    #[serde(rename = "as")]
    name: At<String>,
}

impl fmt::Display for BackupAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("back up the account")
    }
}

impl Action for BackupAccount {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.add_backup(&self.name, None)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let target = context.artifacts.backup(&self.name);
        let connection = context.connection().await?;
        let options = AccountOptions {
            names: NameFilter::default(),
            jobs: JOBS,
            resume: false,
            stream: BackupOptions::default(),
        };
        let summary = back_up_account(&connection, &target, &options, &()).await?;
        record_streams(context, &self.name, summary.streams.iter().collect()).await
    }
}

/// Records the streams of a backup.
pub(super) async fn record_streams(
    context: &DrillContext<'_>,
    backup: &str,
    saved: BTreeMap<&String, &BackupSummary>,
) -> Outcome {
    for stream in saved.values() {
        context
            .record_backup(backup, &BTreeSet::new(), stream)
            .await?;
    }
    // Every stream of the scenario has to be in the backup, whatever the account's record says.
    let streams = context.setup.streams.iter();
    let streams = streams.filter(|stream| context.intent.lock().has_stream(&stream.name));
    let mut missing = streams.filter(|stream| !saved.contains_key(&stream.name));
    match missing.next() {
        Some(stream) => Err(failed(format!("the backup lacks stream {}", stream.name))),
        None => Ok(()),
    }
}
