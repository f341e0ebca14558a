//! Waits for a restore in the background.

use super::prelude::*;

/// Wait until a restore that `begin_restore` started is complete and compared
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EndRestore {
    /// Name of the backup
    backup: At<String>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
    /// The restore has to fail
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for EndRestore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "wait for the restore of backup `{}`", self.backup)
    }
}

impl Action for EndRestore {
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
        let backup = plan.end_transfer("end_restore")?;
        Some(json!({ "backup": backup }))
    }
}
