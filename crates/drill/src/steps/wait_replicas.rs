//! Waits until a stream has all its replicas.

use std::cell::Cell;

use lifeboat_wait::{Probe, until};
use serde_json::Map;

use super::prelude::*;
use crate::environment::{check_complete, is_complete, leader_state, read_replica_reports};
use crate::history::Shortfall;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{RemovalRules, count};
use lifeboat_spec::internal::{MAX_REPLICAS, StreamSpec};

/// Wait until a stream and its durable consumers have finished any move and have complete replicas, and its standby the same messages
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WaitReplicas {
    /// Stream to wait for
    stream: At<String>,
    /// Number of complete replicas [default: those of the configuration, or `expect.replicas`]
    #[schemars(range(min = 1, max = lifeboat_spec::internal::MAX_REPLICAS))]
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
        let wanted = self.replicas.as_ref();
        let wanted = wanted.map(|replicas| usize::try_from(**replicas).unwrap_or(usize::MAX));
        let has_recovered = Cell::new(false);
        let complete = until(*self.within, || async {
            let messages = match context.stream(&self.stream) {
                Ok(spec) => probe_declared(context, spec, wanted).await,
                Err(_) => probe_undeclared(context, &self.stream, wanted).await,
            };
            if let Probe::Pending(_) = messages {
                return messages;
            }
            if !has_recovered.replace(true) {
                let stream = (*self.stream).clone();
                context.record(Event::Recovered { stream });
            }
            probe_groups(context, &self.stream).await
        });
        complete.await.map_err(failed)?;
        let members = context.members(&self.stream).await?;
        context.note(format!(
            "{} is on {}",
            self.stream,
            members.all().join(", ")
        ));
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.settle()
            .then(|| json!({ "stream": ClusterPlan::STREAM }))
    }
}

/// A node that stops before a consumer has its leader and its replicas can take the only copy of the position along.
async fn probe_groups(context: &DrillContext<'_>, stream: &str) -> Probe<()> {
    let state = read_replica_reports(context.cluster()).await;
    let is_member = |node: &String| {
        state
            .replicas
            .iter()
            .any(|replica| replica.group.stream == stream && replica.members.contains(node))
    };
    if let Some((_, error)) = state.silent.iter().find(|(node, _)| is_member(node)) {
        return Probe::Pending(error.clone());
    }

    // The group grows only some time after a move has begun, and its new members then lag.
    if state.is_moving(stream) {
        return Probe::Pending(format!("stream {stream}: {}", Shortfall::Moving));
    }

    // The messages have shown whether the replicas of the stream itself are complete.
    let mut shortfalls = state.shortfalls().into_iter();
    match shortfalls.find(|(group, _)| group.stream == stream && group.consumer.is_some()) {
        Some((group, shortfall)) => Probe::Pending(format!("{group}: {shortfall}")),
        None => Probe::Ready(()),
    }
}

async fn probe_declared(
    context: &DrillContext<'_>,
    spec: &StreamSpec,
    wanted: Option<usize>,
) -> Probe<()> {
    let replicas = wanted.unwrap_or(spec.replicas);
    let seen = is_complete(context, spec, replicas).await;
    let is_fixed = wanted.or(spec.expected_replicas).is_some();
    if is_fixed || matches!(seen, Probe::Ready(())) {
        return seen;
    }
    let config = current_config(context, &spec.name).await;
    match config.as_ref().map(count_replicas) {
        Ok(configured) if configured != replicas => is_complete(context, spec, configured).await,
        Ok(_) | Err(_) => seen,
    }
}

/// Only the servers know the configuration of a stream that a client has created.
async fn probe_undeclared(
    context: &DrillContext<'_>,
    stream: &str,
    wanted: Option<usize>,
) -> Probe<()> {
    let complete = async {
        let config = current_config(context, stream).await?;
        let evicts_messages = RemovalRules::of(&config).can_remove_plain_messages();
        let replicas = wanted.unwrap_or_else(|| count_replicas(&config));
        check_complete(context.cluster(), stream, evicts_messages, replicas).await
    };
    complete.await.map_or_else(Probe::Pending, Probe::Ready)
}

/// Returns the configuration, which earlier steps can have changed.
async fn current_config(
    context: &DrillContext<'_>,
    stream: &str,
) -> std::result::Result<Map<String, Value>, String> {
    // Without a leader, the request would have no response for seconds.
    leader_state(context.cluster(), stream).await?;
    let connection = context.connection_to(stream).await;
    let connection = connection.map_err(|error| error.reason().to_owned())?;
    let info = connection.stream_info(stream).await;
    let config = info.map_err(|error| error.to_string())?.config;
    Ok(config.as_object().cloned().unwrap_or_default())
}

fn count_replicas(config: &Map<String, Value>) -> usize {
    usize::try_from(StreamConfig::of(config).replicas()).unwrap_or(usize::MAX)
}
