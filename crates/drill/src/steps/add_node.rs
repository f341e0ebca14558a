//! Adds a node to the cluster.

use super::prelude::*;

/// Add a new node with an empty disk
///
/// A drill can add at most 64 nodes.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AddNode {
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
}

impl fmt::Display for AddNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "add a node ({name})"),
            None => f.write_str("add a node"),
        }
    }
}

impl Action for AddNode {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.add_node(self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let added = context.cluster().add_node().await;
        let node = added.map_err(|error| {
            if context.record_panic(&error) {
                crate::environment::failed(error)
            } else {
                StepError::from(error)
            }
        })?;
        if let Some(name) = &self.name {
            context.names.give(name, node.name());
        }
        context.note(format!("{} joined", node.name()));
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<String> {
        plan.add_node().map(|()| String::from("{}"))
    }
}
