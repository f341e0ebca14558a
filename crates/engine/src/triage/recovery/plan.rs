//! The steps that a recovery is following, and what has come of them.

use std::collections::VecDeque;

use crate::triage::result::{Action, AnswerKind, Step};
use crate::triage::task::Invocation;

/// How long a restore is repeated while another one, or an election, is still running.
const RESTORE_PATIENCE_SECONDS: u64 = 60;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Progress {
    /// The servers need time.
    #[default]
    Waiting,
    /// Something was done or answered.
    Changed,
    /// Only decisions are left, which the user has not made.
    Undecided,
    /// A step has failed for a reason that can pass.
    Failed,
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) steps: VecDeque<Step>,
    pub(super) progress: Progress,
    /// Whether it differs from the plan before it.
    pub(super) is_new: bool,
    /// Whether the user has asked for a repair. A step then accepts a difference only after a tally.
    pub(super) is_repair: bool,
}

/// What a step does, and to what. Its text and its command can differ between equal plans, because they have times in them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Purpose {
    action: Action,
    node: Option<String>,
    streams: Vec<String>,
    answers: Vec<Vec<Purpose>>,
}

impl Plan {
    pub(super) fn new(steps: Vec<Step>, is_new: bool) -> Self {
        Self {
            steps: steps.into(),
            is_new,
            ..Self::default()
        }
    }

    pub(super) fn repeating(restore: Invocation) -> Self {
        let mut step = Step::new(Action::Restore, "Repeat the restore that was interrupted.");
        step.repeat_seconds = RESTORE_PATIENCE_SECONDS;
        Self::new(vec![step.by(restore)], true)
    }

    /// Continues with steps that accept a difference, if a tally misses nothing.
    pub(super) fn close_with(&mut self, steps: Vec<Step>) {
        self.steps = steps.into();
        self.is_repair = true;
    }

    /// The other steps are for a server that has its disk.
    pub(super) fn keep_only_checks(&mut self) {
        let checks = (self.steps.iter()).take_while(|step| step.action == Action::CheckNode);
        self.steps.truncate(checks.count());
    }
}

impl Purpose {
    pub(super) fn of_all(steps: &[Step]) -> Vec<Self> {
        let purposes = steps.iter().map(|step| Self {
            action: step.action,
            node: step.node.clone(),
            streams: step.streams.clone(),
            answers: (step.answers.iter())
                .map(|answer| Self::of_all(&answer.steps))
                .collect(),
        });
        purposes.collect()
    }
}

/// Whether a decision asks if something has lasted.
pub(super) fn is_about_time(step: &Step) -> bool {
    (step.answers.iter()).any(|answer| answer.kind == AnswerKind::Lasts)
}
