//! Deletes pods of a release.

use super::prelude::*;
use crate::environment::Operation;

/// Delete pods at the same moment, and wait until they are gone
///
/// The servers shut down as the chart says, and Kubernetes creates the pods again. `wait_ready` waits for that.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeletePod {
    /// Nodes whose pods to delete [default: all]
    node: Option<At<Nodes>>,
    /// Also delete their volumes
    #[serde(default)]
    volume: bool,
    /// Name for a single node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
    /// Time limit [default: 5m]
    within: Option<Within>,
}

impl fmt::Display for DeletePod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(nodes) if nodes.0.len() == 1 => {
                return write!(
                    f,
                    "delete the pod of {nodes}{}",
                    if self.volume { " and its volume" } else { "" }
                );
            }
            Some(nodes) => write!(f, "delete the pods of {nodes}")?,
            None => f.write_str("delete all pods")?,
        }
        f.write_str(if self.volume {
            " and their volumes"
        } else {
            ""
        })
    }
}

impl Action for DeletePod {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        self.node.iter().try_for_each(|nodes| scope.nodes(nodes))?;
        if let Some(name) = &self.name
            && self.node.as_ref().is_none_or(|nodes| nodes.0.len() > 1)
        {
            return Err(name.error("`as` names one node: give `node` a single one"));
        }
        scope.name_node(self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let mut nodes = Vec::new();
        for selector in self.node.iter().flat_map(|nodes| &nodes.0) {
            let node = context
                .select_and_name(selector, self.name.as_deref())
                .await?;
            nodes.push(node.name().to_owned());
        }
        let fault = if self.volume {
            "delete pod and volume"
        } else {
            "delete pod"
        };
        context
            .change_release(
                fault,
                &nodes,
                Operation::Delete {
                    volumes: self.volume,
                },
                self.within.as_deref().copied(),
            )
            .await
    }
}
