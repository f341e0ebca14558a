//! Waits until a stream accepts no messages.

use std::time::{Duration, Instant};

use lifeboat_wait::{Probe, until};

use super::prelude::*;

/// A stream without an acknowledgement for that long is unavailable.
const UNAVAILABLE_FOR: Duration = Duration::from_secs(1);

/// Wait until a stream acknowledges no more messages of the workload
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WaitUnavailable {
    /// Stream to wait for
    stream: At<String>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for WaitUnavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "wait until {} is unavailable", self.stream)
    }
}

impl Action for WaitUnavailable {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.published_stream(&self.stream)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let publisher = &context.any_publisher(&self.stream)?;
        if context.setup.workload.rate == 0 {
            let reason = "without a workload nothing shows that a stream is unavailable: use `expect_rejection`";
            return Err(not_run(reason));
        }
        let counters = publisher.counters();
        let not_acknowledged = || counters.rejected.get() + counters.unknown.get();
        let mut last_change = Instant::now();
        let mut before = (counters.acknowledged.get(), not_acknowledged());
        until(*self.within, || {
            if counters.acknowledged.get() != before.0 {
                before = (counters.acknowledged.get(), not_acknowledged());
                last_change = Instant::now();
            }
            let silence = last_change.elapsed();
            // Without an attempt, the silence means nothing.
            let was_tried = not_acknowledged() > before.1;
            async move {
                if silence >= UNAVAILABLE_FOR && was_tried {
                    Probe::Ready(())
                } else {
                    Probe::Pending(format!("the last acknowledgement was {silence:.1?} ago"))
                }
            }
        })
        .await
        .map_err(|timed_out| failed(format!("{} is still available: {timed_out}", self.stream)))
    }
}
