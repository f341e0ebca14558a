//! Waits for a backup in the background.

use super::prelude::*;

/// Wait until a backup that `begin_backup` started is complete
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EndBackup {
    /// Name of the backup
    backup: At<String>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
    /// The backup has to fail
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for EndBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "wait for backup `{}`", self.backup)
    }
}

impl Action for EndBackup {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.end_transfer(&self.backup)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.finish_transfer(&self.backup, *self.within).await
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let backup = plan.end_transfer("end_backup")?;
        Some(json!({ "backup": backup }))
    }
}
