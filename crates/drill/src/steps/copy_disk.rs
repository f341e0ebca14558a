//! Copies disks to roll back to.

use lifeboat_harness::StoreArea;

use super::prelude::*;
use crate::environment::{freeze, names_of, thaw};

/// Copy disks, to roll back to them later; running servers are frozen meanwhile
///
/// Rolling back emulates the loss of writes that were never synced. Killing a server loses none of them, because
/// the page cache survives.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CopyDisk {
    /// Nodes whose disks are copied
    node: At<Nodes>,
    /// Name of the copy
    #[serde(rename = "as")]
    name: At<String>,
}

impl fmt::Display for CopyDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "copy the disk of {} as `{}`", self.node, self.name)
    }
}

impl Action for CopyDisk {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.copy_disks(&self.node, &self.name)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.check_alive().await?;
        let copy = (*self.name).clone();
        let names = context.select_all(&self.node).await?;
        let nodes = names.iter().map(|name| context.cluster().node(name));
        let nodes: Vec<_> = nodes.collect();
        context.note(format!("the disk of {}", names_of(&nodes)));
        context.record(Event::DiskSnapshotStarted {
            copy: copy.clone(),
            nodes: names.clone(),
        });
        // All servers are frozen first, so that the copies show the same moment.
        let frozen = freeze(&nodes).await?;
        let copied = copy_each(context, &nodes, &copy).await;
        let outcome = thaw(&frozen, copied).await;
        context.record(Event::DiskSnapshotFinished { copy });
        outcome
    }
}

async fn copy_each(context: &DrillContext<'_>, nodes: &[Node<'_>], copy: &str) -> Outcome {
    for node in nodes {
        let target = context.artifacts.disk_copy(copy, node.name());
        let has_data = node.copy_store(&StoreArea::All, &target).await;
        if !has_data.map_err(not_run)? {
            return Err(not_run(format!("the disk of {} is empty", node.name())));
        }
    }
    Ok(())
}
