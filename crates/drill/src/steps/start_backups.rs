//! Starts a continuous backup.

use super::prelude::*;
use lifeboat_spec::internal::Time;

/// Back up the account continuously to a repository, while later steps run
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StartBackups {
    /// Time between two points
    every: Time,
}

impl fmt::Display for StartBackups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start to back up the account every {:?}", *self.every)
    }
}

impl Action for StartBackups {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.effects.needs_repository = true;
        Ok(())
    }

    #[cfg(not(feature = "repository"))]
    async fn run(&self, _context: &DrillContext<'_>) -> Outcome {
        Err(not_run(super::NEEDS_REPOSITORY))
    }

    #[cfg(feature = "repository")]
    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let (connection, directory) = (context.connection().await?, context.artifacts.repository());
        (context.continuous)
            .start(connection, &directory, *self.every)
            .await
    }
}
