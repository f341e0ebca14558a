//! The drills that qualify an upgrade. With the same version on both sides, they are its control.

use std::ops::RangeInclusive;
use std::path::Path;

use semver::Version;
use toml::Value;

use super::drills::{Drill, Drills, System, is_repaired};
use super::files::StarterFile;
use super::parts::{lose, replace_victim, run, step, wait_for_replicated, wait_ready};
use crate::spec::{Diagnostic, StreamSpec};

/// A part of the life of an upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    MixedVersions,
    DaysAfter,
    NodeAway,
    WayBack,
    OldBackup,
    NewBackup,
}

impl Stage {
    pub(crate) const ALL: [Self; 6] = [
        Self::MixedVersions,
        Self::DaysAfter,
        Self::NodeAway,
        Self::WayBack,
        Self::OldBackup,
        Self::NewBackup,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::MixedVersions => "mixed-versions",
            Self::DaysAfter => "days-after",
            Self::NodeAway => "node-away",
            Self::WayBack => "way-back",
            Self::OldBackup => "old-backup",
            Self::NewBackup => "new-backup",
        }
    }

    /// Whether it returns to the old version.
    pub(crate) fn is_way_back(self) -> bool {
        matches!(self, Self::WayBack | Self::NewBackup)
    }

    pub(crate) fn about(self) -> &'static str {
        match self {
            Self::MixedVersions => {
                "Leaders change and a disk is lost while the versions are mixed."
            }
            Self::DaysAfter => {
                "After the upgrade, streams and consumers are edited, and all servers crash."
            }
            Self::NodeAway => "After the upgrade, a node is down while the services start again.",
            Self::WayBack => "The upgraded servers go back to the old version.",
            Self::OldBackup => "A backup of the old version is restored on the new one.",
            Self::NewBackup => "A backup of the new version is restored on the old one.",
        }
    }
}

/// Returns the drill of a stage. A single server has no mixed versions, and no peers that continue without it.
pub(crate) fn stage_file(
    stage: Stage,
    system: &System,
    directory: &Path,
) -> Result<Option<StarterFile>, Diagnostic> {
    let streams = system.streams(directory)?;
    let drills = Drills {
        system,
        streams: &streams,
    };
    let (nodes, placement) = match stage {
        Stage::MixedVersions | Stage::NodeAway if drills.nodes() == 1 => return Ok(None),
        Stage::NodeAway => drills.place_on_victim(|_| true),
        Stage::MixedVersions => drills.place_on_victim(is_repaired),
        Stage::DaysAfter | Stage::WayBack | Stage::OldBackup | Stage::NewBackup => (
            drills.nodes(),
            drills.capacity().place(Vec::new(), drills.nodes()),
        ),
    };

    let (old, new) = &system.upgrade;
    let fleet = Fleet {
        nodes,
        streams: &streams,
    };
    let steps = match stage {
        Stage::MixedVersions => {
            let on_first_node = placement.iter().filter(|(_, nodes)| nodes.contains(&1));
            fleet.mix_versions(new, on_first_node.map(|(stream, _)| *stream))
        }
        Stage::DaysAfter => [fleet.roll(1..=nodes, new), fleet.edit_and_crash()].concat(),
        Stage::NodeAway => [fleet.roll(1..=nodes, new), fleet.miss_changes()].concat(),
        Stage::WayBack => [
            fleet.roll(1..=nodes, new),
            vec![run()],
            fleet.roll(1..=nodes, old),
        ]
        .concat(),
        Stage::OldBackup => fleet.restore_on(new),
        Stage::NewBackup => fleet.restore_on(old),
    };
    Ok(Some(drills.file(&Drill {
        name: stage.name(),
        guarantee: "upgrade",
        about: stage.about(),
        nodes,
        server: Some(if stage == Stage::NewBackup { new } else { old }),
        placement,
        steps: [vec![run()], steps, vec![run()]].concat(),
        lost: if matches!(stage, Stage::OldBackup | Stage::NewBackup) {
            "after-backup"
        } else {
            "nothing"
        },
    })))
}

