//! Which nodes hold a stream, and whether their replicas are complete. The `current` flag of servers is not used:
//! it was seen on replicas without a message.

use lifeboat_harness::{Cluster, NodeState, StreamMembers, StreamState};
use lifeboat_wait::Probe;

use lifeboat_spec::internal::StreamSpec;

/// The members of a stream whose servers run.
pub(crate) fn running_members(cluster: &Cluster, members: &StreamMembers) -> Vec<String> {
    let mut names = members.all();
    names.retain(|name| matches!(cluster.node(name).state(), Ok(NodeState::Running)));
    names
}

/// The running nodes with a copy of a stream in their store, members or not.
///
/// # Errors
/// If one of them does not respond, because it may have a copy.
pub(crate) async fn holders(
    cluster: &Cluster,
    stream: &str,
) -> lifeboat_harness::Result<Vec<String>> {
    let account = &cluster.stream_credentials(stream).account;
    let mut holders = Vec::new();
    for node in cluster.running() {
        let view = node.monitor()?.jetstream().await?;
        if view.stream(account, stream).is_some() {
            holders.push(node.name().to_owned());
        }
    }
    Ok(holders)
}

/// Whether all running servers respond, and none has a copy of a stream.
pub(crate) async fn is_on_no_server(cluster: &Cluster, stream: &str) -> bool {
    (holders(cluster, stream).await).is_ok_and(|nodes| nodes.is_empty())
}

/// Whether a stream has exactly `replicas` replicas, and each holds what the leader held a moment before and
/// nothing beyond what it holds a moment later. A replica that is ahead diverged from the leader.
///
/// Nodes are asked one after the other. Of a stream that evicts messages meanwhile, only the ends are compared.
pub(crate) async fn replicas_complete(
    cluster: &Cluster,
    stream: &StreamSpec,
    replicas: usize,
) -> Probe<()> {
    let evicts_messages = stream.retention.removes_messages();
    let complete = check_complete(cluster, &stream.name, evicts_messages, replicas);
    complete.await.map_or_else(Probe::Pending, Probe::Ready)
}

/// Returns the first difference, or why the replicas can't be compared.
pub(crate) async fn check_complete(
    cluster: &Cluster,
    stream: &str,
    evicts_messages: bool,
    replicas: usize,
) -> Result<(), String> {
    let (members, leader) = find_leader(cluster, stream).await?;
    let mut running = running_members(cluster, &members);
    // A partitioned replica may be complete, but it misses everything from now on.
    let reachable = cluster.reachable();
    running.retain(|name| reachable.iter().any(|node| node.name() == name));
    if running.len() != replicas {
        let names = running.join(", ");
        let count = running.len();
        return Err(format!(
            "{count} of {replicas} replicas are reachable ({names})"
        ));
    }
    let reference = state_on(cluster, &leader, stream).await?;
    let mut states = Vec::new();
    for node in &running {
        let own = state_on(cluster, node, stream).await?;
        let has_all = own.first_seq == reference.first_seq && own.messages >= reference.messages;
        let has_rest = evicts_messages && own.first_seq >= reference.first_seq;
        if own.last_seq < reference.last_seq || !(has_all || has_rest) {
            return Err(describe(node, &own, &reference));
        }
        states.push((node, own));
    }
    let later = state_on(cluster, &leader, stream).await?;
    let ahead = states.iter().find(|(_, own)| own.last_seq > later.last_seq);
    ahead.map_or(Ok(()), |(node, own)| Err(describe(node, own, &later)))
}

/// The state of a stream on its leader.
pub(crate) async fn leader_state(cluster: &Cluster, stream: &str) -> Result<StreamState, String> {
    let (_, leader) = find_leader(cluster, stream).await?;
    state_on(cluster, &leader, stream).await
}

/// Whether all running replicas of a stream hold as many messages as the leader, in the same range. Deletions reach the
/// followers later than the client. While clients publish, the replicas always differ.
pub(crate) async fn replicas_equal(cluster: &Cluster, stream: &str) -> Probe<()> {
    let equal = check_equal(cluster, stream).await;
    equal.map_or_else(Probe::Pending, Probe::Ready)
}

async fn check_equal(cluster: &Cluster, stream: &str) -> Result<(), String> {
    let (members, leader) = find_leader(cluster, stream).await?;
    let reference = state_on(cluster, &leader, stream).await?;
    for node in running_members(cluster, &members) {
        let own = state_on(cluster, &node, stream).await?;
        if !have_same_range(&own, &reference) {
            return Err(describe(&node, &own, &reference));
        }
    }
    Ok(())
}

/// With a limit, a replica that still replays deletions can already have the same count and end, so the start matters too.
/// Empty replicas report different starts.
fn have_same_range(one: &StreamState, other: &StreamState) -> bool {
    (one.messages, one.last_seq) == (other.messages, other.last_seq)
        && (one.messages == 0 || one.first_seq == other.first_seq)
}

/// Whether all replicas of a stream run, and have the same last sequence.
pub(crate) async fn have_same_end(cluster: &Cluster, stream: &StreamSpec) -> bool {
    let Ok(members) = cluster.stream_members(&stream.name).await else {
        return false;
    };
    let mut ends = Vec::new();
    for node in running_members(cluster, &members) {
        let state = state_on(cluster, &node, &stream.name).await;
        ends.extend(state.map(|state| state.last_seq));
    }
    ends.len() == stream.replicas && ends.iter().min() == ends.iter().max()
}

async fn find_leader(cluster: &Cluster, stream: &str) -> Result<(StreamMembers, String), String> {
    let members = cluster.stream_members(stream).await;
    let members = members.map_err(|error| error.to_string())?;
    let leader = members.leader.clone();
    let leader = leader.ok_or_else(|| format!("{stream} has no leader"))?;
    Ok((members, leader))
}

async fn state_on(cluster: &Cluster, node: &str, stream: &str) -> Result<StreamState, String> {
    let view = async { cluster.node(node).monitor()?.jetstream().await };
    let view = view.await.map_err(|error| error.to_string())?;
    let state = view.stream(&cluster.stream_credentials(stream).account, stream);
    state.ok_or_else(|| format!("{node} has no copy of {stream}"))
}

fn describe(node: &str, own: &StreamState, leader: &StreamState) -> String {
    format!(
        "{node} holds {} messages from sequence {} to {}, the leader {} from {} to {}",
        own.messages,
        own.first_seq,
        own.last_seq,
        leader.messages,
        leader.first_seq,
        leader.last_seq
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(messages: u64, first: u64, last: u64) -> StreamState {
        let mut state = StreamState::default();
        (state.messages, state.first_seq, state.last_seq) = (messages, first, last);
        state
    }

    #[test]
    fn replicas_with_different_starts_are_equal_only_if_they_are_empty() {
        assert!(have_same_range(
            &state(250, 295, 602),
            &state(250, 295, 602)
        ));
        assert!(!have_same_range(
            &state(250, 295, 602),
            &state(250, 351, 602)
        ));
        assert!(have_same_range(&state(0, 0, 0), &state(0, 1, 0)));
    }
}
