//! Records which nodes hold and lead the streams of a lab. The servers choose them at random, so a
//! drill that repeats the lab needs them.

use std::collections::{BTreeMap, BTreeSet};

use toml::{Table, Value};

use crate::environment::DrillContext;
use crate::history::{Observation, StreamObservation};
use crate::scenario::{ScenarioRecorder, TypedStep};
use crate::steps::STEPS;

/// Steps after which the servers may place replicas on other nodes.
const PLACING_STEPS: [&str; 10] = [
    "apply_config",
    "begin_restore",
    "delete_stream",
    "end_restore",
    "peer_remove",
    "restore",
    "restore_account",
    "restore_system",
    "stream_peer_remove",
    "update",
];

pub(super) type Nodes = BTreeMap<String, Vec<String>>;

/// What a drill that runs the recorded scenario has in common with the lab.
#[derive(Debug, Default)]
pub(super) struct PlacementRecorder {
    has_started: bool,
    /// Streams with their replicas on the same nodes.
    placed: BTreeSet<String>,
    leaders: BTreeMap<String, String>,
}

impl PlacementRecorder {
    /// Drops leaders that have changed. In a drill another node may follow them.
    pub(super) fn observe(&mut self, seen: &Observation) {
        self.leaders.retain(|stream, leader| {
            let stream = seen.streams.iter().find(|one| one.stream == *stream);
            stream.is_some_and(|stream| leader_of(stream).as_ref() == Some(leader))
        });
    }

    /// Finds the nodes of the streams that may be elsewhere in a drill, starting with the leader.
    pub(super) async fn locate(&self, context: &DrillContext<'_>, seen: &Observation) -> Nodes {
        let mut nodes = Nodes::new();
        // A drill lacks the streams that clients have created.
        let streams = (seen.streams.iter())
            .filter(|stream| stream.leader().is_some() && context.stream(&stream.stream).is_ok());
        for stream in streams.map(|stream| &stream.stream) {
            if !self.placed.contains(stream)
                && let Ok(members) = context.cluster().stream_members(stream).await
                && let Some(leader) = members.leader
            {
                let members = std::iter::once(leader).chain(members.followers);
                let names = members.map(|node| context.names.of(&node)).collect();
                nodes.insert(stream.clone(), names);
            }
        }
        nodes
    }

    /// Records what a drill needs before a step, so that the step concerns the same nodes. `seen` and `nodes` describe
    /// the cluster before the step.
    pub(super) fn record(
        &mut self,
        context: &DrillContext<'_>,
        recorder: &mut ScenarioRecorder,
        step: &TypedStep,
        seen: &Observation,
        nodes: &Nodes,
    ) {
        // A failover starts with other nodes.
        if seen.nodes.len() == 1 || context.clusters.has_failed_over() {
            return;
        }
        self.observe(seen);
        let names: Vec<_> = seen
            .nodes
            .iter()
            .map(|node| context.names.of(&node.node))
            .collect();
        let is_fault = STEPS
            .iter()
            .any(|kind| kind.is_fault && kind.name == step.name());
        let depends_on_nodes = is_fault || step.mentions(&names);
        let depends_on_leaders = is_fault || step.name() == "step_down";
        for stream in &seen.streams {
            let (name, leader) = (&stream.stream, leader_of(stream));
            if let Some(nodes) = nodes.get(name)
                && (depends_on_nodes || !self.has_started)
            {
                if self.has_started {
                    let nodes = Value::from(nodes.clone());
                    recorder.push(&typed("name_replicas", name, "nodes", nodes));
                } else {
                    recorder.place_stream(name, nodes);
                    self.leaders
                        .extend(leader.clone().map(|leader| (name.clone(), leader)));
                }
                self.placed.insert(name.clone());
            }
            if let Some(leader) = leader
                && depends_on_leaders
                && self.placed.contains(name)
                && !self.leaders.contains_key(name)
            {
                let to = Value::from(context.names.of(&leader));
                recorder.push(&typed("step_down", name, "to", to));
                self.leaders.insert(name.clone(), leader);
            }
        }
        self.has_started = true;
        if step.name() == "step_down"
            && let (Some(stream), Some(to)) = (step.field("stream"), step.field("to"))
        {
            self.leaders
                .insert(stream.to_owned(), context.names.node(to));
        }
        if PLACING_STEPS.contains(&step.name()) {
            self.placed.clear();
        }
    }
}

fn leader_of(stream: &StreamObservation) -> Option<String> {
    stream.leader().map(|replica| replica.node.clone())
}

fn typed(step: &str, stream: &str, key: &str, value: Value) -> TypedStep {
    let fields = [("stream", Value::from(stream)), (key, value)];
    let fields = fields.map(|(key, value)| (key.to_owned(), value));
    TypedStep::new(step, Value::Table(Table::from_iter(fields)))
}
