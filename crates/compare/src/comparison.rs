//! The result of a search or a replay.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::answer::Answer;
use crate::difference::Difference;
use crate::operation::{Kind, Operation};

#[derive(Debug, Default, Serialize)]
pub struct Comparison {
    #[serde(flatten)]
    pub tally: Tally,
    /// The most serious and the shortest ones come first.
    pub differences: Vec<Difference>,
    /// The intended differences that apply.
    pub intended: BTreeSet<String>,
    /// What has ended the search early, such as a server that did not start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<String>,
    /// The first run of a replay.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<Step>,
}

#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Tally {
    pub sequences: u64,
    /// The sequences whose mismatch did not repeat.
    pub unrepeatable: u64,
    /// The sequences that neither side has finished.
    pub failed: u64,
}

/// An operation that both sides have reached.
#[derive(Debug, Serialize)]
pub struct Step {
    pub operation: Operation,
    pub answers: [Answer; 2],
}

impl Comparison {
    /// Whether the sides have agreed in most sequences, if there is no difference.
    pub fn is_conclusive(&self) -> bool {
        let undecided = self.tally.unrepeatable + self.tally.failed;
        undecided * 2 < self.tally.sequences && self.futile_step().is_none()
    }

    /// Returns the first step that has reached no stream or consumer on either side. Equal answers to it prove nothing.
    pub fn futile_step(&self) -> Option<&Step> {
        self.steps.iter().find(|step| {
            let creates = step.operation.kind == Kind::CreateStream;
            let is_futile =
                |answer: &Answer| answer.has_no_target() || creates && answer.error().is_some();
            step.answers.iter().all(is_futile)
        })
    }
}

impl Step {
    pub(crate) fn all(operations: &[Operation], [left, right]: &[Vec<Answer>; 2]) -> Vec<Self> {
        let answers = left.iter().zip(right);
        let steps = operations.iter().zip(answers);
        let steps = steps.map(|(operation, (left, right))| Self {
            operation: operation.clone(),
            answers: [left.clone(), right.clone()],
        });
        steps.collect()
    }
}
