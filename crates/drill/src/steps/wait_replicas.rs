//! Waits until a stream has all its replicas.

use lifeboat_wait::{Probe, until};

use super::prelude::*;
use crate::environment::{is_complete, leader_state};
use crate::spec::{MAX_REPLICAS, StreamSpec};
use lifeboat_archive::model::count;

/// Wait until a stream has complete replicas, and its standby the same messages
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WaitReplicas {
    /// Stream to wait for
    stream: At<String>,
    /// Number of complete replicas [default: those of the configuration, or `expect.replicas`]
    #[schemars(range(min = 1, max = crate::spec::MAX_REPLICAS))]
    replicas: Option<At<u64>>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for WaitReplicas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.replicas {
            Some(replicas) => {
                let replicas = count(**replicas, "complete replica");
                write!(f, "wait for {replicas} of {}", self.stream)
            }
            None => write!(f, "wait until all replicas of {} are complete", self.stream),
        }
    }
}

impl Action for WaitReplicas {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        if let Some(replicas) = &self.replicas {
            replicas.in_range(1..=MAX_REPLICAS, "replicas")?;
        }
        scope.stream(&self.stream).map(drop)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let spec = context.stream(&self.stream)?;
        let own = self.replicas.as_ref();
        let own = own.map(|replicas| usize::try_from(**replicas).unwrap_or(usize::MAX));
        let complete = until(*self.within, || async {
            let wanted = own.unwrap_or(spec.replicas);
            let seen = is_complete(context, spec, wanted).await;
            let is_fixed = own.or(spec.expected_replicas).is_some();
            if is_fixed || matches!(seen, Probe::Ready(())) {
                return seen;
            }
            match configured_replicas(context, spec).await {
                Some(configured) if configured != wanted => {
                    is_complete(context, spec, configured).await
                }
                Some(_) | None => seen,
            }
        });
        complete.await.map_err(failed)?;
        let stream = (*self.stream).clone();
        context.record(Event::Recovered { stream });
        let members = context.members(&self.stream).await?;
        context.note(format!(
            "{} is on {}",
            self.stream,
            members.all().join(", ")
        ));
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<String> {
        plan.settle()
            .then(|| format!(r#"{{ stream = "{}" }}"#, ClusterPlan::STREAM))
    }
}

/// The number of replicas in the current configuration, which earlier steps can have changed. Unknown without a leader.
async fn configured_replicas(context: &DrillContext<'_>, spec: &StreamSpec) -> Option<usize> {
    // Without a leader, the request would have no response for seconds.
    leader_state(context.cluster(), &spec.name).await.ok()?;
    let connection = context.connection_to(&spec.name).await.ok()?;
    let info = connection.stream_info(&spec.name).await.ok()?;
    usize::try_from(info.config["num_replicas"].as_u64()?).ok()
}
