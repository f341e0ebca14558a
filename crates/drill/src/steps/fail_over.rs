//! Fails over to the recovery cluster.

use super::prelude::*;
use crate::environment::ClientSet;
use lifeboat_model::internal::count;

/// Fail over to the recovery cluster: clients and all later steps use it
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FailOver {}

impl fmt::Display for FailOver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("fail over to the recovery cluster")
    }
}

impl Action for FailOver {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.fail_over()
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let recovery = context.clusters.recovery();
        let recovery = recovery.ok_or_else(|| not_run("there is no recovery cluster"))?;
        let clients = ClientSet::open(recovery, None).await.map_err(not_run)?;
        context.recorder.clients.replace(clients).await;
        context.clusters.fail_over();
        context.move_apps(None)?;
        context.note(format!(
            "the drill continues on {} of nats-server {}",
            count(recovery.nodes().len() as u64, "node"),
            recovery.binary().version
        ));
        Ok(())
    }
}
