//! The texts of the steps that need little more than a name.

use super::commands::Commands;
use crate::result::{Action, NodeState, Step};
use crate::task::{Command, MetaRequest, Task, line};
use lifeboat_client::internal::quote;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::survey::{Placement, Server};

/// Stands for the directory of a server that does not respond.
const SOME_STORE: &str = "STORE_DIR";
/// Empty servers that start within seconds of each other can elect each other.
const REPLACEMENT_PAUSE_SECONDS: u64 = 15;

pub(super) const STOP_CLIENTS: [&str; 2] = ["Stop the publishers and consumers of", "."];
pub(super) const SAVE_MEMORY: [&str; 2] = [
    "The next steps can empty",
    ", which only memory has. If `lifeboat backup stream` fails, read the messages with a consumer or with direct gets.",
];
pub(super) const FIND_BACKUPS: [&str; 2] = [
    "Find a backup of",
    ", or make one with `lifeboat salvage` from the lost disk or a damaged backup. Pass it to the triage with --backups.",
];
pub(super) const RAISE_LIMITS: [&str; 2] = [
    "Raise the limit of",
    " with `nats stream edit`. If a stream is meant to be full, pass --allow stream-full:STREAM to the triage.",
];
pub(super) const FIND_STREAMS: &str = "Pass a backup with --backups or --repo, or make one with `lifeboat salvage` from an old disk. If there is neither, create the streams again.";
pub(super) const FOLLOW_LINES: [&str; 2] = [
    "Do what the report about",
    " says. Before you delete a stream, back it up, or copy its disk.",
];

pub(super) fn check_node(node: &str, state: Option<NodeState>) -> Step {
    let text = match state {
        Some(NodeState::CutOff) => format!(
            "{node} runs, but does not reach the other servers. Repair the network, and do not remove it."
        ),
        Some(NodeState::Slow) => format!(
            "{node} runs, but responds too slowly. Check its load and its disk, and do not remove it. If it has thousands of streams, raise --time-limit."
        ),
        Some(_) | None => {
            let text = format!(
                "Find out why {node} does not respond. If its disk is intact, start it or repair its network."
            );
            return check_silent(node, state, text);
        }
    };
    Step::new(Action::CheckNode, text).on(node)
}

pub(super) fn check_disk(node: &str, state: Option<NodeState>) -> Step {
    let text = format!(
        "Find out whether {node} has its disk. Do not start it yet: other servers seem to be empty, and can overwrite it."
    );
    check_silent(node, state, text)
}

/// A member that no server can name has no state.
fn check_silent(node: &str, state: Option<NodeState>, text: String) -> Step {
    let name = state.map_or_else(|| String::from("NAME"), |_| quote(node));
    let mut step = Step::new(Action::CheckNode, text).on(node);
    step.add_manual_sentence(&format!(
        "Only if it will never return with that disk, repeat this command with --lost {name}."
    ));
    step
}

pub(crate) fn start(node: &str) -> Step {
    Step::new(
        Action::StartNode,
        format!("Start {node}, or repair its network."),
    )
    .on(node)
}

pub(crate) fn replace(node: &str) -> Step {
    let text = format!(
        "Start an empty server with the name and the configuration of {node}, and wait {REPLACEMENT_PAUSE_SECONDS} seconds. Keep the other servers running."
    );
    Step {
        wait_seconds: REPLACEMENT_PAUSE_SECONDS,
        ..Step::new(Action::ReplaceNode, text).on(node)
    }
}

pub(super) fn fence(node: &str) -> Step {
    let text = format!(
        "Make sure that {node} is off and can't start again. If any of its disk can be read, run `lifeboat salvage` on it first, and repeat the triage with the result in --backups."
    );
    Step::new(Action::FenceNode, text).on(node)
}

pub(crate) fn stop(node: &str) -> Step {
    Step::new(
        Action::StopNode,
        format!("Stop {node}, and keep it from starting again."),
    )
    .on(node)
}

pub(crate) fn restart(node: &str) -> Step {
    let text =
        format!("Restart {node}, and wait until its `/healthz` reports ok, or for two minutes.");
    let mut step = Step::new(Action::RestartNode, text).on(node);
    step.add_manual_sentence("If it is not ok by then, go to the last step.");
    step
}

pub(super) fn copy_store(node: &str, server: Option<&Server>, target: &str) -> Step {
    let mut text = format!(
        "On {node}, copy its data to another disk, without a restart. Bring the copy to the directory in which you run the next commands."
    );
    if server.is_none() {
        text.extend([" Replace ", SOME_STORE, " by its `store_dir`."]);
    }
    let store = server.map_or(SOME_STORE, |server| server.setting("store_dir"));
    Step::new(Action::CopyStore, text).on(node).by(Command {
        line: line(&["cp", "-a", "--", store, target], &[]),
        task: Some(Task::AwaitCopy(target.to_owned())),
    })
}

/// The files go beside the store, so they stay on their disk.
pub(super) fn move_replica(
    node: &str,
    server: Option<&Server>,
    key: &StreamKey,
    target: &str,
) -> Step {
    let store = server.map_or(SOME_STORE, |server| server.setting("store_dir"));
    let files = format!("{store}/{}/streams/{}", key.account, key.name);
    let text = format!(
        "On {node}, move the files of {} aside, and keep them. The server then copies the stream from the other replicas.",
        key.name
    );
    Step::new(Action::MoveReplica, text).on(node).by(Command {
        line: line(&["mv", "--", &files, &format!("{store}/../{target}")], &[]),
        task: None,
    })
}

/// All responding members have to vote, so the one with the newest log wins.
pub(super) fn rescue(commands: Commands<'_>) -> Step {
    let quorum = commands
        .situation
        .call()
        .meta_quorum()
        .map_or(1, |group| group.responding.min(group.needed));
    let text = "Lower the quorum of the meta group for five minutes. If a lost server still runs anywhere, this splits the cluster.";

    Step::new(Action::RescueMetaGroup, text)
        .repeated("until any response has \"new_quorum\"")
        .by(commands.system_request(MetaRequest::LowerQuorum(quorum)))
}

pub(crate) fn remove(commands: Commands<'_>, node: &str) -> Step {
    let call = commands.situation.call();
    let mut step = Step::new(
        Action::RemoveNode,
        format!("Remove {node} from the meta group."),
    )
    .on(node)
    .repeated("until the response has \"success\":true");
    // It runs no Raft group until it has had a route (measured on 2.15.1).
    if call.servers.len() == 1 {
        step.text += " Without a response for 30 seconds, start one new server first: the last one does nothing if it has restarted alone.";
    }

    let id = call
        .absent()
        .find(|member| member.name == node)
        .map(|member| member.id.clone());
    step.by(commands.system_request(MetaRequest::Remove {
        name: node.to_owned(),
        id,
    }))
}

pub(crate) fn add(placement: &Placement, unique_tag: &str) -> Step {
    let zone = (!unique_tag.is_empty()).then(|| {
        format!(" Give it a tag that begins with `{unique_tag}`, and that no running server has.")
    });
    let text = format!(
        "Start one more {placement}, with an empty disk and a name that the cluster has never had.{}",
        zone.unwrap_or_default()
    );
    Step {
        cluster: placement.cluster.clone(),
        tags: placement.tags.clone(),
        ..Step::new(Action::AddNode, text)
    }
}

pub(super) fn rebuild() -> Step {
    Step::new(
        Action::RebuildCluster,
        "Start the cluster again with the same configuration, all servers on empty disks. Keep the old disks. The next plan restores the streams.",
    )
}
