//! The first drills for a user's system, with the scripts and the workflow that they need.

mod capacity;
mod files;
mod parts;
mod release;

use std::collections::BTreeSet;
use std::path::Path;

use semver::Version;
use toml::Value;

use crate::spec::{Diagnostic, StreamSpec};
pub(crate) use capacity::StoreLimits;
use capacity::{Capacity, Placed};
pub(crate) use files::StarterFile;
use files::{read_streams, scripts};
use lifeboat_drill::steps::NO_KUBERNETES;
use parts::{
    back_up, delete_streams, lose, remove_peer, restore, run, step, stop_publishers, wait_for,
    workload_and_steps,
};
pub(crate) use release::{NEXT_OVERRIDES, OVERRIDES, StarterRelease, release_files};

const WORKFLOW: &str = include_str!("starter/workflow.yml");

/// What is known of a user's system.
pub(crate) struct System {
    /// The paths of the definitions and of the server configuration, relative to the drills.
    #[doc(hidden)]
    pub(crate) definitions: Vec<String>,
    #[doc(hidden)]
    pub(crate) server_config: Option<String>,
    #[doc(hidden)]
    pub(crate) store_limits: StoreLimits,
    #[doc(hidden)]
    pub(crate) version: Version,
    /// The versions before and after the upgrade.
    #[doc(hidden)]
    pub(crate) upgrade: (Version, Version),
}

/// Returns the drills that apply to a system, their scripts, and a workflow that runs `command`.
///
/// # Errors
/// If the definitions are invalid.
#[doc(hidden)]
pub(crate) fn starter_files(
    system: &System,
    directory: &Path,
    command: &str,
) -> Result<Vec<StarterFile>, Diagnostic> {
    let streams = read_streams(
        &format!("definitions = {}", Value::from(system.definitions.clone())),
        directory,
    )?;
    let drills = Drills {
        system,
        streams: &streams,
    };
    let all = [
        drills.lost_node(),
        drills.lost_replica(),
        Some(drills.lost_cluster()),
        Some(drills.upgrade()),
    ];
    let workflow = WORKFLOW.replace("{command}", &Value::from(command).to_string());
    let workflow = StarterFile {
        name: String::from("github-workflow.yml"),
        text: workflow,
    };
    Ok(all
        .into_iter()
        .flatten()
        .chain(scripts())
        .chain([workflow])
        .collect())
}

struct Drills<'a> {
    system: &'a System,
    streams: &'a [StreamSpec],
}

/// The parts in which the drills differ.
struct Drill<'a> {
    name: &'static str,
    guarantee: &'static str,
    about: &'static str,
    nodes: usize,
    /// The version on which the nodes start, whichever the command selects.
    server: Option<&'a Version>,
    /// Streams with the nodes on which they start.
    placement: Vec<Placed<'a>>,
    steps: Vec<String>,
    lost: &'static str,
}

fn prefix() -> String {
    format!("{NO_KUBERNETES} ")
}

