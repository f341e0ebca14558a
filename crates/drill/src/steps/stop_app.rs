//! Stops an application.

use super::prelude::*;

/// Stop an application: its processes get SIGTERM, and SIGKILL if they do not exit
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StopApp {
    /// Application to stop
    app: At<String>,
}

impl fmt::Display for StopApp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stop app {}", self.app)
    }
}

impl Action for StopApp {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.app(&self.app)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.apps.stop(&self.app).await
    }
}
