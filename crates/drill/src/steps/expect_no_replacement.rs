//! Expects that a stream gets no new replica.

use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;

use super::prelude::*;
use crate::environment::{holders, running_members};
use lifeboat_spec::internal::Time;

const INTERVAL: Duration = Duration::from_millis(500);

/// Expect that no other node becomes a replica of a stream for some time
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExpectNoReplacement {
    /// Stream to observe
    stream: At<String>,
    /// How long to observe it
    #[serde(rename = "for")]
    duration: Time,
}

impl fmt::Display for ExpectNoReplacement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (stream, duration) = (&self.stream, *self.duration);
        write!(
            f,
            "expect for {duration:?} that {stream} gets no new replica"
        )
    }
}

impl Action for ExpectNoReplacement {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream).map(drop)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let (stream, duration) = (&*self.stream, *self.duration);
        let cluster = context.cluster();
        let known = context.members(stream).await?.all();
        context.note(format!("{stream} is on {}", known.join(", ")));
        let started = Instant::now();
        let mut has_members = false;
        while started.elapsed() < duration {
            pause_for(INTERVAL.min(duration)).await;
            let Ok(mut nodes) = holders(cluster, stream).await else {
                continue;
            };
            if let Ok(members) = cluster.stream_members(stream).await {
                nodes.extend(running_members(cluster, &members));
                has_members = true;
            }
            if let Some(new) = nodes.iter().find(|name| !known.contains(name)) {
                let after = started.elapsed();
                return Err(failed(format!("{new} became a replica after {after:.1?}")));
            }
        }
        // A spare that exited meanwhile could not have become a replica.
        context.check_alive().await?;
        if !has_members {
            return Err(not_run(format!(
                "no server reported the replicas of {stream}"
            )));
        }
        Ok(())
    }
}
