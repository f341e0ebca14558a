//! The drills for servers on this machine, and their files.

use std::collections::BTreeMap;
use std::path::Path;

use semver::Version;
use serde_json::{Map, json};

use super::access::StarterAccess;
use super::capacity::{Capacity, Placed, StoreLimits};
use super::files::{REPAIR_SCRIPT_NAME, StarterFile, read_streams};
use super::parts::{
    Outline, lose_first_node, nightly_backup, plain, replace_victim, run, settle, step, under_load,
    upgrade, with_runbook,
};
use lifeboat_check::model::StreamSource;
use lifeboat_drill::internal::scenario::{Document, TypedStep};
use lifeboat_spec::internal::{Diagnostic, StreamSpec};

/// What is known of a user's system.
pub struct System {
    pub access: StarterAccess,
    /// The paths of the definitions and of the server configuration, relative to the drills.
    pub definitions: Vec<String>,
    pub server_config: Option<String>,
    pub store_limits: StoreLimits,
    pub version: Version,
    /// The versions before and after the upgrade.
    pub upgrade: (Version, Version),
    /// The paths of the user's own builds, relative to the drills.
    pub builds: BTreeMap<Version, String>,
}

impl System {
    pub fn streams(&self, directory: &Path) -> Result<Vec<StreamSpec>, Diagnostic> {
        let definitions = json!({ "definitions": self.definitions });
        read_streams(Document::default().fields(&definitions), directory)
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

/// The cluster on which a drill starts.
pub(super) struct Layout<'a> {
    pub(super) nodes: usize,
    /// The version on which the nodes start, whichever the command selects.
    pub(super) server: Option<&'a Version>,
    /// Streams with the nodes on which they start.
    pub(super) placement: Vec<Placed<'a>>,
}

impl Drills<'_> {
    pub(super) fn capacity(&self) -> Capacity<'_> {
        Capacity::new(self.streams, self.system.store_limits)
    }

    /// The number of nodes, without a spare.
    pub(super) fn nodes(&self) -> usize {
        self.capacity().nodes()
    }

    /// Places only the streams that compete for room.
    pub(super) fn place_anywhere(&self) -> Layout<'_> {
        Layout {
            nodes: self.nodes(),
            server: None,
            placement: self.capacity().place(Vec::new(), self.nodes()),
        }
    }

    /// Puts a replica of each stream that `is_hit` on the first node, and keeps the other streams away from it, as far as they fit.
    pub(super) fn place_on_victim(&self, is_hit: impl Fn(&StreamSpec) -> bool) -> Layout<'_> {
        let nodes = self.nodes() + usize::from(self.capacity().is_tight());
        let candidates = self.streams.iter().map(|stream| {
            let first = if is_hit(stream) { 1 } else { 2 };
            (stream, (first..=nodes).collect())
        });
        Layout {
            nodes,
            server: None,
            placement: self.capacity().place(candidates.collect(), nodes),
        }
    }

    pub(super) fn lost_node(&self) -> Option<StarterFile> {
        if !self.streams.iter().any(is_repaired) {
            return None;
        }
        let mut steps = vec![lose_first_node(), run("3s"), replace_victim()];
        steps.extend(settle(self.streams));
        let outline = Outline {
            name: "lost-node",
            guarantee: "replica-repair",
            about: "A node is lost with its disk. It returns empty, copies its replicas, and no message is lost.",
            steps: under_load(steps),
            lost: "nothing",
        };
        Some(self.file(&outline, &self.place_on_victim(is_repaired)))
    }

    pub(super) fn lost_replica(&self) -> Option<StarterFile> {
        if self.nodes() == 1 || self.streams.iter().all(|stream| stream.replicas > 1) {
            return None;
        }
        let mut disaster = vec![lose_first_node(), replace_victim()];
        disaster.extend(settle(self.streams));
        let outline = Outline {
            name: "lost-single-replica",
            guarantee: "restore-r1",
            about: "A node with streams that have one replica is lost. They are restored from the backup.",
            steps: self.with_runbook(disaster),
            lost: "after-backup",
        };
        // A stream with two replicas has no quorum without either.
        let layout = self.place_on_victim(|stream| stream.replicas != 2);
        Some(self.file(&outline, &layout))
    }

    fn with_runbook(&self, disaster: Vec<TypedStep>) -> Vec<TypedStep> {
        let access = &self.system.access;
        with_runbook(&access.backup_login, disaster, &access.restore_login)
    }

    pub(super) fn lost_cluster(&self) -> StarterFile {
        let disaster = vec![
            step("kill_all", json!({ "wipe": true })),
            plain("start_all")
                .with_comment("The servers return under their names, with empty disks."),
            plain("wait_ready"),
        ];
        let outline = Outline {
            name: "lost-cluster",
            guarantee: "account-restore",
            about: "All nodes are lost with their disks. The account is restored from the backup.",
            steps: self.with_runbook(disaster),
            lost: "after-backup",
        };
        self.file(&outline, &self.place_anywhere())
    }

    /// Deletes a stream without copies, whose publishers then retry until it is back.
    pub(super) fn deleted_stream(&self) -> Option<StarterFile> {
        let is_copied = |name: &String| {
            self.streams
                .iter()
                .any(|copy| copy.source.upstreams().contains(name))
        };
        let mut streams = self.streams.iter();
        let victim = streams
            .find(|stream| stream.source == StreamSource::Publishers && !is_copied(&stream.name))?;

        let access = &self.system.access;
        let command = format!(r#"./{REPAIR_SCRIPT_NAME} "$LIFEBOAT_WORK/nightly""#);
        let recovery = json!({ "command": command, "restores": "nightly", "within": "5m", "user": access.restore_login.user() });
        let steps = vec![
            nightly_backup(&access.backup_login),
            run("1s"),
            step("delete_stream", json!({ "stream": victim.name })),
            step("exec", recovery).with_comment("Publishers and consumers keep running."),
        ];
        let outline = Outline {
            name: "deleted-stream",
            guarantee: "account-restore",
            about: "A stream is deleted by mistake. The triage brings it back while the clients run.",
            steps: under_load(steps),
            lost: "after-backup",
        };
        Some(self.file(&outline, &self.place_anywhere()))
    }

    pub(super) fn upgrade(&self) -> StarterFile {
        let (from, to) = &self.system.upgrade;
        let mut steps = Vec::new();
        for node in 1..=self.nodes() {
            let mut step = upgrade(node, to);
            if node == 1 && *to == self.system.version {
                step = step.with_comment(&format!(
                    "No newer version than {to} is known, so this is the upgrade to it. For the next one, change `node_servers` and `to`."
                ));
            }
            steps.push(step);
            steps.extend(settle(self.streams));
        }
        let outline = Outline {
            name: "upgrade",
            guarantee: "replica-repair",
            about: "The servers are upgraded one at a time under load, and no message is lost.",
            steps: under_load(steps),
            lost: "nothing",
        };
        let mut layout = self.place_anywhere();
        layout.server = Some(from);
        self.file(&outline, &layout)
    }

    pub(super) fn file(&self, outline: &Outline, layout: &Layout<'_>) -> StarterFile {
        let system = self.system;
        let definitions = json!({ "definitions": system.definitions });
        let mut file = system
            .access
            .add_contexts(outline.head().fields(&definitions));
        if !layout.placement.is_empty() {
            let streams = layout.placement.iter().map(|(stream, nodes)| {
                let nodes: Vec<_> = nodes.iter().map(|node| format!("n{node}")).collect();
                json!({ "name": stream.name, "nodes": nodes })
            });
            file = file
                .comment("Where the streams start, so that the drill knows what the lost node had.")
                .paragraph()
                .list("stream", &streams.collect::<Vec<_>>());
        }
        let node_servers = layout.server.map(|version| {
            let servers = (1..=layout.nodes).map(|node| (format!("n{node}"), json!(version)));
            servers.collect::<Map<_, _>>()
        });
        file = file.tables(&json!({ "cluster": {
            "nodes": layout.nodes,
            "server": system.version,
            "node_servers": node_servers,
            "binaries": (!system.builds.is_empty()).then_some(&system.builds),
            "config": system.server_config,
        } }));
        if system.server_config.is_none() {
            file = file.example(r#"config = "nats-server.conf""#);
        }
        outline.complete(system.access.add_logins(file), self.streams, &[])
    }
}
