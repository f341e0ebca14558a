//! Reduces the evidence and the diagnoses to what the planner needs, and says in a sentence what has happened.

use std::collections::BTreeMap;

use crate::diagnosis::{Diagnoses, Diagnosis, list};
use crate::outage::{GroupState, MetaState, Need, Outage, ServerState, StreamState};
use crate::problem::Problem;
use crate::result::{Condition, NodeState};
use crate::situation::Situation;
use lifeboat_engine::internal::survey::SeenStream;
use lifeboat_model::internal::config::Storage;
use lifeboat_model::internal::count;

pub(crate) fn assess(situation: &Situation, diagnoses: &Diagnoses) -> Outage {
    let meta = if situation.lacks_meta_quorum() {
        MetaState::NoQuorum
    } else if situation.call().is_led() {
        MetaState::Led
    } else {
        MetaState::Leaderless
    };
    let streams = diagnoses
        .iter()
        .map(|(key, diagnosis)| (key.clone(), assess_stream(diagnosis, situation.seen(key))));
    Outage {
        servers: assess_servers(situation),
        meta,
        can_lower_quorums: situation.can_lower_quorums(),
        may_overwrite: may_overwrite(situation),
        has_silent_region: !situation
            .regions
            .is_subset(&situation.call().origin().clusters),
        stragglers: situation.observed.health.stragglers.clone(),
        has_unusable_account: situation.has_unusable_account(),
        detached_servers: situation.detached_servers().into_iter().collect(),
        full_accounts: situation.full_accounts(),
        streams: streams.collect(),
    }
}

fn assess_servers(situation: &Situation) -> BTreeMap<String, ServerState> {
    // These include the members that no server can name.
    let undecided = situation.undecided().into_iter();
    let mut servers: BTreeMap<_, _> = undecided.map(|node| (node, ServerState::Silent)).collect();
    for (node, state) in &situation.nodes {
        let state = match state {
            NodeState::Lost => ServerState::Lost,
            NodeState::Silent => ServerState::Silent,
            NodeState::Slow | NodeState::CutOff => ServerState::Slow,
            NodeState::JetstreamOff => ServerState::JetstreamOff,
            _ if situation.empty_servers.contains(node) => ServerState::Empty,
            _ if situation.obstacle_on(node).is_some() => ServerState::Full,
            NodeState::Responding | NodeState::NoMember => ServerState::Working,
        };
        servers.insert(node.clone(), state);
    }
    servers
}

fn assess_stream(diagnosis: &Diagnosis, seen: Option<&SeenStream>) -> StreamState {
    let group = if diagnosis.missing.contains(&Condition::Quorum) {
        GroupState::NoQuorum
    } else if diagnosis.missing.contains(&Condition::NodeRemoval) {
        GroupState::Reduced
    } else {
        GroupState::Complete
    };
    StreamState {
        need: diagnosis.need,
        nodes: diagnosis.nodes.clone(),
        holders: seen
            .into_iter()
            .flat_map(SeenStream::holders)
            .cloned()
            .collect(),
        is_in_memory: seen.is_some_and(|seen| seen.store() == Storage::Memory),
        group,
        has_single_consumer: seen.is_some_and(|seen| seen.single_consumers().next().is_some()),
        lacks_servers: diagnosis.new_nodes.is_some(),
    }
}

/// Servers that have started empty have no streams, or have begun them again.
fn may_overwrite(situation: &Situation) -> bool {
    let mut streams = situation.observed.last.streams.iter();
    situation.observed.last.streams.is_empty()
        || streams.any(|(key, seen)| {
            let has_absent_peer = seen.peers.len() > seen.replicas.len();
            let has_begun_again = situation.has_begun_after_restart(seen)
                && !have_peers_kept_messages(situation, seen);
            has_absent_peer && (situation.has_certain_loss(key) || has_begun_again)
        })
}

/// A stream that was never used looks emptied. Older messages of another stream on the same servers show that it was not.
fn have_peers_kept_messages(situation: &Situation, stream: &SeenStream) -> bool {
    let mut neighbours = situation
        .observed
        .last
        .streams
        .values()
        .filter(|other| other.peers == stream.peers);
    neighbours.any(|other| {
        other.replicas.iter().all(|(node, replica)| {
            let times = replica.first_time_ns.zip(situation.starts_ns.get(node));
            replica.state.messages > 0
                && times.is_some_and(|(first_ns, start_ns)| first_ns < *start_ns)
        })
    })
}

/// Returns the first sentence of the result, unless the outage has no problem.
pub(crate) fn summarize(outage: &Outage) -> Option<String> {
    use crate::outage::ServerState::{Full, JetstreamOff, Lost, Silent, Slow};
    let servers = |states: &[ServerState]| list(&outage.servers_in(states));
    let cause = match Problem::of(outage) {
        Problem::AbsentServers => format!(
            "JetStream does not respond on {}",
            servers(&[Silent, Slow, JetstreamOff])
        ),
        Problem::UnusableAccounts => String::from("The servers can't use an account"),
        Problem::IrremovableServers | Problem::LostServers => {
            format!("The cluster has lost {}", servers(&[Lost]))
        }
        Problem::FullServers => {
            format!("There is no room for messages on {}", servers(&[Full]))
        }
        Problem::FullAccounts => String::from("An account has reached its storage limit"),
        Problem::NoMetaLeader => {
            String::from("All servers respond, but the meta group has no leader")
        }
        Problem::NoStreams => String::from("The servers work, but have no streams"),
        Problem::None => format!("The servers work, but {}", summarize_streams(outage)?),
    };
    Some(match outage.meta {
        MetaState::NoQuorum => format!("{cause}, so the meta group has no quorum."),
        MetaState::Led | MetaState::Leaderless => format!("{cause}."),
    })
}

fn summarize_streams(outage: &Outage) -> Option<String> {
    use crate::outage::Basis::{Fact, Suspicion};
    let table: [(&[Need], &str); 5] = [
        (
            &[Need::Restore(Fact), Need::Salvage(Fact), Need::Backup],
            "the messages are gone from",
        ),
        (
            &[
                Need::Restore(Suspicion),
                Need::Salvage(Suspicion),
                Need::Choice,
            ],
            "you have to decide about the messages of",
        ),
        (
            &[Need::Positions, Need::Acceptance],
            "consumers are gone or have started again in",
        ),
        (&[Need::Room], "there is no room in"),
        (
            &[Need::Restart, Need::Time, Need::NewReplica, Need::Attention],
            "something may be wrong with",
        ),
    ];
    let clauses = table.into_iter().filter_map(|(needs, problem)| {
        let streams = outage.streams_needing(needs).len() as u64;
        (streams > 0).then(|| format!("{problem} {}", count(streams, "stream")))
    });
    clauses.reduce(|sentence, clause| format!("{sentence}, and {clause}"))
}
