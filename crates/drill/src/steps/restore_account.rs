//! Restores all streams of an account.

use serde_json::Map;

use super::backup_account::JOBS;
use super::prelude::*;
use crate::environment::restore_options;
use lifeboat_engine::internal::backup::{
    AccountRestoreOptions, Action as RestoreAction, plan_account, restore_account,
};
use lifeboat_model::internal::NameFilter;
use lifeboat_spec::internal::ExistingStream;

/// Restore all streams of an account backup
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreAccount {
    /// Backup to restore
    backup: At<String>,
    /// What to do with streams that exist
    #[serde(default)]
    if_exists: ExistingStream,
}

impl fmt::Display for RestoreAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "restore the account from backup `{}`{}",
            self.backup, self.if_exists
        )
    }
}

impl Action for RestoreAccount {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.restore_account(&self.backup)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let directory = context.artifacts.backup(&self.backup);
        let connection = context.connection().await?;
        let options = AccountRestoreOptions {
            names: NameFilter::default(),
            jobs: JOBS,
            all_or_nothing: false,
            stream: restore_options(None, Map::new(), self.if_exists),
        };
        let plan = plan_account(&connection, &directory, &options).await?;
        for stream in plan
            .streams()
            .filter(|stream| stream.action != RestoreAction::Skip)
        {
            context.record_restore_start(&stream.stream, &self.backup, Map::new());
        }
        let never = std::future::pending();
        let summary = restore_account(&connection, plan, &options, &(), never).await?;
        for stream in summary.restored.values().filter(|stream| !stream.skipped) {
            context.record_restore(&self.backup, stream);
        }
        let errors = summary
            .not_restorable
            .into_values()
            .chain(summary.failed.into_values());
        errors.map(StepError::from).next().map_or(Ok(()), Err)
    }
}
