//! Deletes the JWTs of the accounts, but not their streams.

use lifeboat_harness::{NodeState, StoreArea};

use super::prelude::*;
use crate::environment::names_of;

/// Delete the account JWTs of all stopped nodes, in operator mode. Their streams stay on disk
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WipeResolver {}

impl fmt::Display for WipeResolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("wipe the resolvers of the stopped nodes")
    }
}

impl Action for WipeResolver {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.need_operator("wipe_resolver")
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let mut nodes = context.cluster().nodes();
        nodes.retain(|node| matches!(node.state(), Ok(NodeState::Stopped)));
        if nodes.is_empty() {
            return Err(not_run(
                "no node is stopped; add `kill` or `kill_all` before this step",
            ));
        }
        let (fault, node) = (String::from("wipe the resolver of"), names_of(&nodes));
        context.record(Event::FaultStarted {
            fault,
            node: node.clone(),
        });
        for stopped in &nodes {
            (stopped.wipe_area(&StoreArea::Resolver).await).map_err(not_run)?;
        }
        context.record(Event::FaultInjected { node });
        Ok(())
    }
}
