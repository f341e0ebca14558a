//! Compares the runs of a drill with those of its control, which stays on the old version.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use lifeboat_compare::{Comparison, Difference};
use serde::Serialize;

use super::defects::KnownDefect;
use super::log_errors::read_errors;
use crate::checker::{self, Finding, FindingKind};
use crate::model::TestResult;
use crate::scenario::Stage;

/// What the comparison needs of a run.
#[derive(Debug, Clone)]
pub(crate) struct Run {
    pub(crate) result: TestResult,
    symptoms: BTreeSet<Symptom>,
    findings: Vec<Finding>,
    pub(crate) log_errors: BTreeMap<String, String>,
    artifacts: PathBuf,
}

/// An old failure of one stream must hide neither another kind of failure, nor the same failure of another stream.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Symptom {
    Kind(FindingKind),
    /// A stream or consumer that has failed.
    Part(String),
}

impl Run {
    pub(crate) fn read(checker::Run { record, details }: checker::Run) -> Self {
        let parts = details
            .coverage
            .into_iter()
            .filter(|part| part.result == TestResult::Fail);
        let kinds = record.failed_by().into_iter().map(Symptom::Kind);
        Self {
            result: record.result(),
            symptoms: kinds
                .chain(parts.map(|part| Symptom::Part(part.name)))
                .collect(),
            findings: record.report.findings,
            log_errors: read_errors(&record.artifacts),
            artifacts: record.artifacts,
        }
    }

    /// Whether all steps and checks have run.
    fn is_complete(&self) -> bool {
        let ends_early = |finding: &Finding| {
            matches!(finding.kind, FindingKind::StepFailed | FindingKind::NotRun)
        };
        self.result != TestResult::Inconclusive && !self.findings.iter().any(ends_early)
    }
}

#[derive(Debug, Default)]
pub(crate) struct StageRuns {
    pub(crate) upgraded: Vec<Run>,
    pub(crate) control: Vec<Run>,
}

/// The worst verdict is the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum StageVerdict {
    Pass,
    OldProblem,
    Unknown,
    NewProblem,
}

#[derive(Debug, Serialize)]
pub(crate) struct StageReport {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) verdict: StageVerdict,
    pub(crate) upgraded: Vec<TestResult>,
    pub(crate) control: Vec<TestResult>,
    /// The findings and the directory of the run that shows the verdict best.
    pub(crate) findings: Vec<String>,
    pub(crate) artifacts: Option<PathBuf>,
    pub(crate) new_log_errors: Vec<String>,
    pub(crate) repeat: String,
}

impl StageRuns {
    fn new_symptoms<'a>(&'a self, run: &'a Run) -> impl Iterator<Item = &'a Symptom> {
        run.symptoms.iter().filter(|symptom| {
            self.control
                .iter()
                .all(|control| !control.symptoms.contains(symptom))
        })
    }

    fn verdict(&self) -> StageVerdict {
        let with_new_symptom = self
            .upgraded
            .iter()
            .filter(|run| self.new_symptoms(run).next().is_some())
            .count();
        let complete = self.upgraded.iter().filter(|run| run.is_complete()).count();
        let is_repeated = |symptom| {
            self.upgraded
                .iter()
                .filter(|run| run.symptoms.contains(symptom))
                .count()
                > 1
        };
        let has_repeated_symptom = self
            .upgraded
            .iter()
            .any(|run| self.new_symptoms(run).any(is_repeated));

        if has_repeated_symptom && self.control.iter().any(Run::is_complete) {
            StageVerdict::NewProblem
        } else if with_new_symptom > 0 || complete * 2 <= self.upgraded.len() {
            // A single failure can be a rare one that the old version has too.
            StageVerdict::Unknown
        } else if self
            .upgraded
            .iter()
            .any(|run| run.result == TestResult::Fail)
        {
            StageVerdict::OldProblem
        } else {
            StageVerdict::Pass
        }
    }

