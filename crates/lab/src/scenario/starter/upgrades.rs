//! The drills that qualify an upgrade. With the same version on both sides, they are its control.

use std::ops::RangeInclusive;
use std::path::Path;

use semver::Version;
use serde_json::json;

use super::drills::{Drills, System, is_repaired};
use super::files::StarterFile;
use super::parts::{
    Outline, lose_first_node, plain, replace_victim, run, settle, step, stop, under_load, upgrade,
};
use lifeboat_drill::internal::scenario::TypedStep;
use lifeboat_spec::internal::{Diagnostic, StreamSpec};

/// A part of the life of an upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    MixedVersions,
    DaysAfter,
    NodeAway,
    WayBack,
    OldBackup,
    NewBackup,
}

impl Stage {
    pub const ALL: [Self; 6] = [
        Self::MixedVersions,
        Self::DaysAfter,
        Self::NodeAway,
        Self::WayBack,
        Self::OldBackup,
        Self::NewBackup,
    ];

    pub fn name(self) -> &'static str {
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
    pub fn is_way_back(self) -> bool {
        matches!(self, Self::WayBack | Self::NewBackup)
    }

    pub fn about(self) -> &'static str {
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
pub fn stage_file(
    stage: Stage,
    system: &System,
    directory: &Path,
) -> Result<Option<StarterFile>, Diagnostic> {
    let streams = system.streams(directory)?;
    let drills = Drills {
        system,
        streams: &streams,
    };
    let mut layout = match stage {
        Stage::MixedVersions | Stage::NodeAway if drills.nodes() == 1 => return Ok(None),
        Stage::NodeAway => drills.place_on_victim(|_| true),
        Stage::MixedVersions => drills.place_on_victim(is_repaired),
        Stage::DaysAfter | Stage::WayBack | Stage::OldBackup | Stage::NewBackup => {
            drills.place_anywhere()
        }
    };

    let (old, new) = &system.upgrade;
    layout.server = Some(if stage == Stage::NewBackup { new } else { old });
    let nodes = layout.nodes;
    let fleet = Fleet {
        nodes,
        streams: &streams,
    };
    let steps = match stage {
        Stage::MixedVersions => {
            let on_first_node = layout
                .placement
                .iter()
                .filter(|(_, nodes)| nodes.contains(&1));
            fleet.mix_versions(new, on_first_node.map(|(stream, _)| *stream))
        }
        Stage::DaysAfter => [fleet.roll(1..=nodes, new), fleet.edit_and_crash()].concat(),
        Stage::NodeAway => [fleet.roll(1..=nodes, new), fleet.miss_changes()].concat(),
        Stage::WayBack => [
            fleet.roll(1..=nodes, new),
            vec![run("3s")],
            fleet.roll(1..=nodes, old),
        ]
        .concat(),
        Stage::OldBackup => fleet.restore_on(new),
        Stage::NewBackup => fleet.restore_on(old),
    };
    let outline = Outline {
        name: stage.name(),
        guarantee: "upgrade",
        about: stage.about(),
        steps: under_load(steps),
        lost: if matches!(stage, Stage::OldBackup | Stage::NewBackup) {
            "after-backup"
        } else {
            "nothing"
        },
    };
    Ok(Some(drills.file(&outline, &layout)))
}

struct Fleet<'a> {
    nodes: usize,
    streams: &'a [StreamSpec],
}

impl Fleet<'_> {
    /// Restarts nodes one at a time.
    fn roll(&self, nodes: RangeInclusive<usize>, version: &Version) -> Vec<TypedStep> {
        nodes
            .flat_map(|node| {
                [upgrade(node, version)]
                    .into_iter()
                    .chain(settle(self.streams))
            })
            .collect()
    }

    /// The new version leads the old one, and then has to catch up from it.
    fn mix_versions<'s>(
        &self,
        new: &Version,
        on_first_node: impl Iterator<Item = &'s StreamSpec>,
    ) -> Vec<TypedStep> {
        let mut steps = self.roll(1..=1, new);
        for stream in on_first_node {
            let leader = json!({ "stream": stream.name, "to": "n1" });
            steps.push(step("step_down", leader));
        }
        steps.extend([
            plain("meta_step_down"),
            run("3s"),
            lose_first_node(),
            run("3s"),
            replace_victim(),
        ]);
        steps.extend(settle(self.streams));
        steps.extend(self.roll(2..=self.nodes, new));
        steps
    }

    fn edit_and_crash(&self) -> Vec<TypedStep> {
        let config = json!({ "description": "edited after the upgrade" });
        let editable = self.streams.iter().filter(|stream| {
            stream
                .config
                .get("sealed")
                .is_none_or(|sealed| sealed != true)
        });

        let mut steps = Vec::new();
        for stream in editable.clone() {
            for consumer in &stream.consumers {
                let edit = json!({ "stream": stream.name, "consumer": consumer, "config": config });
                steps.push(step("update_consumer", edit));
            }
        }
        // The second snapshot has to take the consumers from the first one.
        steps.extend((self.nodes > 1).then(|| plain("meta_snapshot")));
        for stream in editable {
            let edit = json!({ "stream": stream.name, "config": config });
            steps.push(step("update", edit));
        }
        if self.nodes > 1 {
            let comment = "The other servers take their snapshots within a minute.";
            steps.extend([plain("meta_snapshot"), run("65s").with_comment(comment)]);
        }

        steps.extend([
            stop("consumers")
                .with_comment("Servers write the positions of consumers with a delay."),
            run("3s"),
            plain("kill_all"),
            plain("start_all"),
        ]);
        steps.extend(settle(self.streams));
        steps.push(plain("start_workload"));
        steps
    }

    /// The first node misses requests, and has to catch up from a snapshot of the meta group.
    fn miss_changes(&self) -> Vec<TypedStep> {
        let mut steps = vec![
            step("stop", json!("n1")),
            plain("wait_ready"),
            plain("redeclare")
                .with_comment("Many services create their streams and consumers at each start."),
            plain("meta_snapshot"),
            step("start", json!("n1")),
        ];
        steps.extend(settle(self.streams));
        steps
    }

    fn restore_on(&self, version: &Version) -> Vec<TypedStep> {
        let mut steps = vec![
            stop("consumers"),
            run("2s"),
            stop("publishers"),
            step("backup_account", json!({ "as": "saved" })),
            step("kill_all", json!({ "wipe": true })),
        ];
        steps.extend((1..=self.nodes).map(|node| upgrade(node, version)));
        steps.extend([
            plain("wait_ready"),
            step("restore_account", json!({ "backup": "saved" })),
            plain("start_workload"),
        ]);
        steps
    }
}
