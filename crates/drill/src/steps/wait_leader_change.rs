//! Waits for a new leader.

use std::time::Instant;

use lifeboat_wait::{Probe, until};

use super::prelude::*;

/// Wait until another node leads a stream
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WaitLeaderChange {
    /// Stream to wait for
    stream: At<String>,
    /// The previous leader
    not: At<NodeSelector>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for WaitLeaderChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "wait for a new leader of {} instead of {}",
            self.stream, self.not
        )
    }
}

impl Action for WaitLeaderChange {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream)?;
        if !matches!(*self.not, NodeSelector::Name(_)) {
            let message = "this would be the new leader; name the previous one with `as` before, and use that name";
            return Err(self.not.error(message));
        }
        scope.node(&self.not)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let previous = context.select(&self.not).await?;
        let stream = &*self.stream;
        let started = Instant::now();
        // The majority is asked: a partitioned leader still considers itself the leader.
        let elected = until(*self.within, || async {
            match context.cluster().stream_members(stream).await {
                Ok(members) => match members.leader {
                    Some(leader) if leader != previous => Probe::Ready(leader),
                    Some(leader) => Probe::Pending(format!("{leader} leads")),
                    None => Probe::Pending(String::from("no leader")),
                },
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        let leader = elected.await.map_err(failed)?;
        let after = started.elapsed();
        context.note(format!("{leader} leads {stream} after {after:.1?}"));
        Ok(())
    }
}
