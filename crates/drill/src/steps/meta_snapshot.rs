//! Makes the meta group take a snapshot.

use std::collections::BTreeMap;
use std::time::Duration;

use lifeboat_wait::{Probe, until};

use super::prelude::*;

/// A leader that took no snapshot at its election takes one within a minute.
const COMPACTED_WITHIN: Duration = Duration::from_secs(75);

/// Make the meta leader take a snapshot, so that a node that was away has to catch up from it
///
/// Servers have no request for this, but a new leader takes a snapshot. So the meta leader steps down, and the step waits until the next one has compacted its log.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MetaSnapshot {}

impl fmt::Display for MetaSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("make the meta group take a snapshot")
    }
}

impl Action for MetaSnapshot {
    fn check(&self, _scope: &mut Scope) -> Result<()> {
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let former = context.node(&NodeSelector::MetaLeader).await?;
        let applied = meta_group_index(&former, "/applied").await?;
        let leader = context.cluster().step_down_meta().await;
        let leader = context
            .cluster()
            .node(&leader.map_err(StepError::of_admin_request)?);
        let compacted = until(COMPACTED_WITHIN, || async {
            match meta_group_index(&leader, "/wal/first_seq").await {
                Ok(first) if first > applied => Probe::Ready(()),
                Ok(first) => Probe::Pending(format!(
                    "the log still begins at entry {first} of {applied}"
                )),
                Err(error) => Probe::Pending(error.reason().to_owned()),
            }
        });
        compacted.await.map_err(not_run)?;
        context.note(format!(
            "{} is the meta leader, and has a snapshot of the first {applied} entries",
            leader.name()
        ));
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_peers()?;
        plan.require_quorum()?;
        Some(json!({}))
    }
}

/// Reads a number of the meta group's Raft state on a node, by its JSON pointer.
async fn meta_group_index(node: &Node<'_>, pointer: &str) -> Outcome<u64> {
    let monitor = node.monitor().map_err(not_run)?;
    let accounts: BTreeMap<String, Value> =
        monitor.get("/raftz?group=_meta_").await.map_err(not_run)?;
    let index = accounts
        .values()
        .find_map(|groups| groups["_meta_"].pointer(pointer)?.as_u64());
    index.ok_or_else(|| not_run(format!("{} reports no meta group", node.name())))
}
