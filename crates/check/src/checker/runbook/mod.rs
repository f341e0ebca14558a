//! Traces the findings of a drill back to one command of its runbook. That changes no result.

mod blame;
mod wording;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::draft::Draft;
use super::finding::FindingKind;
use super::index::HistoryIndex;
use super::state::Model;
use crate::history::Clue;

/// The command of a step from which the failures of a drill follow.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RunbookFailure {
    /// Number of the step.
    pub step: usize,
    /// Its command.
    pub command: String,
    /// How the command ended, and what it left undone.
    pub summary: String,
    /// What else the drill noticed, such as a missing permission.
    pub reasons: Vec<String>,
    /// The end of its output.
    pub last_lines: Vec<String>,
    /// The file with its output, relative to the artifacts.
    pub log: String,
}

impl RunbookFailure {
    pub fn headline(&self) -> String {
        format!("step {}, `{}`, {}", self.step, self.command, self.summary)
    }

    /// Returns the reasons, and then the quoted output.
    pub fn evidence(&self) -> Vec<String> {
        let output = self.last_lines.iter().map(|line| format!("│ {line}"));
        self.reasons.iter().cloned().chain(output).collect()
    }
}

/// The findings have to be sorted.
pub(super) fn find_failure(model: &Model<'_>, report: &Draft) -> Option<RunbookFailure> {
    let blame = blame::find(model, report)?;
    let record = blame.command.record;
    Some(RunbookFailure {
        step: blame.command.step,
        command: record.command.clone(),
        summary: wording::summary(&blame),
        reasons: wording::reasons(&blame),
        last_lines: record.last_lines.clone(),
        log: record.log.clone(),
    })
}

/// States where the drill was kinder to a command than production is.
pub(super) fn check_scope(index: &HistoryIndex<'_>, report: &mut Draft) {
    // If no step says which command restores, any of them can be the runbook.
    let mut restores = index.streams.values().flat_map(|stream| &stream.restores);
    let is_runbook_unmarked = index.requires_evidence
        && restores.any(|restore| restore.outside.is_some())
        && index
            .commands
            .iter()
            .all(|(_, record)| record.restores.is_none());
    for command in blame::commands(index) {
        let is_of_runbook = is_runbook_unmarked
            || command.record.backup.is_some()
            || command.record.restores.is_some();
        for clue in &command.record.clues {
            let text = format!("step {}: {}", command.step, wording::describe(clue));
            let is_wrong_user =
                *clue == Clue::UnlistedLogin || (*clue == Clue::DrillUser && is_of_runbook);
            if matches!(clue, Clue::UnknownCredentials { .. })
                || (is_wrong_user && index.requires_evidence)
            {
                report.drill().not_checked(&text);
            } else if wording::is_leniency(clue) && (is_of_runbook || *clue != Clue::DrillUser) {
                report.drill().mention(FindingKind::OutOfScope, &text);
            }
        }
    }
}
