//! Adds a node to the cluster.

use super::prelude::*;

/// Add a new node with an empty disk
///
/// Clients can reconnect to the new node. A single server first restarts as a member of a cluster. A drill can add at most 64 nodes.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AddNode {
    /// Name for the node in later steps
    #[serde(rename = "as")]
    name: Option<At<String>>,
    /// Server tags of the node, such as `zone:b`
    #[serde(default)]
    tags: Vec<At<String>>,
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
        if let Some(tag) = self.tags.iter().find(|tag| tag.trim().is_empty()) {
            return Err(tag.error("a tag is empty"));
        }
        scope.add_node(self.name.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let cluster = context.cluster();
        if let [single] = &*cluster.nodes() {
            context.note(format!(
                "{} restarts as a member of a cluster",
                single.name()
            ));
        }
        let added = cluster
            .grow(self.tags.iter().map(|tag| (**tag).clone()).collect())
            .await;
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

        let url = node.client_url()?;
        context
            .recorder
            .clients
            .add_server(&url)
            .await
            .map_err(not_run)?;
        context.apps.lead_to(&cluster.nodes())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.add_node().map(|()| json!({}))
    }
}
