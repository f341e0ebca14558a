//! Prepares the final read: waits until the replicas of each stream are equal, and finds their nodes.

use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use lifeboat_harness::{Error as HarnessError, Node, NodeState};
use lifeboat_wait::{Probe, until};

use super::absence::is_stream_absent;
use super::cleanup::{CLEANUP_PATIENCE, wait_until_consumed};
use crate::environment::{
    DrillContext, have_same_end, holders, is_complete, is_on_no_server, newest_in_first_cluster,
    replicas_equal, running_members,
};
use crate::history::{AccountFact, Event};
use lifeboat_model::internal::RetentionPolicy;
use lifeboat_spec::internal::StreamSpec;

/// How long replicas may take to become equal at the end, and consumers may make no progress. Elections and catching up take
/// less, even on a busy machine.
pub(super) const PATIENCE: Duration = Duration::from_secs(45);
/// The same after a failed step, which has had its own time limit, and has decided the result.
pub(super) const PATIENCE_AFTER_FAILURE: Duration = Duration::from_secs(10);
/// The time for a stream whose turn comes after the others have used up the patience.
const LAST_CHANCE: Duration = Duration::from_secs(5);
const STREAMS_AT_ONCE: usize = 8;
const STREAM_NOT_FOUND: u32 = 10059;

/// A stream after the drill has waited for its replicas.
pub(super) struct SettledStream {
    pub(super) spec: StreamSpec,
    /// The running nodes with its replicas.
    pub(super) nodes: Vec<String>,
    /// If its members are unknown: the nodes that Kubernetes has failed to start. Their volumes can have replicas.
    pub(super) absent_nodes: Vec<String>,
    /// Whether its replicas became complete and equal.
    pub(super) is_settled: bool,
    /// Whether the running servers show that it does not exist.
    pub(super) is_missing: bool,
}

pub(super) fn patience(context: &DrillContext<'_>) -> Duration {
    match context.intent.lock().has_failed_step() {
        true => PATIENCE_AFTER_FAILURE,
        false => PATIENCE,
    }
}

/// Waits until the replicas of each stream are equal, and returns which nodes hold them. If they do not become equal
/// within [`PATIENCE`], or [`CLEANUP_PATIENCE`] for consumed messages, the checkers find it in their content.
pub(super) async fn settle(
    context: &DrillContext<'_>,
    streams: &[StreamSpec],
) -> Vec<SettledStream> {
    let deadline = Instant::now() + patience(context);
    // A drill can end before the step that creates a stream.
    let created = streams
        .iter()
        .filter(|stream| context.intent.lock().has_stream(&stream.name));
    let settling = created.map(|stream| Box::pin(settle_stream(context, stream, deadline)));
    futures_util::stream::iter(settling)
        .buffered(STREAMS_AT_ONCE)
        .collect()
        .await
}

async fn settle_stream(
    context: &DrillContext<'_>,
    stream: &StreamSpec,
    deadline: Instant,
) -> SettledStream {
    let patience = deadline
        .saturating_duration_since(Instant::now())
        .max(LAST_CHANCE);
    let name = &stream.name;
    let is_absent = is_stream_absent(context, name).await;
    // Stopped servers change nothing, however long the drill waits.
    let can_settle = !is_absent && !context.cluster().running().is_empty();
    let is_settled = can_settle && wait_until_equal(context, stream, patience).await;
    record_bounds(context, name).await;
    if stream.has_standby {
        record_first_cluster(context, stream).await;
    }
    let mut absent_nodes = Vec::new();
    let members = match context.cluster().stream_members(name).await {
        Ok(members) => Some(running_members(context.cluster(), &members)),
        Err(HarnessError::Rejected { err_code, .. }) if err_code == STREAM_NOT_FOUND => None,
        Err(error) => {
            context.note(format!("the replicas of {name} are unknown: {error}"));
            if let Some(release) = context.clusters.release() {
                absent_nodes = release.absent_servers();
            }
            Some(find_copies(context, name).await)
        }
    };
    let is_missing = match &members {
        Some(nodes) => nodes.is_empty() && is_in_no_memory(context, stream).await,
        None => true,
    };
    if is_missing {
        let stream = name.clone();
        context.record(Event::StreamMissing { stream });
    }
    let nodes = members.unwrap_or_default();
    let mut others = holders(context.cluster(), name).await.unwrap_or_default();
    others.retain(|node| !nodes.contains(node));
    if !others.is_empty() {
        let others = others.join(", ");
        context.note(format!("{others} have copies of {name} but are no members"));
    }
    absent_nodes.retain(|node| !nodes.contains(node));
    SettledStream {
        spec: stream.clone(),
        nodes,
        absent_nodes,
        is_settled,
        is_missing,
    }
}

