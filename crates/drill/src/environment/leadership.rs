//! Changes stream leaders.

use super::context::DrillContext;
use super::step_error::{Outcome, not_run};

/// Servers before 2.11 can't be asked for a certain leader. Of three replicas each one is elected every other time.
const MAX_STEP_DOWNS: usize = 20;

impl DrillContext<'_> {
    pub(crate) async fn step_down(&self, stream: &str) -> Outcome {
        let leader = self.cluster().step_down_stream(stream).await?;
        self.note(format!("{leader} is the new leader of {stream}"));
        Ok(())
    }

    /// Makes leaders of a stream step down until a node leads it.
    pub(crate) async fn make_leader(&self, stream: &str, node: &str) -> Outcome {
        for step_downs in 0.. {
            let members = self.members(stream).await?;
            if members.leader.as_deref() == Some(node) {
                return Ok(());
            }
            if !members.followers.iter().any(|follower| follower == node) {
                return Err(not_run(format!("{node} has no replica of {stream}")));
            }
            if step_downs == MAX_STEP_DOWNS {
                break;
            }
            self.step_down(stream).await?;
        }
        Err(not_run(format!(
            "{node} did not become the leader of {stream} after {MAX_STEP_DOWNS} elections"
        )))
    }
}