impl Drills<'_> {
    /// The first stream with the most replicas.
    fn most_replicated(&self) -> Option<&StreamSpec> {
        self.streams
            .iter()
            .rev()
            .max_by_key(|stream| stream.replicas)
    }

    fn capacity(&self) -> Capacity<'_> {
        Capacity {
            streams: self.streams,
            limits: self.system.store_limits,
        }
    }

    /// The number of nodes, without a spare.
    fn nodes(&self) -> usize {
        self.capacity().nodes()
    }

    /// The streams with one replica, each with these nodes to choose from.
    fn singles(&self, nodes: &[usize]) -> Vec<Placed<'_>> {
        let singles = self.streams.iter().filter(|stream| stream.replicas == 1);
        singles.map(|stream| (stream, nodes.to_vec())).collect()
    }

    fn lost_node(&self) -> Option<StarterFile> {
        let stream = self
            .most_replicated()
            .filter(|stream| stream.replicas >= 3)?;
        let nodes = self.nodes() + 1;
        let survivors: Vec<_> = (1..=nodes).filter(|node| *node != 2).collect();
        let mut candidates = vec![(stream, (2..=nodes).collect())];
        candidates.extend(self.singles(&survivors));
        let placement = self.capacity().place(candidates, nodes);
        Some(self.file(&Drill {
            name: "lost-node",
            guarantee: "replica-repair",
            about: "A node is lost with its disk. A spare node takes over its replicas, and no message is lost.",
            nodes: nodes + usize::from(self.capacity().is_tight()),
            server: None,
            placement,
            steps: vec![run(), lose("n2"), remove_peer(), wait_for(stream), run()],
            lost: "nothing",
        }))
    }

    fn lost_replica(&self) -> Option<StarterFile> {
        let nodes = self.nodes() + 1;
        let candidates = self.singles(&Vec::from_iter(1..=nodes));
        let placement = self.capacity().place(candidates, nodes);
        let lost = placement.iter().filter(|(_, nodes)| *nodes == [1]);
        let lost: BTreeSet<_> = lost.map(|(stream, _)| &stream.name).collect();
        if lost.is_empty() || self.nodes() == 1 {
            return None;
        }
        let mut steps = Vec::from(back_up(&prefix()));
        steps.extend([lose("n1"), stop_publishers(), remove_peer()]);
        steps.extend(delete_streams(self.streams, lost));
        steps.extend([restore(&prefix()), step("", "start_workload = {}"), run()]);
        Some(self.file(&Drill {
            name: "lost-single-replica",
            guarantee: "restore-r1",
            about: "A node with streams that have one replica is lost. They are restored from the backup.",
            nodes: nodes + usize::from(self.capacity().is_tight()),
            server: None,
            placement,
            steps,
            lost: "after-backup",
        }))
    }

    fn lost_cluster(&self) -> StarterFile {
        let mut steps = Vec::from(back_up(&prefix()));
        steps.push(step("", "kill_all = { wipe = true }"));
        steps.push(step(
            "The servers return with empty disks.",
            "start_all = {}",
        ));
        steps.push(step("", "wait_ready = {}"));
        steps.extend([restore(&prefix()), step("", "start_workload = {}"), run()]);
        self.file(&Drill {
            name: "lost-cluster",
            guarantee: "account-restore",
            about: "All nodes are lost with their disks. The account is restored from the backup.",
            nodes: self.nodes(),
            server: None,
            placement: self.capacity().place(Vec::new(), self.nodes()),
            steps,
            lost: "after-backup",
        })
    }

    fn upgrade(&self) -> StarterFile {
        let (from, to) = &self.system.upgrade;
        let mut comment = match *to == self.system.version {
            true => format!(
                "No newer version than {to} is known, so this is the upgrade to it. For the next one, change `node_servers` and `to`."
            ),
            false => String::new(),
        };
        let mut steps = vec![run()];
        for node in 1..=self.nodes() {
            let upgrade = format!("upgrade = {{ node = \"n{node}\", to = \"{to}\" }}");
            steps.push(step(&std::mem::take(&mut comment), &upgrade));
            steps.extend(self.most_replicated().map(wait_for));
        }
        steps.push(run());
        self.file(&Drill {
            name: "upgrade",
            guarantee: "replica-repair",
            about: "The servers are upgraded one at a time under load, and no message is lost.",
            nodes: self.nodes(),
            server: Some(from),
            placement: self.capacity().place(Vec::new(), self.nodes()),
            steps,
            lost: "nothing",
        })
    }

    fn file(&self, drill: &Drill<'_>) -> StarterFile {
        let Drill {
            name,
            guarantee,
            about,
            nodes,
            lost,
            ..
        } = drill;
        let definitions = Value::from(self.system.definitions.clone());
        let mut parts = vec![format!(
            "name = \"{name}\"\nguarantee = \"{guarantee}\"\nabout = \"{about}\"\ndefinitions = {definitions}\n\
             # The contexts that your scripts name:\n# contexts = {{ prod = \"streams\", sys = \"system\" }}\n"
        )];
        if !drill.placement.is_empty() {
            let lines = drill.placement.iter().map(|(stream, nodes)| {
                let nodes: Vec<_> = nodes.iter().map(|node| format!("n{node}")).collect();
                let (name, nodes) = (Value::from(&*stream.name), Value::from(nodes));
                [
                    "  { name = ",
                    &name.to_string(),
                    ", nodes = ",
                    &nodes.to_string(),
                    " },\n",
                ]
                .concat()
            });
            let lines: String = lines.collect();
            parts.push(format!("# Where the streams start, so that the drill knows what the lost node had.\nstream = [\n{lines}]\n"));
        }
        let config = match &self.system.server_config {
            Some(path) => format!("config = {}", Value::from(&**path)),
            None => String::from("# config = \"nats-server.conf\""),
        };
        let server = drill.server.map_or_else(String::new, |version| {
            let all = (1..=*nodes).map(|node| format!("n{node} = \"{version}\""));
            format!("node_servers = {{ {} }}\n", Vec::from_iter(all).join(", "))
        });
        parts.push(format!("[cluster]\nnodes = {nodes}\n{server}{config}\n"));
        parts.extend(workload_and_steps(self.streams, &drill.steps, lost, &[]));
        StarterFile {
            name: format!("{name}.toml"),
            text: parts.join("\n"),
        }
    }
}
