//! Words the qualification of an upgrade, for the terminal and for files.

use lifeboat_archive::model::count;
use lifeboat_compare::{Comparison, Difference, Regression};
use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use serde_json::{Value, json};

use super::differences;
use super::markdown::markdown_list;
use crate::model::TestResult;
use crate::qualify::{Qualification, StageReport, StageVerdict};

const FORMAT: u32 = 1;
const MAX_LINES: usize = 3;
const MAX_NAMES: usize = 5;
/// A difference from the last seconds of the search is not shrunk completely.
const MAX_OPERATIONS: usize = 10;
const MAX_DIFFERENCES: usize = 8;
/// The directory with the answers that differ.
pub(crate) const DIFFERENCES: &str = "differences";

pub(crate) struct Paragraph {
    pub(crate) title: String,
    pub(crate) lines: Vec<String>,
}

pub(crate) fn answer(qualification: &Qualification) -> String {
    let Qualification {
        from,
        to,
        stages,
        known_defects,
        ..
    } = qualification;
    let drills = |verdict| {
        let stages = stages.iter().filter(|stage| stage.verdict == verdict);
        stages.count() as u64
    };
    match qualification.result() {
        TestResult::Fail => format!(
            "Do not upgrade from {from} to {to} yet: the upgrade brings {}.",
            count(
                drills(StageVerdict::NewProblem) + qualification.regressions() as u64,
                "new problem"
            )
        ),
        TestResult::Inconclusive => format!(
            "It is unknown whether you may upgrade from {from} to {to}: {} had no clear result.",
            count(drills(StageVerdict::Unknown), "drill")
        ),
        TestResult::Pass => {
            let reservation = if !known_defects.is_empty() {
                ", but read the known defects below"
            } else if !qualification.differences().is_empty() {
                ", but read the answers below that change"
            } else {
                ""
            };
            format!("No new problem was found in the upgrade from {from} to {to}{reservation}.")
        }
    }
}

/// New problems come first.
pub(crate) fn paragraphs(qualification: &Qualification) -> Vec<Paragraph> {
    let mut stages = Vec::from_iter(&qualification.stages);
    stages.sort_by_key(|stage| std::cmp::Reverse(stage.verdict));

    let defects = qualification.known_defects.iter().map(|defect| {
        let more = (defect.streams.len() > MAX_NAMES).then_some("…");
        let names = Vec::from_iter(
            defect
                .streams
                .iter()
                .take(MAX_NAMES)
                .map(String::as_str)
                .chain(more),
        );
        format!("{}: {} See {}", names.join(", "), defect.text, defect.page)
    });
    let lists = [
        Paragraph {
            title: format!("Known defects of {}", qualification.to),
            lines: defects.collect(),
        },
        Paragraph {
            title: String::from("Not tried"),
            lines: qualification.notes.clone(),
        },
    ];
    describe_regressions(qualification)
        .chain(stages.into_iter().map(describe_stage))
        .chain(describe_answers(qualification))
        .chain(lists.into_iter().filter(|list| !list.lines.is_empty()))
        .collect()
}

fn describe_regressions(qualification: &Qualification) -> impl Iterator<Item = Paragraph> {
    let numbered = qualification.differences().iter().zip(1_usize..);
    numbered.filter_map(|(difference, number)| {
        let evidence = describe_evidence(difference.regression.as_ref()?);
        let [old, new] = differences::answers(difference);
        let file = qualification
            .directory
            .join(format!("{DIFFERENCES}/{number}.json"));
        let repeat = differences::replay_command(difference, &file);
        Some(Paragraph {
            title: format!("NEW PROBLEM: {}.", differences::title(difference)),
            lines: vec![
                summarize_operations(difference),
                old,
                new,
                format!("This is no intended change: {evidence}. It affects you if your clients send such requests."),
                format!("Repeat it: {repeat}"),
            ],
        })
    })
}

fn describe_evidence(regression: &Regression) -> String {
    match regression {
        Regression::StopsResponding => String::from("the new version stops responding"),
        Regression::ContradictsItself => String::from(
            "the new version gives the old answer as a single server without a restart",
        ),
        Regression::RevertedIn(release) => format!("{release} gives the old answer again"),
    }
}

fn summarize_operations(difference: &Difference) -> String {
    let operations = differences::operations(difference);
    if operations.len() <= MAX_OPERATIONS {
        operations.join("; ")
    } else {
        format!(
            "{} operations, which the file lists",
            difference.operations.len()
        )
    }
}

