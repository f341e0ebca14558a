//! Moves all clients to a region.

use super::prelude::*;
use crate::environment::ClientSet;

/// Move all clients to a region: publishers, consumers, and the requests of later steps
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MoveClients {
    /// Region to which the clients connect
    region: At<String>,
}

impl fmt::Display for MoveClients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "move all clients to {}", self.region)
    }
}

impl Action for MoveClients {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.region(&self.region)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let clients = ClientSet::open(context.cluster(), Some(&self.region)).await;
        let clients = clients.map_err(not_run)?;
        context.recorder.clients.replace(clients).await;
        context.move_apps(Some(&self.region))
    }
}
