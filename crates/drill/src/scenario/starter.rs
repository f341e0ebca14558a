//! The first drills for a user's system, with the scripts and the workflow that they need.

mod capacity;

use std::collections::BTreeSet;
use std::path::Path;

use semver::Version;
use toml::Value;

use super::file::load_unfinished;
use super::kubernetes_tools::NO_KUBERNETES;
use crate::model::StreamSource;
use crate::spec::{Diagnostic, StreamSpec};
pub use capacity::StoreLimits;
use capacity::{Capacity, Placed};

const BACKUP_SCRIPT: &str = r#"#!/bin/sh
# Saves all streams to a new directory. Replace it with your own script.
set -eu
lifeboat backup account "$1"
"#;
const RESTORE_SCRIPT: &str = r#"#!/bin/sh
# Restores the streams that do not exist. Replace it with your own script.
set -eu
lifeboat restore account "$1" --if-exists skip
"#;
const WORKFLOW: &str = include_str!("starter/workflow.yml");

/// Messages per second of all streams together, so that a small machine keeps up.
const TOTAL_RATE: usize = 500;

/// What is known of a user's system.
pub struct System {
    /// The paths of the definitions and of the server configuration, relative to the drills.
    #[doc(hidden)]
    pub definitions: Vec<String>,
    #[doc(hidden)]
    pub server_config: Option<String>,
    #[doc(hidden)]
    pub store_limits: StoreLimits,
    #[doc(hidden)]
    pub version: Version,
    /// The versions before and after the upgrade.
    #[doc(hidden)]
    pub upgrade: (Version, Version),
}

/// A file for the directory of the drills.
pub struct StarterFile {
    #[doc(hidden)]
    pub name: String,
    #[doc(hidden)]
    pub text: String,
}

