//! Polls all nodes while a drill runs, and records what they report. Progress and reports show it; checkers
//! never take it as proof of a stored message, because servers report wrong states during failures.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_harness::{Cluster, JetStreamView, Node, NodeState};
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::checker::Activity;
use crate::environment::context::DrillContext;
use crate::history::{
    AccountFact, Event, NodeObservation, NodeStatus, Observation, ReplicaObservation,
    StreamObservation,
};

const INTERVAL: Duration = Duration::from_millis(500);
/// A node that needs longer counts as silent, so that the next poll is not late.
const RESPONSE_WITHIN: Duration = Duration::from_millis(400);

/// What a node reports, or why it reports nothing.
type View = Result<JetStreamView, NodeStatus>;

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
        let (cluster, mut streams, mut consumers) = (self.cluster(), Vec::new(), BTreeSet::new());
        for stream in &self.setup.streams {
            streams.push(stream.name.clone());
            consumers
                .extend((stream.all_consumers()).map(|name| (stream.name.clone(), name.clone())));
        }
        let mut of_apps = BTreeSet::new();
        for app in self.apps.all() {
            of_apps.extend(app.activity(|activity| activity.streams.clone()));
            let durable = app.activity(Activity::durable_consumers).into_iter();
            consumers.extend(durable.map(|one| (one.stream, one.name)));
        }
        of_apps.retain(|name| !streams.contains(name));
        streams.extend(of_apps);
        let nodes = cluster.nodes();
        let views = join_all(nodes.iter().map(request_view)).await;
        // A slow node may lead any consumer.
        if !(views.iter()).any(|view| matches!(view, Err(NodeStatus::Unresponsive))) {
            consumers.retain(|consumer| has_leader(cluster, &views, consumer));
            if consumers != last.consumers {
                last.consumers.clone_from(&consumers);
                let consumers = consumers.into_iter().collect();
                let fact = AccountFact::ConsumersObserved { consumers };
                self.recorder.history.record(Event::Account { fact });
            }
        }
        let seen = observe(cluster, &nodes, &views, &streams);
        if seen != last.cluster {
            last.cluster.clone_from(&seen);
            self.record(Event::ClusterObserved { seen: seen.clone() });
        }
        seen
    }
}

/// Whether a node reports that it leads a consumer which is not paused. The views are in the order of the nodes.
fn has_leader(cluster: &Cluster, views: &[View], (stream, name): &(String, String)) -> bool {
    let account = &cluster.stream_credentials(stream).account;
    cluster.nodes().iter().zip(views).any(|(node, view)| {
        let own = view
            .as_ref()
            .ok()
            .and_then(|view| view.stream_view(account, stream));
        let mut consumers = own.iter().flat_map(|own| &own.consumer_detail);
        consumers.any(|one| {
            one.name == *name
                && !one.paused
                && (one.cluster.as_ref()).is_none_or(|group| group.leader == node.name())
        })
    })
}

fn observe(
    cluster: &Cluster,
    nodes: &[Node<'_>],
    views: &[View],
    streams: &[String],
) -> Observation {
    let replica = |stream: &str, node: &Node<'_>, view: &JetStreamView| {
        let account = &cluster.stream_credentials(stream).account;
        let own = view.stream_view(account, stream)?;
        Some(ReplicaObservation {
            node: node.name().to_owned(),
            leads: view.leads(own, node.name()),
            messages: own.state.messages,
            first_sequence: own.state.first_seq,
            last_sequence: own.state.last_seq,
        })
    };
    let of_stream = |stream: &String| StreamObservation {
        stream: stream.clone(),
        replicas: nodes
            .iter()
            .zip(views)
            .filter_map(|(node, view)| replica(stream, node, view.as_ref().ok()?))
            .collect(),
    };
    let of_node = |(node, view): (&Node<'_>, &View)| NodeObservation {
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
        nodes: nodes.iter().zip(views).map(of_node).collect(),
        streams: streams.iter().map(of_stream).collect(),
    }
}

async fn request_view(node: &Node<'_>) -> View {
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