fn upgrade(node: usize, version: &Version) -> String {
    step(
        "",
        &format!("upgrade = {{ node = \"n{node}\", to = \"{version}\" }}"),
    )
}

struct Fleet<'a> {
    nodes: usize,
    streams: &'a [StreamSpec],
}

impl Fleet<'_> {
    fn settle(&self) -> impl Iterator<Item = String> {
        [wait_ready()]
            .into_iter()
            .chain(wait_for_replicated(self.streams))
    }

    /// Restarts nodes one at a time.
    fn roll(&self, nodes: RangeInclusive<usize>, version: &Version) -> Vec<String> {
        nodes
            .flat_map(|node| [upgrade(node, version)].into_iter().chain(self.settle()))
            .collect()
    }

    /// The new version leads the old one, and then has to catch up from it.
    fn mix_versions<'s>(
        &self,
        new: &Version,
        on_first_node: impl Iterator<Item = &'s StreamSpec>,
    ) -> Vec<String> {
        let mut steps = self.roll(1..=1, new);
        for stream in on_first_node {
            steps.push(step(
                "",
                &format!(
                    "step_down = {{ stream = {}, to = \"n1\" }}",
                    Value::from(&*stream.name)
                ),
            ));
        }
        steps.extend([
            step("", "meta_step_down = {}"),
            run(),
            lose("n1"),
            run(),
            replace_victim(),
        ]);
        steps.extend(self.settle());
        steps.extend(self.roll(2..=self.nodes, new));
        steps
    }

    fn edit_and_crash(&self) -> Vec<String> {
        const EDIT: &str = r#"config = { description = "edited after the upgrade" }"#;
        let editable = self.streams.iter().filter(|stream| {
            stream
                .config
                .get("sealed")
                .is_none_or(|sealed| sealed != true)
        });

        let mut steps = Vec::new();
        for stream in editable.clone() {
            for consumer in &stream.consumers {
                let (stream, consumer) = (Value::from(&*stream.name), Value::from(&**consumer));
                steps.push(step(
                    "",
                    &format!(
                        "update_consumer = {{ stream = {stream}, consumer = {consumer}, {EDIT} }}"
                    ),
                ));
            }
        }
        // The second snapshot has to take the consumers from the first one.
        steps.extend((self.nodes > 1).then(|| step("", "meta_snapshot = {}")));
        steps.extend(editable.map(|stream| {
            step(
                "",
                &format!(
                    "update = {{ stream = {}, {EDIT} }}",
                    Value::from(&*stream.name)
                ),
            )
        }));
        if self.nodes > 1 {
            steps.push(step("", "meta_snapshot = {}"));
            steps.push(step(
                "The other servers take their snapshots within a minute.",
                "run = \"65s\"",
            ));
        }

        steps.extend([
            step(
                "Servers write the positions of consumers with a delay.",
                "stop_workload = { only = \"consumers\" }",
            ),
            run(),
            step("", "kill_all = {}"),
            step("", "start_all = {}"),
        ]);
        steps.extend(self.settle().chain([step("", "start_workload = {}")]));
        steps
    }

    /// The first node misses requests, and has to catch up from a snapshot of the meta group.
    fn miss_changes(&self) -> Vec<String> {
        let mut steps = vec![
            step("", "stop = \"n1\""),
            wait_ready(),
            step(
                "Many services create their streams and consumers at each start.",
                "redeclare = {}",
            ),
            step("", "meta_snapshot = {}"),
            step("", "start = \"n1\""),
        ];
        steps.extend(self.settle());
        steps
    }

    fn restore_on(&self, version: &Version) -> Vec<String> {
        let before = [
            "stop_workload = { only = \"consumers\" }",
            "run = \"2s\"",
            "stop_workload = { only = \"publishers\" }",
            "backup_account = { as = \"saved\" }",
            "kill_all = { wipe = true }",
        ];
        let after = [
            "wait_ready = {}",
            "restore_account = { backup = \"saved\" }",
            "start_workload = {}",
        ];
        let starts = (1..=self.nodes).map(|node| upgrade(node, version));
        let plain = |text| step("", text);
        before
            .map(plain)
            .into_iter()
            .chain(starts)
            .chain(after.map(plain))
            .collect()
    }
}
