//! What a recovery has learned and done so far. It has no plan: a continued recovery looks at the servers again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::evidence::BackupPlace;
use crate::result::{Action, Case, Condition, Step, StreamTriage, Triage};
use lifeboat_model::internal::parse_time_ns;
use lifeboat_repair::internal::Bounds;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Journal {
    /// The servers that the user has declared lost in an answer. They are not stored: a later run has to ask again, because a
    /// server with that name can have been repaired since.
    #[serde(skip)]
    pub declared_lost: BTreeSet<String>,
    /// The names of removed servers, and those that empty servers have taken, so that `--lost` no longer applies to them.
    replaced: BTreeSet<String>,
    /// The directories into which steps have saved streams for the next triages.
    pub backups: Vec<PathBuf>,
    /// Patterns of `--accept`.
    pub accepted: BTreeSet<String>,
    /// The streams that the user has agreed to repair, by `ACCOUNT/STREAM`.
    pub streams: BTreeMap<String, StreamRecord>,
    /// The salvages that no plan has used yet, by the labels of their streams.
    #[serde(default)]
    pub salvages: BTreeMap<String, PathBuf>,
    /// Where replacements save their streams.
    #[serde(default)]
    pub saved_streams: Vec<PathBuf>,
    /// The streams that have had no quorum.
    #[serde(default)]
    pub without_quorum: BTreeSet<String>,
}

/// What has happened to a stream during a recovery.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StreamRecord {
    pub state: RepairState,
    /// The backups of its last plan.
    pub sources: Vec<BackupPlace>,
    /// Those of its earlier plans.
    pub earlier_sources: Vec<BackupPlace>,
    /// Where the replacements of its last plan save it, the oldest first.
    pub saved: Vec<PathBuf>,
    /// Whether no server had it before its last plan.
    pub was_absent: bool,
    pub has_lowered_limit: bool,
    /// The consumers that have returned.
    pub consumers: BTreeSet<String>,
    /// The messages that its plans have called gone for good.
    pub gone: Bounds,
    /// The messages that a source has, and that its last plan has left out.
    pub left_out: u64,
    /// The messages that its last restore has taken from a copy, which has or gets them under other sequences.
    pub withdrawn: u64,
    /// When a count has confirmed its last restore, in nanoseconds since 1970.
    pub counted_ns: Option<i64>,
    /// It can have lost further messages after this time.
    pub unknown_since: Option<String>,
    /// Whether neither a server nor a backup has it.
    pub is_given_up: bool,
    /// Whether its remaining differences from its backups are accepted.
    pub is_accepted: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RepairState {
    /// The user has agreed. Its restore can have begun.
    #[default]
    Planned,
    /// Its restore has succeeded, and no count has confirmed that yet.
    Restored,
    /// It is as its plan has said.
    Ended,
}

impl StreamTriage {
    /// Returns `ACCOUNT/STREAM`.
    pub fn label(&self) -> String {
        format!("{}/{}", self.account, self.stream)
    }
}

impl StreamRecord {
    pub(super) fn has_ended_after(&self, backup: &BackupPlace) -> bool {
        let times = parse_time_ns(&backup.taken_at).zip(self.counted_ns);
        times.is_some_and(|(taken_ns, counted_ns)| taken_ns <= counted_ns)
    }

    /// Whether a restore has taken from a backup what it can.
    pub(super) fn has_used(&self, backup: &BackupPlace) -> bool {
        let last = self
            .sources
            .iter()
            .filter(|_| self.state != RepairState::Planned);
        last.chain(&self.earlier_sources)
            .any(|used| used.is_same_backup(backup))
    }
}

impl Journal {
    /// Returns the servers that are lost now, given those of `--lost`.
    pub fn lost_servers(&self, given: &[String]) -> Vec<String> {
        let given = given.iter().filter(|node| !self.replaced.contains(*node));
        given.chain(&self.declared_lost).cloned().collect()
    }

    /// Prepares a journal for another run, which counts the replaced streams again, so that its table has all of them.
    pub fn reopen(&mut self) {
        for record in self.streams.values_mut() {
            if record.state == RepairState::Ended && !record.saved.is_empty() {
                record.state = RepairState::Restored;
            }
        }
    }

    pub fn add_triage(&mut self, triage: &Triage) {
        let lacks_quorum = |stream: &&StreamTriage| {
            stream.case != Case::Unknown && stream.missing.contains(&Condition::Quorum)
        };
        self.without_quorum.extend(
            triage
                .streams
                .iter()
                .filter(lacks_quorum)
                .map(StreamTriage::label),
        );
    }

    /// Records that a person is about to start empty servers. If that does not happen, the next run asks about them again.
    pub fn add_replacement(&mut self, step: &Step, given_lost: &[String]) {
        if step.action == Action::RebuildCluster {
            for node in self.lost_servers(given_lost) {
                self.retire(node);
            }
        } else if let (Action::ReplaceNode, Some(node)) = (step.action, &step.node) {
            self.retire(node.clone());
        }
    }

    /// Records a step for the servers that has ended.
    pub fn end_step(&mut self, step: &Step) {
        if let (Action::RemoveNode, Some(node)) = (step.action, &step.node) {
            self.retire(node.clone());
        }
        match &step.output {
            Some(output) if step.is_output_compared => self.backups.push(output.into()),
            Some(output) => self.salvages.extend(
                step.streams
                    .iter()
                    .map(|label| (label.clone(), output.into())),
            ),
            None => {}
        }
    }

    /// Records that a name no longer stands for the lost server.
    fn retire(&mut self, node: String) {
        self.declared_lost.remove(&node);
        self.replaced.insert(node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_run_counts_only_the_replaced_streams_again() {
        let mut journal = Journal::default();
        for (label, saved) in [
            ("shop/ACCEPTED", vec![]),
            ("shop/REPLACED", vec![PathBuf::from("saved")]),
        ] {
            let record = StreamRecord {
                state: RepairState::Ended,
                saved,
                ..StreamRecord::default()
            };
            journal.streams.insert(label.to_owned(), record);
        }
        journal.reopen();
        let states: Vec<_> = journal
            .streams
            .values()
            .map(|record| record.state)
            .collect();
        assert_eq!(states, [RepairState::Ended, RepairState::Restored]);
    }
}
