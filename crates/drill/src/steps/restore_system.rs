//! Restores all accounts, and their JWTs.

use std::time::Duration;

use serde_json::Map;

use super::prelude::*;
use lifeboat_archive::internal::offline::SystemFiles;
use lifeboat_engine::internal::backup::Action as RestoreAction;
use lifeboat_engine::internal::system::{SystemRestoreOptions, plan_system, restore_system};
use lifeboat_spec::internal::ExistingStream;

/// How long the clients of the drill may take to log in, after servers have rejected them for a while.
const CONNECTED_WITHIN: Duration = Duration::from_secs(30);

/// Restore the missing JWTs and all streams of a system backup
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreSystem {
    /// Backup to restore
    backup: At<String>,
    /// What to do with streams that exist
    #[serde(default)]
    if_exists: ExistingStream,
    /// Restore only the JWTs of the accounts
    #[serde(default)]
    only_jwts: bool,
}

impl fmt::Display for RestoreSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.only_jwts {
            "the JWTs"
        } else {
            "all accounts"
        };
        write!(
            f,
            "restore {what} from backup `{}`{}",
            self.backup, self.if_exists
        )
    }
}

impl Action for RestoreSystem {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        if self.only_jwts {
            scope.need_operator("only_jwts")?;
        }
        scope.restore_system(&self.backup, !self.only_jwts)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        // Only after the JWTs does a plan show which streams are restored, and the history needs that in advance.
        if context.cluster_spec().has_operator {
            self.restore(context, true).await?;
        }
        if !self.only_jwts {
            self.restore(context, false).await?;
            context.wait_for_clients(CONNECTED_WITHIN).await;
        }
        Ok(())
    }
}

impl RestoreSystem {
    async fn restore(&self, context: &DrillContext<'_>, only_jwts: bool) -> Outcome {
        let backup = SystemFiles::open(&context.artifacts.backup(&self.backup)).map_err(failed)?;
        let (system, logins) = context.system_logins().await?;
        let mut options = SystemRestoreOptions::default();
        (options.only_jwts, options.stream.if_exists) = (only_jwts, self.if_exists.into());
        let plan = plan_system(&system, &logins, &backup, &options).await?;
        plan.check(false)?;
        for (account, own) in plan.accounts() {
            for stream in own
                .streams()
                .filter(|one| one.action != RestoreAction::Skip)
            {
                if context.is_in_account(&stream.stream, account) {
                    context.record_restore_start(&stream.stream, &self.backup, Map::new());
                }
            }
        }
        let never = std::future::pending();
        let summary = restore_system(&system, &logins, plan, &options, &(), never).await?;
        for (account, _) in summary.jwts.iter().filter(|(_, action)| action.pushes()) {
            context.note(format!("pushed the JWT of account {account}"));
        }
        let mut errors = Vec::from_iter(summary.not_restorable.into_values());
        for (account, own) in summary.accounts {
            for stream in own.restored.values().filter(|stream| !stream.skipped) {
                if context.is_in_account(&stream.stream, &account) {
                    context.record_restore(&self.backup, stream);
                }
            }
            errors.extend(
                own.not_restorable
                    .into_values()
                    .chain(own.failed.into_values()),
            );
        }
        errors
            .into_iter()
            .next()
            .map_or(Ok(()), |error| Err(error.into()))
    }
}
