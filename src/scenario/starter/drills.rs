//! The drills for servers on this machine, and their files.

use std::collections::BTreeMap;
use std::path::Path;

use semver::Version;
use toml::Value;

use super::access::StarterAccess;
use super::capacity::{Capacity, Placed, StoreLimits};
use super::files::{StarterFile, read_streams};
use super::parts::{
    CONFINE, back_up, lose, recover, replace_victim, run, step, stop_publishers,
    wait_for_replicated, wait_ready, workload_and_steps,
};
use crate::spec::{Diagnostic, StreamSpec};

/// What is known of a user's system.
pub(crate) struct System {
    pub(crate) access: StarterAccess,
    /// The paths of the definitions and of the server configuration, relative to the drills.
    pub(crate) definitions: Vec<String>,
    pub(crate) server_config: Option<String>,
    pub(crate) store_limits: StoreLimits,
    pub(crate) version: Version,
    /// The versions before and after the upgrade.
    pub(crate) upgrade: (Version, Version),
    /// The paths of the user's own builds, relative to the drills.
    pub(crate) builds: BTreeMap<Version, String>,
}

impl System {
    pub(super) fn streams(&self, directory: &Path) -> Result<Vec<StreamSpec>, Diagnostic> {
        read_streams(
            &format!("definitions = {}", Value::from(self.definitions.clone())),
            directory,
        )
    }

    fn binaries_line(&self) -> String {
        let builds = self
            .builds
            .iter()
            .map(|(version, path)| (version.to_string(), Value::from(&**path)));
        match self.builds.is_empty() {
            true => String::new(),
            false => format!("binaries = {}\n", Value::Table(builds.collect())),
        }
    }
}

/// Whether the cluster replaces a lost replica of the stream.
pub(super) fn is_repaired(stream: &StreamSpec) -> bool {
    stream.replicas >= 3
}

pub(super) struct Drills<'a> {
    pub(super) system: &'a System,
    pub(super) streams: &'a [StreamSpec],
}

/// The parts in which the drills differ.
pub(super) struct Drill<'a> {
    pub(super) name: &'static str,
    pub(super) guarantee: &'static str,
    pub(super) about: &'static str,
    pub(super) nodes: usize,
    /// The version on which the nodes start, whichever the command selects.
    pub(super) server: Option<&'a Version>,
    /// Streams with the nodes on which they start.
    pub(super) placement: Vec<Placed<'a>>,
    pub(super) steps: Vec<String>,
    pub(super) lost: &'static str,
}

impl Drills<'_> {
    pub(super) fn capacity(&self) -> Capacity<'_> {
        Capacity {
            streams: self.streams,
            limits: self.system.store_limits,
        }
    }

    /// The number of nodes, without a spare.
    pub(super) fn nodes(&self) -> usize {
        self.capacity().nodes()
    }

    /// Puts a replica of each stream that `is_hit` on the first node, and keeps the other streams away from it, as far as they fit.
    pub(super) fn place_on_victim(
        &self,
        is_hit: impl Fn(&StreamSpec) -> bool,
    ) -> (usize, Vec<Placed<'_>>) {
        let nodes = self.nodes() + usize::from(self.capacity().is_tight());
        let candidates = self.streams.iter().map(|stream| {
            let first = if is_hit(stream) { 1 } else { 2 };
            (stream, (first..=nodes).collect())
        });
        (nodes, self.capacity().place(candidates.collect(), nodes))
    }

    pub(super) fn lost_node(&self) -> Option<StarterFile> {
        if !self.streams.iter().any(is_repaired) {
            return None;
        }
        let (nodes, placement) = self.place_on_victim(is_repaired);
        let mut steps = vec![run(), lose("n1"), run(), replace_victim(), wait_ready()];
        steps.extend(wait_for_replicated(self.streams).chain([run()]));
        Some(self.file(&Drill {
            name: "lost-node",
            guarantee: "replica-repair",
            about: "A node is lost with its disk. It returns empty, copies its replicas, and no message is lost.",
            nodes,
            server: None,
            placement,
            steps,
            lost: "nothing",
        }))
    }

    pub(super) fn lost_replica(&self) -> Option<StarterFile> {
        if self.nodes() == 1 || self.streams.iter().all(|stream| stream.replicas > 1) {
            return None;
        }
        // A stream with two replicas has no quorum without either.
        let (nodes, placement) = self.place_on_victim(|stream| stream.replicas != 2);
        let mut disaster = vec![
            stop_publishers(),
            lose("n1"),
            replace_victim(),
            wait_ready(),
        ];
        disaster.extend(wait_for_replicated(self.streams));
        Some(self.file(&Drill {
            name: "lost-single-replica",
            guarantee: "restore-r1",
            about: "A node with streams that have one replica is lost. They are restored from the backup.",
            nodes,
            server: None,
            placement,
            steps: self.with_runbook(disaster),
            lost: "after-backup",
        }))
    }

    /// Puts the backup before the steps of a disaster, and the restore after them.
    pub(super) fn with_runbook(&self, disaster: Vec<String>) -> Vec<String> {
        let access = &self.system.access;
        let backup = back_up(&access.backup_login).into_iter();
        backup
            .chain(disaster)
            .chain(recover(&access.restore_login))
            .collect()
    }

    pub(super) fn lost_cluster(&self) -> StarterFile {
        let steps = self.with_runbook(vec![
            stop_publishers(),
            step("", "kill_all = { wipe = true }"),
            step(
                "The servers return under their names, with empty disks.",
                "start_all = {}",
            ),
            wait_ready(),
        ]);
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

    pub(super) fn upgrade(&self) -> StarterFile {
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
            steps.push(wait_ready());
            steps.extend(wait_for_replicated(self.streams));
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

    pub(super) fn file(&self, drill: &Drill<'_>) -> StarterFile {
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
            "name = \"{name}\"\nguarantee = \"{guarantee}\"\nabout = \"{about}\"\ndefinitions = {definitions}\n{CONFINE}{}",
            self.system.access.context_lines()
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
        let (version, access) = (&self.system.version, self.system.access.cluster_lines());
        parts.push(format!(
            "[cluster]\nnodes = {nodes}\nserver = \"{version}\"\n{server}{}{config}\n{access}",
            self.system.binaries_line()
        ));
        parts.extend(workload_and_steps(self.streams, &drill.steps, lost, &[]));
        StarterFile {
            name: format!("{name}.toml"),
            text: parts.join("\n"),
        }
    }
}
