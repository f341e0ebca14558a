//! The standard faults of servers, each with its recovery.

use std::time::Duration;

use lifeboat_harness::Node;
use lifeboat_wait::until;

use crate::environment::context::DrillContext;
use crate::environment::observation::replicas_complete;
use crate::environment::step_error::{Outcome, failed, not_run};
use lifeboat_spec::internal::{Fault, NodeSelector, StreamSpec};

const RECOVERS_WITHIN: Duration = Duration::from_secs(90);
/// With fewer replicas, a stream has no leader until its server is back.
const ELECTING_REPLICAS: usize = 3;

impl DrillContext<'_> {
    /// `busy` is the stream of the message that is held back.
    pub(super) async fn break_and_recover(&self, fault: Fault, busy: Option<String>) -> Outcome {
        let streams = self.streams_of_apps();
        // A lost disk shows the weakest stream, and the other faults hit the one in use.
        let target = streams.iter().min_by_key(|stream| {
            (
                (fault == Fault::LostDisk).then_some(stream.replicas),
                Some(&stream.name) != busy.as_ref(),
            )
        });
        let target = target.ok_or_else(|| not_run("the applications use no stream"))?;
        let leader = self
            .node(&NodeSelector::LeaderOf(target.name.clone()))
            .await?;
        let mut nodes = self.cluster().running();
        if fault == Fault::RollingRestart {
            nodes.sort_by_key(|node| node.name() != leader.name());
            for node in nodes {
                let stop = async |node: &Node<'_>| node.stop().await.map_err(not_run);
                self.inject_fault("stop", &selector_of(&node), None, stop)
                    .await?;
                self.bring_back(&[node], &streams).await?;
            }
            return Ok(());
        }
        if fault == Fault::FullRestart {
            self.check_alive().await?;
            self.kill_together(&nodes, None, false).await?;
            return self.bring_back(&nodes, &streams).await;
        }
        self.kill(&selector_of(&leader), None, fault == Fault::LostDisk)
            .await?;
        self.apps.faults().release();
        if target.replicas >= ELECTING_REPLICAS {
            self.wait_for_replicas(target, target.replicas - 1).await?;
        }
        self.bring_back(&[leader], &streams).await
    }

    async fn bring_back(&self, nodes: &[Node<'_>], streams: &[StreamSpec]) -> Outcome {
        self.apps.faults().release();
        for node in nodes {
            node.start()
                .await
                .map_err(|error| self.start_error(error))?;
        }
        self.cluster().wait_ready(RECOVERS_WITHIN).await?;
        // A single replica can be gone for good, which the checker reports.
        for stream in streams.iter().filter(|stream| stream.replicas > 1) {
            self.wait_for_replicas(stream, stream.replicas).await?;
        }
        Ok(())
    }

    async fn wait_for_replicas(&self, stream: &StreamSpec, replicas: usize) -> Outcome {
        let complete = until(RECOVERS_WITHIN, || {
            replicas_complete(self.cluster(), stream, replicas)
        });
        complete
            .await
            .map_err(|timed_out| failed(format!("{} did not recover: {timed_out}", stream.name)))
    }
}

fn selector_of(node: &Node<'_>) -> NodeSelector {
    NodeSelector::Name(node.name().to_owned())
}
