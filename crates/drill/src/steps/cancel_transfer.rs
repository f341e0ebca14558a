//! Cancels a transfer in the background.

use super::prelude::*;

/// Disconnect the client of a backup or restore that runs in the background
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CancelTransfer {
    /// Name of the backup
    backup: At<String>,
}

impl fmt::Display for CancelTransfer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "disconnect the client of backup `{}`", self.backup)
    }
}

impl Action for CancelTransfer {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.end_transfer(&self.backup)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.backups.take_transfer(&self.backup)?.cancel().await
    }
}
