//! Starts an application again.

use super::prelude::*;

/// Start a stopped application, and wait until it has connected
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StartApp {
    /// Application to start
    app: At<String>,
}

impl fmt::Display for StartApp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start app {}", self.app)
    }
}

impl Action for StartApp {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.app(&self.app)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.start_app(&self.app).await
    }
}
