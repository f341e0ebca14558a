//! Polls all nodes while a drill runs, and records what they report. Progress and reports show it; checkers
//! only date a recovery by it, because servers report wrong states during failures.

use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_harness::{Cluster, JetStreamView, Node, NodeState};
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::environment::context::DrillContext;
use crate::history::{
    Event, NodeObservation, NodeStatus, Observation, ReplicaObservation, StreamObservation,
};
use crate::spec::StreamSpec;

const INTERVAL: Duration = Duration::from_millis(500);
/// A node that needs longer counts as silent, so that the next poll is not late.
const RESPONSE_WITHIN: Duration = Duration::from_millis(400);

impl DrillContext<'_> {
    /// Polls all nodes until it is dropped.
    pub(crate) async fn poll_continuously(&self) -> ! {
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.poll().await;
        }
    }

    /// Polls all nodes once, and records the observation if it differs from the last one.
    pub(crate) async fn poll(&self) -> Observation {
        let mut last = self.observation.lock().await;
        let seen = observe(self.cluster(), &self.setup.streams).await;
        if seen != *last {
            last.clone_from(&seen);
            self.record(Event::ClusterObserved { seen: seen.clone() });
        }
        seen
    }
}

async fn observe(cluster: &Cluster, streams: &[StreamSpec]) -> Observation {
    let nodes = cluster.nodes();
    let views = join_all(nodes.iter().map(request_view)).await;
    let account = &cluster.credentials().account;
    let replica = |stream: &str, node: &Node<'_>, view: &JetStreamView| {
        let own = view.stream_view(account, stream)?;
        Some(ReplicaObservation {
            node: node.name().to_owned(),
            leads: view.leads(own, node.name()),
            messages: own.state.messages,
            first_sequence: own.state.first_seq,
            last_sequence: own.state.last_seq,
        })
    };
    let of_stream = |stream: &StreamSpec| StreamObservation {
        stream: stream.name.clone(),
        replicas: nodes
            .iter()
            .zip(&views)
            .filter_map(|(node, view)| replica(&stream.name, node, view.as_ref().ok()?))
            .collect(),
    };
    let of_node = |(node, view): (&Node<'_>, &Result<JetStreamView, NodeStatus>)| NodeObservation {
        node: node.name().to_owned(),
        state: view
            .as_ref()
            .map_or_else(|state| *state, |_| NodeStatus::Running),
        leads_meta: view.as_ref().is_ok_and(|view| {
            let meta = view.meta_cluster.as_ref();
            meta.is_some_and(|meta| meta.leader == node.name())
        }),
    };
    Observation {
        nodes: nodes.iter().zip(&views).map(of_node).collect(),
        streams: streams.iter().map(of_stream).collect(),
    }
}

/// What a node reports, or why it reports nothing.
async fn request_view(node: &Node<'_>) -> Result<JetStreamView, NodeStatus> {
    match node.state() {
        Ok(NodeState::Running) => {}
        Ok(NodeState::Paused) => return Err(NodeStatus::Paused),
        Ok(_) | Err(_) => return Err(NodeStatus::Stopped),
    }
    let monitor = node.monitor().map_err(|_| NodeStatus::Unresponsive)?;
    match timeout(RESPONSE_WITHIN, monitor.jetstream()).await {
        Ok(Ok(view)) => Ok(view),
        Ok(Err(_)) | Err(_) => Err(NodeStatus::Unresponsive),
    }
}
