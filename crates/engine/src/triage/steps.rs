//! The wording of the steps that concern servers.

use serde_json::json;

use super::commands::{Commands, line};
use super::result::{Action, NodeState, Step};
use crate::jetstream::quote;
use crate::survey::{Member, Placement, Server};

pub(super) fn check_node(node: &str, state: Option<NodeState>) -> Step {
    let (action, text) = match state {
        Some(NodeState::JetstreamOff) => (
            Action::RestartNode,
            format!(
                "{node} has turned JetStream off, as servers do when their disk is full or fails. Read its log, make room or repair the disk, and restart it. If the disk is damaged, copy it first."
            ),
        ),
        Some(NodeState::CutOff) => (
            Action::CheckNode,
            format!(
                "{node} runs, but does not reach the other servers. Repair the network, and do not remove it."
            ),
        ),
        Some(NodeState::Slow) => (
            Action::CheckNode,
            format!(
                "{node} runs, but responds too slowly. Check its load and its disk, and do not remove it. If it has thousands of streams, raise --time-limit."
            ),
        ),
        Some(_) | None => (
            Action::CheckNode,
            format!(
                "Find out why {node} does not respond. If its disk is intact, start it or repair its network. Only if it will never return with that disk, repeat this command with --lost {}.",
                quote(node)
            ),
        ),
    };
    Step::new(action, text).on(node)
}

pub(super) fn fence(node: &str) -> Step {
    let text = format!(
        "Make sure that {node} is off and can't start again. Keep its disk: `lifeboat salvage` reads damaged ones."
    );
    Step::new(Action::FenceNode, text).on(node)
}

pub(super) fn stop(node: &str) -> Step {
    Step::new(
        Action::StopNode,
        format!("Stop {node}, and keep it from starting again."),
    )
    .on(node)
}

pub(super) fn restart(node: &str) -> Step {
    let text = format!(
        "Restart {node}, so that it starts the streams of the accounts that it lacked. Wait until the meta group has a leader again."
    );
    Step::new(Action::RestartNode, text).on(node)
}

pub(super) fn copy_store(server: &Server, target: &str) -> Step {
    let node = &server.name;
    let text = format!(
        "On {node}, copy its data to another disk, without a restart. Bring the copy to the directory in which you run the next commands."
    );
    Step::new(Action::CopyStore, text).on(node).by(line(
        &["cp", "-a", "--", server.setting("store_dir"), target],
        &[],
    ))
}

pub(super) fn rescue(commands: Commands<'_>, survivors: usize) -> Step {
    let text = "Lower the quorum of the meta group for five minutes. If a lost server still runs anywhere, this splits the cluster. Servers refuse it until they notice the loss: repeat it for 30 seconds.";
    Step::new(Action::RescueMetaGroup, text).by(commands.system_request(
        "$JS.API.META.RESCUE",
        &json!({ "quorum_needed": survivors }),
    ))
}

pub(super) fn remove(commands: Commands<'_>, Member { name, id, .. }: &Member) -> Step {
    // It runs no Raft group until it has had a route (measured on 2.15.1).
    let alone = match commands.situation.call().servers.len() {
        1 => {
            " Without a response for 30 seconds, start one new server first: the last one does nothing if it has restarted alone."
        }
        _ => "",
    };
    let text = format!(
        "Remove {name} from the meta group; repeat it until the response has \"success\":true.{alone} A stream or consumer whose only replica was there starts again, empty."
    );
    // After a restart, the leader knows only the id.
    Step::new(Action::RemoveNode, text)
        .on(name)
        .by(commands.system_request(
            "$JS.API.SERVER.REMOVE",
            &json!({ "peer": name, "peer_id": id }),
        ))
}

pub(super) fn add(placement: &Placement, unique_tag: &str) -> Step {
    let zone = (!unique_tag.is_empty()).then(|| {
        format!(" Give it a tag that begins with `{unique_tag}`, and that no running server has.")
    });
    let text = format!(
        "Start a {placement}, with an empty disk and a name that the cluster has never had.{}",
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
        "Start the cluster again with the same configuration, all servers on empty disks. Keep the old disks. Leave --lost out from now on.",
    )
}