    /// `repeat` is the command that runs the drill again.
    pub(crate) fn report(&self, stage: Stage, repeat: String) -> StageReport {
        let example = self.upgraded.iter().max_by_key(|run| {
            (
                self.new_symptoms(run).count(),
                run.symptoms.len(),
                !run.is_complete(),
            )
        });
        let new_symptoms =
            BTreeSet::from_iter(example.into_iter().flat_map(|run| self.new_symptoms(run)));
        let mut findings = Vec::from_iter(
            example
                .iter()
                .flat_map(|run| &run.findings)
                .filter(|finding| finding.result != TestResult::Pass),
        );
        findings.sort_by_key(|finding| {
            (
                !new_symptoms.contains(&Symptom::Kind(finding.kind)),
                finding.kind != FindingKind::ServerPanicked,
            )
        });

        let mut errors =
            BTreeMap::from_iter(self.upgraded.iter().flat_map(|run| run.log_errors.clone()));
        errors.retain(|kind, _| {
            self.control
                .iter()
                .all(|run| !run.log_errors.contains_key(kind))
        });
        let results = |runs: &[Run]| runs.iter().map(|run| run.result).collect();
        StageReport {
            name: stage.name(),
            about: stage.about(),
            verdict: self.verdict(),
            upgraded: results(&self.upgraded),
            control: results(&self.control),
            findings: findings
                .into_iter()
                .map(|finding| finding.text.clone())
                .collect(),
            artifacts: example.map(|run| run.artifacts.clone()),
            new_log_errors: errors.into_values().collect(),
            repeat,
        }
    }
}

/// The answer to "may we upgrade?".
#[derive(Debug, Serialize)]
pub(crate) struct Qualification {
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) stages: Vec<StageReport>,
    pub(crate) known_defects: Vec<KnownDefect>,
    /// What clients would notice. Most changes are fixes, so only regressions count for the result.
    pub(crate) answers: Option<Comparison>,
    /// What was not tried.
    pub(crate) notes: Vec<String>,
    /// Where the drills, runs and differences are.
    #[serde(skip)]
    pub(crate) directory: PathBuf,
}

impl Qualification {
    pub(crate) fn differences(&self) -> &[Difference] {
        self.answers
            .as_ref()
            .map_or(&[], |answers| &answers.differences)
    }

    /// The number of differences in which the new version is shown to be wrong.
    pub(crate) fn regressions(&self) -> usize {
        let differences = self.differences().iter();
        differences
            .filter(|difference| difference.regression.is_some())
            .count()
    }

    pub(crate) fn result(&self) -> TestResult {
        if self.regressions() > 0 {
            return TestResult::Fail;
        }
        match self.stages.iter().map(|stage| stage.verdict).max() {
            Some(StageVerdict::Pass | StageVerdict::OldProblem) => TestResult::Pass,
            Some(StageVerdict::NewProblem) => TestResult::Fail,
            Some(StageVerdict::Unknown) | None => TestResult::Inconclusive,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `.` passes, `?` is inconclusive, `!` has a failed step, and a letter has lost messages of that stream.
    fn run(outcome: char) -> Run {
        let (result, kind) = match outcome {
            '.' => (TestResult::Pass, FindingKind::OutOfScope),
            '?' => (TestResult::Inconclusive, FindingKind::NotRun),
            '!' => (TestResult::Fail, FindingKind::StepFailed),
            _ => (TestResult::Fail, FindingKind::LostSuffix),
        };
        let symptoms = [Symptom::Kind(kind), Symptom::Part(outcome.into())].into_iter();
        Run {
            result,
            symptoms: symptoms.filter(|_| result == TestResult::Fail).collect(),
            findings: vec![Finding {
                kind,
                result,
                text: String::new(),
            }],
            log_errors: BTreeMap::new(),
            artifacts: PathBuf::new(),
        }
    }

    #[rstest::rstest]
    #[case(".", "", StageVerdict::Pass)]
    #[case("?..", "...", StageVerdict::Pass)]
    #[case("A.B", "...", StageVerdict::NewProblem)]
    #[case("BBB", "AAA", StageVerdict::NewProblem)]
    #[case("AAA", "A..", StageVerdict::OldProblem)]
    #[case("A..", "...", StageVerdict::Unknown)]
    #[case("AAA", "???", StageVerdict::Unknown)]
    #[case("!!!", "!!!", StageVerdict::Unknown)]
    #[case("??.", "...", StageVerdict::Unknown)]
    fn a_new_problem_needs_two_runs_and_a_control(
        #[case] upgraded: &str,
        #[case] control: &str,
        #[case] verdict: StageVerdict,
    ) {
        let [upgraded, control] = [upgraded, control].map(|runs| runs.chars().map(run).collect());
        assert_eq!(StageRuns { upgraded, control }.verdict(), verdict);
    }
}
