//! What a recovery has learned and done so far. It has no plan: a continued recovery looks at the servers again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::protocol::Counts;
use crate::backup::{Beginning, Count, SourceKind};
use crate::triage::evidence::BackupPlace;
use crate::triage::result::{Action, Case, Condition, Step, StreamTriage, Triage};
use crate::triage::task::Invocation;

const REMEDIES: [(Action, Remedy); 3] = [
    (Action::Restore, Remedy::Restored),
    (Action::Republish, Remedy::Republished),
    (Action::MoveConsumer, Remedy::ConsumersRestored),
];

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Journal {
    /// The servers that the user has declared lost in an answer. They are not stored: a later run has to ask again, because a
    /// server with that name can have been repaired since.
    #[serde(skip)]
    pub(super) declared_lost: BTreeSet<String>,
    /// The names of removed servers, and those that empty servers have taken, so that `--lost` no longer applies to them.
    replaced: BTreeSet<String>,
    /// The directories into which steps have saved streams for the next triages.
    pub backups: Vec<PathBuf>,
    /// All directories into which steps have saved streams.
    #[serde(default)]
    pub outputs: Vec<PathBuf>,
    /// Patterns of `--accept`.
    pub accepted: BTreeSet<String>,
    /// A restore that has begun and not ended. It can have deleted a stream, whose newer messages only its repetition finds.
    pub running_restore: Option<Invocation>,
    /// The streams that were not healthy, by `ACCOUNT/STREAM`.
    pub streams: BTreeMap<String, StreamRecord>,
}

/// What was done for a stream. The stronger remedies come last.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Remedy {
    #[default]
    Servers,
    ConsumersRestored,
    Republished,
    Restored,
}

/// What has happened to a stream during a recovery.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StreamRecord {
    pub remedy: Remedy,
    /// What the last triage has said that did not call it healthy.
    detail: String,
    /// The time of the backup to restore, unless this recovery has saved it from a disk or a server.
    pub backup_time: Option<String>,
    /// The backups that have shown a loss.
    pub sources: Vec<BackupPlace>,
    /// Whether no server had it before its first restore.
    was_absent: bool,
    /// Whether a step has saved it from a disk or a server.
    was_saved: bool,
    /// Whether a mirror has had messages of an earlier history of the stream.
    has_parted_mirror: bool,
    pub has_lost_quorum: bool,
    /// Whether a step has said that it lacks something. That matters only without a tally.
    pub is_incomplete: bool,
    /// The finding that the user has accepted.
    pub accepted: Option<String>,
    /// How many of the messages and consumers that a tally has missed the user has accepted as lost.
    pub accepted_loss: Option<u64>,
    /// Whether the user has also accepted that the count was incomplete.
    pub accepts_unknown: bool,
    /// The commands that have added what they can, so that a tally does not offer them again.
    pub(super) attempts: BTreeSet<String>,
}

impl StreamTriage {
    /// Returns `ACCOUNT/STREAM`.
    pub fn label(&self) -> String {
        format!("{}/{}", self.account, self.stream)
    }
}

impl StreamRecord {
    pub fn beginning(&self) -> Beginning {
        match self.remedy {
            Remedy::Restored if self.was_absent => Beginning::Absent,
            Remedy::Restored => Beginning::Replaced,
            Remedy::Servers | Remedy::ConsumersRestored | Remedy::Republished => Beginning::Kept,
        }
    }

    /// Whether the recovery has anything to compare the stream with.
    pub(super) fn needs_tally(&self) -> bool {
        // A user who has given up the backup does not want the same history from a mirror.
        let is_given_up = self.accepted.is_some() && !self.sources.is_empty();
        self.remedy >= Remedy::Republished
            || self.was_saved
            || (self.has_parted_mirror && !is_given_up)
    }

    /// Whether a count shows nothing that the user has to decide about.
    pub(crate) fn is_settled_by(&self, count: &Count) -> bool {
        let is_unknown = count.has_failed() || matches!(count, Count::Omitted(_));
        count.lacking() <= self.accepted_loss.unwrap_or(0) && (!is_unknown || self.accepts_unknown)
    }

    pub(super) fn accept(&mut self, count: &Count) {
        self.accepted_loss = Some(count.lacking());
        self.accepts_unknown = count.has_failed() || matches!(count, Count::Omitted(_));
    }
}

