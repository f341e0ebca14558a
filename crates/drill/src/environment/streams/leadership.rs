//! Changes the leaders of streams and consumers.

use std::time::Duration;

use lifeboat_wait::{Probe, until};

use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, failed, not_run};

/// Servers before 2.11 can't be asked for a certain leader. Of three replicas each one is elected every other time.
const MAX_STEP_DOWNS: usize = 20;
/// An election takes up to nine seconds, and can fail.
const ELECTED_WITHIN: Duration = Duration::from_secs(30);

impl DrillContext<'_> {
    pub(crate) async fn step_down(&self, stream: &str) -> Outcome {
        let leader = self.cluster().step_down_stream(stream).await?;
        self.note(format!("{leader} is the new leader of {stream}"));
        Ok(())
    }

    /// Asks the leader of a consumer to step down until another node leads it.
    pub(crate) async fn step_down_consumer(&self, stream: &str, name: &str) -> Outcome {
        let consumer = self.connection_to(stream).await?.consumer(stream, name);
        if self.members(stream).await?.followers.is_empty() {
            return Err(not_run(format!(
                "{stream} has one replica, so no other node can lead {name}"
            )));
        }
        let current_leader = async || match consumer.leader().await {
            Ok(Some(leader)) => Probe::Ready(leader),
            Ok(None) => Probe::Pending(format!("{name} has no leader")),
            Err(error) => Probe::Pending(error.to_string()),
        };
        let former = until(ELECTED_WITHIN, &current_leader)
            .await
            .map_err(not_run)?;
        let elected = until(ELECTED_WITHIN, || async {
            match current_leader().await {
                Probe::Ready(leader) if leader == former => {
                    Probe::Pending(match consumer.step_down().await {
                        Ok(()) => format!("{former} still leads {name}"),
                        Err(error) => error.to_string(),
                    })
                }
                probe @ (Probe::Ready(_) | Probe::Pending(_)) => probe,
            }
        });
        let leader = elected.await.map_err(failed)?;
        self.note(format!("{leader} is the new leader of consumer {name}"));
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