/// Returns whether the replicas of a stream became complete and equal.
async fn wait_until_equal(
    context: &DrillContext<'_>,
    stream: &StreamSpec,
    patience: Duration,
) -> bool {
    let name = &stream.name;
    let is_settled = async || match is_complete(context, stream, stream.replicas).await {
        Probe::Ready(()) => replicas_equal(context.cluster(), name).await,
        pending @ Probe::Pending(_) => pending,
    };
    let removes_messages = match stream.retention.policy {
        RetentionPolicy::Limits => false,
        RetentionPolicy::WorkQueue => !stream.consumers.is_empty(),
        RetentionPolicy::Interest => stream.all_consumers().next().is_some(),
    };
    let is_consumed = removes_messages && !context.intent.lock().has_failed_step();
    if is_consumed {
        wait_until_consumed(context, stream).await;
    }
    let mut settled = until(patience, is_settled).await;
    if settled.is_err() && is_consumed && have_same_end(context.cluster(), stream).await {
        context.note(format!(
            "waiting for the servers to remove the consumed messages of {name}"
        ));
        settled = until(CLEANUP_PATIENCE.saturating_sub(PATIENCE), is_settled).await;
    }
    if let Err(timed_out) = &settled {
        context.note(format!(
            "the replicas of {name} did not become equal: {timed_out}"
        ));
    }
    settled.is_ok()
}

/// Finds the nodes with a copy of a stream whose members are unknown, because there is no meta leader.
async fn find_copies(context: &DrillContext<'_>, stream: &str) -> Vec<String> {
    // On a busy machine, a server may not respond in time.
    let found = until(PATIENCE, || async {
        match holders(context.cluster(), stream).await {
            Ok(copies) => Probe::Ready(copies),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    found.await.unwrap_or_else(|timed_out| {
        context.note(format!("no replica of {stream} was found: {timed_out}"));
        Vec::new()
    })
}

/// Whether a stream is in memory, and no server has it. The disks decide this for the other streams, after the servers have
/// stopped.
async fn is_in_no_memory(context: &DrillContext<'_>, stream: &StreamSpec) -> bool {
    if context.clusters.is_on_readable_disks(stream) {
        return false;
    }
    for cluster in context.clusters.all() {
        let is_paused = |node: &Node<'_>| matches!(node.state(), Ok(NodeState::Paused));
        if cluster.nodes().iter().any(is_paused) || !is_on_no_server(cluster, &stream.name).await {
            return false;
        }
    }
    true
}

/// Records the first and last sequence that the leader reports. Evicted messages are outside of them.
pub(super) async fn record_bounds(context: &DrillContext<'_>, stream: &str) {
    let connection = match context.connection_to(stream).await {
        Ok(connection) => connection,
        Err(error) => return context.note(error.reason().to_owned()),
    };
    // A stream without a leader is reported elsewhere.
    if let Ok(info) = connection.stream_info(stream).await {
        context.record(Event::StreamBounds {
            stream: stream.to_owned(),
            first_sequence: info.state.first_seq,
            last_sequence: info.state.last_seq,
            bytes: Some(info.state.bytes),
        });
        if let Some(at) = info
            .created
            .filter(|_| must_keep_creation_time(context, stream))
        {
            let stream = stream.to_owned();
            let fact = AccountFact::CreationTime { stream, at };
            context.record(Event::Account { fact });
        }
    }
}

/// A cluster takes the time from its meta group, which gives old files a new time when it is rebuilt. So only updates are
/// checked there. The clocks of pods differ.
fn must_keep_creation_time(context: &DrillContext<'_>, stream: &str) -> bool {
    let is_standalone = context.cluster().nodes().len() == 1;
    let intent = context.intent.lock();
    intent.is_original(stream)
        && (is_standalone || intent.was_changed(stream))
        && !context.setup.is_on_kubernetes()
}

/// Records the newest message of a stream in the first cluster, if that runs again after a failover.
async fn record_first_cluster(context: &DrillContext<'_>, stream: &StreamSpec) {
    let newest = until(PATIENCE, || async {
        match newest_in_first_cluster(context, stream).await {
            Ok(newest) => Probe::Ready(newest),
            Err(error) => Probe::Pending(error),
        }
    });
    match newest.await {
        Ok(Some(newest)) => context.record(Event::NewestInFirstCluster {
            stream: stream.name.clone(),
            id: newest.id().to_owned(),
        }),
        Ok(None) => {}
        Err(timed_out) => context.record(Event::DrillAborted {
            reason: format!("{} in the first cluster: {timed_out}", stream.name),
        }),
    }
}