/// Returns the drills that apply to a system, their scripts, and a workflow that runs `command`.
///
/// # Errors
/// If the definitions are invalid.
#[doc(hidden)]
pub fn starter_files(
    system: &System,
    directory: &Path,
    command: &str,
) -> Result<Vec<StarterFile>, Diagnostic> {
    let definitions = Value::from(system.definitions.clone());
    let probe = format!(
        "name = 'x'\nguarantee = 'x'\nabout = 'x'\ndefinitions = {definitions}\n\
         cluster = {{ nodes = 5 }}\nexpect = {{ lost = 'nothing' }}"
    );
    let scenario = load_unfinished(directory.join("drill.toml").as_path(), &probe);
    let scenario = scenario.map_err(|error| Diagnostic {
        path: directory.to_owned(),
        position: None,
        ..error
    })?;
    let drills = Drills {
        system,
        streams: &scenario.setup.streams,
    };
    let all = [
        drills.lost_node(),
        drills.lost_replica(),
        Some(drills.lost_cluster()),
        Some(drills.upgrade()),
    ];
    let workflow = WORKFLOW.replace("{command}", &Value::from(command).to_string());
    let others = [
        ("backup.sh", BACKUP_SCRIPT),
        ("restore.sh", RESTORE_SCRIPT),
        ("github-workflow.yml", &workflow),
    ];
    let others = others.map(|(name, text)| StarterFile {
        name: name.to_owned(),
        text: text.to_owned(),
    });
    Ok(all.into_iter().flatten().chain(others).collect())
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

fn step(comment: &str, text: &str) -> String {
    match comment {
        "" => format!("[[step]]\n{text}\n"),
        _ => format!("# {comment}\n[[step]]\n{text}\n"),
    }
}

fn run() -> String {
    step("", "run = \"3s\"")
}

fn back_up() -> [String; 5] {
    let exec = format!(
        r#"exec = {{ command = '{NO_KUBERNETES} ./backup.sh "$LIFEBOAT_WORK/nightly"', backup = "nightly" }}"#
    );
    let comment = "What was acknowledged before this script began has to survive.";
    let stop = step(
        "The backup needs a backlog. An empty queue would not show that a runbook forgets it.",
        "stop_workload = { only = \"consumers\" }",
    );
    [
        run(),
        stop,
        step("", "run = \"2s\""),
        step(comment, &exec),
        step("", "run = \"1s\""),
    ]
}

fn restore() -> String {
    let exec = format!(
        r#"exec = {{ command = '{NO_KUBERNETES} ./restore.sh "$LIFEBOAT_WORK/nightly"', restores = "nightly", within = "5m" }}"#
    );
    step(
        "The variables keep kubectl and helm away from your cluster.",
        &exec,
    )
}

fn lose(node: &str) -> String {
    let kill = format!("kill = {{ node = \"{node}\", wipe = true, as = \"victim\" }}");
    step("Scripts find its name in $LIFEBOAT_NODE_VICTIM.", &kill)
}

fn remove_peer() -> String {
    step(
        "Without this, the servers wait for the node and replace no replica.",
        "peer_remove = { node = \"victim\" }",
    )
}

fn wait_for(stream: &StreamSpec) -> String {
    let name = Value::from(&*stream.name);
    step(
        "",
        &format!("wait_replicas = {{ stream = {name}, within = \"2m\" }}"),
    )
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
            nodes,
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
        let mut lost: BTreeSet<_> = lost.map(|(stream, _)| &stream.name).collect();
        if lost.is_empty() || self.nodes() == 1 {
            return None;
        }
        for _ in self.streams {
            let copies = self.streams.iter();
            let copies = copies.filter(|one| {
                one.source
                    .upstreams()
                    .iter()
                    .any(|name| lost.contains(name))
            });
            lost.extend(copies.map(|stream| &stream.name).collect::<Vec<_>>());
        }
        let mut steps = Vec::from(back_up());
        let comment = "Some servers create the lost streams again, empty. What they acknowledge would be deleted.";
        let stop = step(comment, "stop_workload = { only = \"publishers\" }");
        steps.extend([lose("n1"), stop, remove_peer()]);
        let mut comment =
            "The lost streams keep their names, and their mirrors would be ahead of the backup.";
        for name in lost {
            let delete = format!("delete_stream = {{ stream = {} }}", Value::from(&**name));
            steps.push(step(std::mem::take(&mut comment), &delete));
        }
        steps.extend([restore(), step("", "start_workload = {}"), run()]);
        Some(self.file(&Drill {
            name: "lost-single-replica",
            guarantee: "restore-r1",
            about: "A node with streams that have one replica is lost. They are restored from the backup.",
            nodes,
            server: None,
            placement,
            steps,
            lost: "after-backup",
        }))
    }

    fn lost_cluster(&self) -> StarterFile {
        let mut steps = Vec::from(back_up());
        steps.push(step("", "kill_all = { wipe = true }"));
        steps.push(step(
            "The servers return with empty disks.",
            "start_all = {}",
        ));
        steps.push(step("", "wait_ready = {}"));
        steps.extend([restore(), step("", "start_workload = {}"), run()]);
        self.file(&Drill {
            name: "lost-cluster",
            guarantee: "account-restore",
            about: "All nodes are lost with their disks. The account is restored from the backup.",
            nodes: self.nodes(),
            server: None,
            placement: Vec::new(),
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
            placement: Vec::new(),
            steps,
            lost: "nothing",
        })
    }

    /// A step for each object bucket, because the workload puts no objects. `fields` follow the name of the bucket.
    fn object_steps(&self, name: &str, fields: &str) -> Vec<String> {
        let buckets = (self.streams.iter()).filter(|stream| stream.source == StreamSource::Objects);
        let buckets = buckets.filter_map(|stream| stream.name.strip_prefix("OBJ_"));
        let text = |bucket| format!("{name} = {{ bucket = {}{fields} }}", Value::from(bucket));
        buckets.map(|bucket| step("", &text(bucket))).collect()
    }

    /// The expectation that everything is checked that can be.
    fn unchecked(&self) -> String {
        let gaps = self.streams.iter().filter(|stream| stream.has_gaps());
        match Vec::from_iter(gaps.map(|stream| stream.name.as_str())) {
            gaps if gaps.is_empty() => String::from("unchecked = \"nothing\""),
            gaps => format!(
                "# The workload can't check everything of these streams. `lifeboat drill check` says why.\nunchecked = {}",
                Value::from(gaps)
            ),
        }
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
        let rate = (TOTAL_RATE / self.streams.len().max(1)).clamp(5, 100);
        parts.push(format!(
            "# Messages per second and stream.\n[workload]\nrate = {rate}\n\n\
             # Your application, which finds the cluster in $NATS_URL:\n# [[app]]\n# name = \"worker\"\n# command = \"./worker\"\n"
        ));
        parts.extend(self.object_steps("put_objects", ", objects = 5, size = \"1KiB\""));
        parts.extend(drill.steps.iter().cloned());
        parts.extend(self.object_steps("read_objects", ""));
        let unchecked = self.unchecked();
        let destroyed = match *lost {
            "nothing" => "",
            _ => "max_destroyed = 0\n",
        };
        parts.push(format!(
            "[expect]\nlost = \"{lost}\"\n{unchecked}\n{destroyed}min_acknowledged = 10\n# recovery_time = \"2m\"\n"
        ));
        StarterFile {
            name: format!("{name}.toml"),
            text: parts.join("\n"),
        }
    }
}
