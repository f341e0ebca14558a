//! Compares the runs of a drill with those of its control, which stays on the old version.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Serialize;

use super::run::{Run, Symptom};
use crate::scenario::Stage;
use lifeboat_check::checker::FindingKind;
use lifeboat_check::model::TestResult;

#[derive(Debug)]
pub struct StageRuns {
    pub stage: Stage,
    pub upgraded: Vec<Run>,
    pub control: Vec<Run>,
    /// On the new version alone. They show whether it has a failure of the control too.
    pub afterwards: Vec<Run>,
    /// The command that runs the drill again.
    pub repeat: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum StageVerdict {
    Pass,
    OldProblem,
    Unknown,
    NewProblem,
}

/// Why a verdict is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Doubt {
    /// It can be a rare failure that the old version has too.
    SingleFailure,
    UnfinishedRuns,
    UnfinishedControl,
    /// A way back fails as the old version does, which would hide a failure of its own.
    OldFailure,
}

/// The run that shows a problem best.
#[derive(Debug, Default, Serialize)]
pub struct Example {
    pub findings: Vec<String>,
    pub streams: BTreeSet<String>,
    #[serde(skip)]
    pub marks: BTreeSet<String>,
    pub artifacts: Option<PathBuf>,
}

#[derive(Debug, Serialize)]
pub struct StageReport {
    #[serde(skip)]
    pub stage: Stage,
    pub name: &'static str,
    pub about: &'static str,
    pub verdict: StageVerdict,
    #[serde(skip)]
    pub doubt: Option<Doubt>,
    pub upgraded: Vec<TestResult>,
    pub control: Vec<TestResult>,
    pub afterwards: Vec<TestResult>,
    #[serde(flatten)]
    pub example: Example,
    /// Set if a control has failed.
    pub old_failure: Option<Example>,
    pub(crate) new_log_errors: Vec<String>,
    pub repeat: String,
}

/// Each drill begins on the old version. So a loss that the control of one drill shows is no new problem in another.
pub fn judge_stages(stages: &[StageRuns]) -> Vec<StageReport> {
    let controls: Vec<_> = stages.iter().flat_map(|runs| &runs.control).collect();
    let judge = |runs| Judge::new(runs, &controls).report();
    stages.iter().map(judge).collect()
}

struct Judge<'a> {
    runs: &'a StageRuns,
    /// The controls whose failures count as old ones.
    controls: Vec<&'a Run>,
    old_log_errors: BTreeSet<&'a String>,
}

