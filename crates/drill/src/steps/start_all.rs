//! Starts all stopped servers, or those of a region.

use lifeboat_harness::NodeState;

use super::prelude::*;
use crate::environment::names_of;

/// Start all stopped servers, or those of a region
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StartAll {
    /// Region of the servers [default: all regions]
    region: Option<At<String>>,
    /// Start the servers of the first cluster, after a failover
    first_cluster: Option<At<bool>>,
}

impl StartAll {
    fn is_first_cluster(&self) -> bool {
        self.first_cluster.as_deref() == Some(&true)
    }
}

impl fmt::Display for StartAll {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("start all nodes")?;
        if self.is_first_cluster() {
            return f.write_str(" of the first cluster");
        }
        match &self.region {
            Some(region) => write!(f, " of {region}"),
            None => Ok(()),
        }
    }
}

impl Action for StartAll {
    const WEIGHT: usize = 2;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        if let Some(first) = &self.first_cluster {
            scope.first_cluster(first)?;
            if self.region.is_some() {
                return Err(first.error("`first_cluster` and `region` exclude each other"));
            }
        }
        let mut region = self.region.iter();
        region.try_for_each(|region| scope.region(region))
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let mut nodes = match self.is_first_cluster() {
            true => context.clusters.first().nodes(),
            false => context.nodes_of(self.region.as_deref())?,
        };
        nodes.retain(|node| matches!(node.state(), Ok(NodeState::Stopped)));
        if nodes.is_empty() {
            return Err(not_run("all servers are running"));
        }
        for node in &nodes {
            let started = node.start().await;
            started.map_err(|error| context.start_error(error))?;
        }
        context.note(format!("started {}", names_of(&nodes)));
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.pick(PlannedState::Stopped)?;
        plan.start_stopped();
        Some(json!({}))
    }
}
