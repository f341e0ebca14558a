//! What a qualification needs of the run of a drill.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::log_errors::read_errors;
use lifeboat_check::checker::{self, Finding, FindingKind};
use lifeboat_check::model::TestResult;

#[derive(Debug, Clone)]
pub struct Run {
    pub result: TestResult,
    pub(super) symptoms: BTreeSet<Symptom>,
    /// The streams of the parts that have failed.
    pub streams: BTreeSet<String>,
    pub findings: Vec<Finding>,
    pub log_errors: BTreeMap<String, String>,
    pub artifacts: PathBuf,
}

/// An old failure of one stream must hide neither another kind of failure, nor the same failure of another stream.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Symptom {
    Kind(FindingKind),
    /// A stream or consumer that has failed.
    Part(String),
}

impl Run {
    pub fn read(record: checker::Run, streams: &BTreeSet<String>) -> Self {
        let coverage = record.coverage.iter();
        let failed = coverage.filter(|part| part.result == TestResult::Fail);
        let parts: Vec<_> = failed.map(|part| part.name.clone()).collect();
        let words = parts.iter().flat_map(|part| part.split(' '));
        let streams = words
            .filter_map(|word| streams.get(word))
            .cloned()
            .collect();
        let kinds = record.failed_by().into_iter().map(Symptom::Kind);
        Self {
            result: record.result(),
            symptoms: kinds.chain(parts.into_iter().map(Symptom::Part)).collect(),
            streams,
            findings: record.report.findings,
            log_errors: read_errors(&record.artifacts),
            artifacts: record.artifacts,
        }
    }

    /// Two failures with a common mark are one problem. The marks are the streams, or else the kinds of the findings.
    pub fn marks(&self) -> BTreeSet<String> {
        if !self.streams.is_empty() {
            return self.streams.clone();
        }
        let failures = self.findings.iter().filter(|finding| {
            finding.result == TestResult::Fail && finding.kind != FindingKind::StepFailed
        });
        failures
            .map(|finding| finding.kind.id().to_owned())
            .collect()
    }

    /// Whether all steps and checks have run.
    pub fn is_complete(&self) -> bool {
        let ends_early = |finding: &Finding| {
            matches!(finding.kind, FindingKind::StepFailed | FindingKind::NotRun)
        };
        self.result != TestResult::Inconclusive && !self.findings.iter().any(ends_early)
    }

    /// `.` passes, `?` is inconclusive, `!` has a failed step, and a letter has lost messages of that stream. With `b`,
    /// stream B has another kind of failure.
    #[cfg(any(test, feature = "sketches"))]
    pub fn sketch(outcome: char) -> Self {
        let (result, kind, text) = match outcome {
            '.' => (TestResult::Pass, FindingKind::OutOfScope, String::new()),
            '?' => (
                TestResult::Inconclusive,
                FindingKind::NotRun,
                String::from("step 2 did not run: n1 did not start"),
            ),
            '!' => (
                TestResult::Fail,
                FindingKind::StepFailed,
                String::from("step 4 failed: no leader after 60 s"),
            ),
            'b' => (
                TestResult::Fail,
                FindingKind::ServerPanicked,
                String::from("stream B: n1 panicked"),
            ),
            _ => (
                TestResult::Fail,
                FindingKind::LostSuffix,
                format!("stream {outcome}: no replica stores 12 acknowledged messages"),
            ),
        };
        let streams: BTreeSet<_> = outcome
            .is_alphabetic()
            .then(|| outcome.to_uppercase().to_string())
            .into_iter()
            .collect();
        let symptoms = streams
            .iter()
            .cloned()
            .map(Symptom::Part)
            .chain([Symptom::Kind(kind)]);
        Self {
            result,
            symptoms: symptoms.filter(|_| result == TestResult::Fail).collect(),
            streams,
            findings: vec![Finding::new(kind, result, &text)],
            log_errors: BTreeMap::new(),
            artifacts: PathBuf::from("qualify/runs/RUN"),
        }
    }
}
