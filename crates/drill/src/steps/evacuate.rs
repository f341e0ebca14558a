//! Moves the replicas of a node to other nodes.

use lifeboat_wait::{Probe, until};

use super::prelude::*;
use crate::environment::read_replica_reports;
use crate::history::GroupName;

/// Move the streams and consumers of a running node to other nodes, and wait until they are complete there
///
/// Servers before 2.15 get a request to move each stream. The node stays in the meta group.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Evacuate {
    /// Node to evacuate
    node: At<NodeSelector>,
    /// Move only this stream
    stream: Option<At<String>>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for Evacuate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.stream {
            Some(stream) => write!(f, "move {stream} away from {}", self.node),
            None => write!(f, "evacuate {}", self.node),
        }
    }
}

impl Action for Evacuate {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        if let Some(stream) = &self.stream {
            scope.stream(stream)?;
        }
        scope.check_and_name(&self.node, self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context
            .select_and_name(&self.node, self.name.as_deref())
            .await?;
        let stream = self.stream.as_deref().map(String::as_str);
        // Only a meta leader responds, and an earlier step can have stopped it.
        context.node(&NodeSelector::MetaLeader).await?;
        context.cluster().evacuate(node.name(), stream).await?;
        if self.fails {
            return Ok(());
        }
        until(*self.within, || probe_moved(context, node.name(), stream))
            .await
            .map_err(failed)
    }

    fn must_fail(&self) -> bool {
        self.fails
    }
}

async fn probe_moved(context: &DrillContext<'_>, node: &str, stream: Option<&str>) -> Probe<()> {
    let state = read_replica_reports(context.cluster()).await;
    let is_moved = |group: &GroupName| stream.is_none_or(|stream| stream == group.stream);
    let remaining = state
        .replicas
        .iter()
        .find(|replica| is_moved(&replica.group) && replica.members.contains(node));

    if let Some(error) = state.silent.values().next() {
        Probe::Pending(error.clone())
    } else if let Some(replica) = remaining {
        Probe::Pending(format!(
            "{} is still on {node}; it needs another node with room and with its tags",
            replica.group
        ))
    } else if let Some((group, shortfall)) =
        state.shortfalls().iter().find(|(group, _)| is_moved(group))
    {
        Probe::Pending(format!("{group}: {shortfall}"))
    } else {
        Probe::Ready(())
    }
}
