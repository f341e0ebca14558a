//! Backs up all accounts, and their JWTs.

use super::backup_account::record_streams;
use super::prelude::*;
use lifeboat_engine::internal::system::{SystemOptions, back_up_system};

/// Back up the streams of all accounts, and in operator mode their JWTs
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupSystem {
    /// Name of the backup
    #[serde(rename = "as")]
    name: At<String>,
}

impl fmt::Display for BackupSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("back up all accounts")
    }
}

impl Action for BackupSystem {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.add_system_backup(&self.name)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let (target, options) = (
            context.artifacts.backup(&self.name),
            SystemOptions::default(),
        );
        let (system, logins) = context.system_logins().await?;
        let summary = back_up_system(&system, &logins, &target, &options, &()).await?;
        if !summary.record.missing.is_empty() {
            return Err(failed(summary.record.missing.sentences().join("; ")));
        }
        let streams = summary.accounts.iter().flat_map(|(account, saved)| {
            (saved.streams.iter()).filter(|(name, _)| context.is_in_account(name, account))
        });
        record_streams(context, &self.name, streams.collect()).await
    }
}