fn describe_answers(qualification: &Qualification) -> Option<Paragraph> {
    let Comparison {
        tally,
        intended,
        stopped_by,
        ..
    } = qualification.answers.as_ref()?;
    let found = qualification.differences();
    let changes = found.iter().zip(1..).skip(qualification.regressions());

    let mut lines = Vec::new();
    for (difference, number) in changes.clone().take(MAX_DIFFERENCES) {
        let title = differences::title(difference);
        let operations = summarize_operations(difference);
        let [old, new] = differences::answers(difference);
        lines.push(format!(
            "{title} ({DIFFERENCES}/{number}.md): {operations}. {old}; {new}"
        ));
    }
    if let more @ 1.. = changes.count() - lines.len() {
        lines.push(format!("… and {more} more in {DIFFERENCES}/"));
    }
    lines.extend(intended.iter().map(|reason| format!("Intended: {reason}")));
    lines.extend(
        stopped_by
            .iter()
            .map(|error| format!("The search ended early: {error}")),
    );
    Some(Paragraph {
        title: format!(
            "Answers that your clients can notice: {}",
            differences::headline(*tally, found.len())
        ),
        lines,
    })
}

fn describe_stage(stage: &StageReport) -> Paragraph {
    let label = match stage.verdict {
        StageVerdict::Pass => "pass",
        StageVerdict::OldProblem => "old problem, also without the upgrade",
        StageVerdict::Unknown => "unknown",
        StageVerdict::NewProblem => "NEW PROBLEM",
    };
    let passes = |runs: &[TestResult]| {
        format!(
            "{} of {}",
            runs.iter().filter(|run| **run == TestResult::Pass).count(),
            runs.len()
        )
    };

    let mut lines = Vec::new();
    if stage.verdict != StageVerdict::Pass {
        lines.extend(stage.findings.iter().take(MAX_LINES).cloned());
        lines.push(format!(
            "{} runs passed, and {} without the upgrade",
            passes(&stage.upgraded),
            passes(&stage.control)
        ));
        lines.extend(
            stage
                .artifacts
                .iter()
                .map(|path| format!("Artifacts: {}", path.display())),
        );
        lines.push(format!("Repeat it: {}", stage.repeat));
    }
    lines.extend(
        stage
            .new_log_errors
            .iter()
            .take(MAX_LINES)
            .map(|error| format!("New in the logs: {error}")),
    );
    Paragraph {
        title: format!("{label}: {}", stage.about),
        lines,
    }
}

pub(crate) fn text(qualification: &Qualification) -> String {
    let mut lines = vec![answer(qualification), String::new()];
    for paragraph in paragraphs(qualification) {
        lines.push(paragraph.title);
        lines.extend(paragraph.lines.iter().map(|line| format!("  {line}")));
    }
    lines.join("\n")
}

pub(crate) fn markdown(qualification: &Qualification) -> String {
    let mut parts = vec![format!("### {}", answer(qualification))];
    for paragraph in paragraphs(qualification) {
        parts.push(format!("**{}**", paragraph.title));
        parts.extend(markdown_list(&paragraph.lines));
    }
    parts.join("\n\n") + "\n"
}

pub(crate) fn json(qualification: &Qualification) -> Value {
    let mut document = json!(qualification);
    document["format"] = json!(FORMAT);
    document["lifeboat"] = json!(lifeboat_archive::release::version());
    document["result"] = json!(qualification.result());
    document
}

pub(crate) fn junit(qualification: &Qualification) -> Result<String, SerializeError> {
    let mut suite = TestSuite::new(format!(
        "nats-server {} to {}",
        qualification.from, qualification.to
    ));
    for stage in &qualification.stages {
        let mut status = match stage.verdict {
            StageVerdict::Pass | StageVerdict::OldProblem => TestCaseStatus::success(),
            StageVerdict::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
            StageVerdict::NewProblem => TestCaseStatus::non_success(NonSuccessKind::Failure),
        };
        let paragraph = describe_stage(stage);
        status
            .set_message(paragraph.title)
            .set_description(paragraph.lines.join("\n"));
        suite.add_test_case(TestCase::new(stage.name, status));
    }
    for regression in describe_regressions(qualification) {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
        status
            .set_message(regression.title)
            .set_description(regression.lines.join("\n"));
        suite.add_test_case(TestCase::new("answers", status));
    }
    Report::new("lifeboat qualify")
        .add_test_suite(suite)
        .to_string()
}