impl<'a> Judge<'a> {
    fn new(runs: &'a StageRuns, all_controls: &[&'a Run]) -> Self {
        let complete = all_controls.iter().copied().filter(|run| run.is_complete());
        Self {
            runs,
            controls: complete.chain(&runs.control).collect(),
            old_log_errors: all_controls
                .iter()
                .flat_map(|run| run.log_errors.keys())
                .collect(),
        }
    }

    /// Returns the symptoms that the most similar control lacks.
    ///
    /// Suppose that one control loses messages of A, and another one reorders those of B. Lost messages of B are still new.
    fn new_symptoms(&self, run: &'a Run) -> Vec<&'a Symptom> {
        let controls = self.controls.iter();
        controls
            .map(|control| {
                run.symptoms
                    .difference(&control.symptoms)
                    .collect::<Vec<_>>()
            })
            .min_by_key(Vec::len)
            .unwrap_or_else(|| run.symptoms.iter().collect())
    }

    fn verdict(&self) -> Result<StageVerdict, Doubt> {
        let StageRuns {
            upgraded, control, ..
        } = self.runs;
        let new: Vec<_> = upgraded
            .iter()
            .flat_map(|run| self.new_symptoms(run))
            .collect();
        let is_repeated = new.iter().collect::<BTreeSet<_>>().len() < new.len();
        let complete = upgraded.iter().filter(|run| run.is_complete()).count();

        if is_repeated && control.iter().any(Run::is_complete) {
            Ok(StageVerdict::NewProblem)
        } else if is_repeated {
            Err(Doubt::UnfinishedControl)
        } else if !new.is_empty() {
            Err(Doubt::SingleFailure)
        } else if complete * 2 <= upgraded.len() {
            Err(Doubt::UnfinishedRuns)
        } else if upgraded.iter().all(|run| run.result != TestResult::Fail) {
            Ok(StageVerdict::Pass)
        } else if self.runs.stage.is_way_back() {
            Err(Doubt::OldFailure)
        } else {
            Ok(StageVerdict::OldProblem)
        }
    }

    /// A panic and the new kinds of findings come first.
    fn describe(&self, run: &'a Run) -> Example {
        let new_symptoms = self.new_symptoms(run);
        let mut findings: Vec<_> = run.findings.iter().collect();
        findings.retain(|finding| finding.result != TestResult::Pass);
        findings.sort_by_key(|finding| {
            let is_old = !new_symptoms.contains(&&Symptom::Kind(finding.kind));
            let is_doubt = finding.result != TestResult::Fail;
            (
                is_doubt,
                is_old,
                finding.kind != FindingKind::ServerPanicked,
            )
        });
        Example {
            findings: findings
                .into_iter()
                .map(|finding| finding.text.clone())
                .collect(),
            streams: run.streams.clone(),
            marks: run.marks(),
            artifacts: Some(run.artifacts.clone()),
        }
    }

    fn new_log_errors(&self) -> Vec<String> {
        let runs = self.runs.upgraded.iter();
        let mut errors: BTreeMap<_, _> = runs.flat_map(|run| &run.log_errors).collect();
        errors.retain(|kind, _| !self.old_log_errors.contains(kind));
        errors.into_values().cloned().collect()
    }

    fn report(&self) -> StageReport {
        let runs = self.runs;
        let example = runs.upgraded.iter().max_by_key(|run| {
            let new_symptoms = self.new_symptoms(run).len();
            (new_symptoms, run.symptoms.len(), !run.is_complete())
        });
        let old_failure = runs
            .control
            .iter()
            .find(|run| run.result == TestResult::Fail);
        let results = |runs: &[Run]| runs.iter().map(|run| run.result).collect();
        let verdict = self.verdict();
        StageReport {
            stage: runs.stage,
            name: runs.stage.name(),
            about: runs.stage.about(),
            verdict: verdict.unwrap_or(StageVerdict::Unknown),
            doubt: verdict.err(),
            upgraded: results(&runs.upgraded),
            control: results(&runs.control),
            afterwards: results(&runs.afterwards),
            example: example.map(|run| self.describe(run)).unwrap_or_default(),
            old_failure: old_failure.map(|run| self.describe(run)),
            new_log_errors: self.new_log_errors(),
            repeat: runs.repeat.clone(),
        }
    }
}

#[cfg(any(test, feature = "sketches"))]
impl StageRuns {
    /// The text has the runs with the upgrade, the controls and the runs afterwards, such as `A.. AA. ...`.
    pub fn sketch(stage: Stage, text: &str) -> Self {
        let mut groups = text.split(' ');
        let mut runs = || {
            groups
                .next()
                .unwrap_or_default()
                .chars()
                .map(Run::sketch)
                .collect()
        };
        Self {
            stage,
            upgraded: runs(),
            control: runs(),
            afterwards: runs(),
            repeat: format!("lifeboat drill run qualify/{}.toml", stage.name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[rstest::rstest]
    #[case(".", StageVerdict::Pass)]
    #[case("?.. ...", StageVerdict::Pass)]
    #[case("A.B ...", StageVerdict::NewProblem)]
    #[case("BBB AAA", StageVerdict::NewProblem)]
    #[case("BBB Ab.", StageVerdict::NewProblem)]
    #[case("Ab. Ab.", StageVerdict::OldProblem)]
    #[case("AAA A..", StageVerdict::OldProblem)]
    #[case("A.. ...", StageVerdict::Unknown)]
    #[case("AAA ???", StageVerdict::Unknown)]
    #[case("!!! !!!", StageVerdict::Unknown)]
    #[case("??. ...", StageVerdict::Unknown)]
    fn a_new_problem_needs_two_runs_and_a_control(
        #[case] runs: &str,
        #[case] verdict: StageVerdict,
    ) {
        let runs = StageRuns::sketch(Stage::DaysAfter, runs);
        assert_eq!(judge_stages(&[runs])[0].verdict, verdict);
    }

    #[rstest::rstest]
    #[case("AA. ...", ". A..", StageVerdict::OldProblem)]
    #[case("BB. ...", ". A..", StageVerdict::NewProblem)]
    #[case("!!. ...", ". !..", StageVerdict::NewProblem)]
    fn only_the_same_loss_in_another_control_is_an_excuse(
        #[case] runs: &str,
        #[case] other: &str,
        #[case] verdict: StageVerdict,
    ) {
        let stages = [
            StageRuns::sketch(Stage::DaysAfter, runs),
            StageRuns::sketch(Stage::NodeAway, other),
        ];
        assert_eq!(judge_stages(&stages)[0].verdict, verdict);
    }
}