impl Journal {
    /// Returns the servers that are lost now, given those of `--lost`.
    pub fn lost_servers(&self, given: &[String]) -> Vec<String> {
        let given = given.iter().filter(|node| !self.replaced.contains(*node));
        given.chain(&self.declared_lost).cloned().collect()
    }

    pub(super) fn record(&mut self, label: &str) -> &mut StreamRecord {
        self.streams.entry(label.to_owned()).or_default()
    }

    /// Records the streams that need something.
    pub(super) fn add_triage(&mut self, triage: &Triage) {
        for stream in triage
            .streams
            .iter()
            .filter(|stream| stream.case != Case::Healthy)
        {
            if let Some(upstream) = &stream.evidence.parted_upstream {
                self.record(upstream).has_parted_mirror = true;
            }
            let record = self.streams.entry(stream.label()).or_default();
            record.has_lost_quorum |=
                stream.case != Case::Unknown && stream.missing.contains(&Condition::Quorum);
            record.detail.clone_from(&stream.detail);
            if record.remedy < Remedy::Restored {
                record.was_absent = !stream.evidence.exists;
            }
            if let Some(place) = &stream.evidence.backup
                && !record.sources.contains(place)
            {
                record.sources.push(place.clone());
            }
            if let Some(backup) = &stream.backup {
                let is_saved_now =
                    (self.backups.iter()).any(|directory| backup.path.starts_with(directory));
                record.backup_time = (!is_saved_now).then(|| backup.taken_at.clone());
            }
        }
    }

    /// Records that a person is about to start empty servers. If that does not happen, the next run asks about them again.
    pub(super) fn add_replacement(&mut self, step: &Step, given_lost: &[String]) {
        if step.action == Action::RebuildCluster {
            for node in self.lost_servers(given_lost) {
                self.retire(node);
            }
        } else if let (Action::ReplaceNode, Some(node)) = (step.action, &step.node) {
            self.retire(node.clone());
        }
    }

    /// Records that a name no longer stands for the lost server.
    fn retire(&mut self, node: String) {
        self.declared_lost.remove(&node);
        self.replaced.insert(node);
    }

    /// Records a step before it runs, because another run can finish it.
    pub(super) fn begin_step(&mut self, step: &Step) {
        let remedy = REMEDIES.iter().find(|(action, _)| *action == step.action);
        for label in &step.streams {
            let record = self.record(label);
            record.remedy = remedy.map_or(record.remedy, |(_, remedy)| record.remedy.max(*remedy));
        }
    }

    /// Records a step that has ended. One that `is_incomplete` has printed what it lacks.
    pub(super) fn end_step(&mut self, step: &Step, is_incomplete: bool) {
        if let (Action::RemoveNode, Some(node)) = (step.action, &step.node) {
            self.retire(node.clone());
        }
        if let Some(output) = &step.output {
            self.outputs.push(output.into());
            self.backups
                .extend(step.is_output_compared.then(|| output.into()));
        }
        for label in &step.streams {
            let record = self.record(label);
            record.is_incomplete |= is_incomplete;
            record.was_saved |= step.output.is_some();
        }
        self.add_attempt(step);
    }

    /// Records a command that has added what it can, or was refused.
    pub(super) fn add_attempt(&mut self, step: &Step) {
        let adds_messages = [Action::Restore, Action::Republish].contains(&step.action);
        if let ([label], Some(command), true) = (&step.streams[..], &step.command, adds_messages) {
            self.record(label).attempts.insert(command.clone());
        }
    }

    pub(super) fn add_acceptance(&mut self, labels: &[String]) {
        for label in labels {
            let record = self.record(label);
            record.accepted = Some(record.detail.clone());
        }
    }

    /// Records the snapshots of mirrors that a tally has kept.
    pub(super) fn add_counts(&mut self, counts: &Counts) {
        for count in counts.values() {
            let Count::Taken(tally) = count else { continue };
            for lack in &tally.lacks {
                if let (SourceKind::Mirror(_), Some(directory)) = (&lack.kind, &lack.directory)
                    && !self.outputs.contains(directory)
                {
                    self.outputs.push(directory.clone());
                }
            }
        }
    }
}
