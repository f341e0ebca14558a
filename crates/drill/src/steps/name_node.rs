//! Names a node.

use super::prelude::*;

/// Name a node for later steps
///
/// Of several followers or spare nodes, one without a name is chosen.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NameNode {
    /// Node to name
    node: At<NodeSelector>,
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: At<String>,
}

impl fmt::Display for NameNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "name {} `{}`", self.node, self.name)
    }
}

impl Action for NameNode {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)?;
        scope.name_node(Some(&self.name))
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.select_unnamed(&self.node).await?;
        context.names.give(&self.name, &node);
        context.note(format!("{} is {node}", self.name));
        Ok(())
    }
}
