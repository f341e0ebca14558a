//! Names the nodes of a stream.

use lifeboat_wait::{Probe, until};

use super::prelude::*;

/// Reassign the names of nodes, so that the given ones refer to the replicas of a stream
///
/// The servers choose at random which node replaces a lost replica. Labs record this step, so that later steps concern
/// the same nodes as in the lab.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NameReplicas {
    /// Stream with the replicas
    stream: At<String>,
    /// Names of the nodes with a replica
    nodes: At<Nodes>,
    /// Time limit until the stream has that many replicas [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for NameReplicas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "name the nodes of {}: {}", self.stream, *self.nodes)
    }
}

impl Action for NameReplicas {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream)?;
        scope.nodes(&self.nodes)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let mut named = Vec::new();
        for selector in &self.nodes.0 {
            named.push(context.select(selector).await?);
        }
        let swaps = until(*self.within, || async {
            let members = match context.members(&self.stream).await {
                Ok(members) => members.all(),
                Err(error) => return Probe::Pending(error.reason().to_owned()),
            };
            let others = members.iter().filter(|node| !named.contains(node));
            let misnamed = named.iter().filter(|node| !members.contains(node));
            if others.clone().count() < misnamed.clone().count() {
                return Probe::Pending(format!("{} is on {}", self.stream, members.join(", ")));
            }
            let swaps = misnamed.cloned().zip(others.cloned());
            Probe::Ready(swaps.collect::<Vec<_>>())
        });
        for (named, node) in swaps.await.map_err(not_run)? {
            context.note(format!(
                "{} is {node} from now on",
                context.names.of(&named)
            ));
            context.names.swap(&named, &node);
        }
        Ok(())
    }
}
