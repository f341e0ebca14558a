//! Words the qualification of an upgrade, for the terminal and for files.

use lifeboat_archive::model::count;
use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use serde_json::{Value, json};

use super::markdown::markdown_list;
use crate::model::TestResult;
use crate::qualify::{Qualification, StageReport, StageVerdict};

const FORMAT: u32 = 1;
const MAX_LINES: usize = 3;
const MAX_NAMES: usize = 5;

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
        count(
            stages
                .iter()
                .filter(|stage| stage.verdict == verdict)
                .count() as u64,
            "drill",
        )
    };
    match qualification.result() {
        TestResult::Fail => format!(
            "Do not upgrade from {from} to {to} yet: {} found a new problem.",
            drills(StageVerdict::NewProblem)
        ),
        TestResult::Inconclusive => format!(
            "It is unknown whether you may upgrade from {from} to {to}: {} had no clear result.",
            drills(StageVerdict::Unknown)
        ),
        TestResult::Pass if known_defects.is_empty() => {
            format!("The drills found no new problem in the upgrade from {from} to {to}.")
        }
        TestResult::Pass => format!(
            "The drills found no new problem in the upgrade from {from} to {to}, but read the known defects below."
        ),
    }
}

/// The worst stage comes first.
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
    stages
        .into_iter()
        .map(describe_stage)
        .chain(lists.into_iter().filter(|list| !list.lines.is_empty()))
        .collect()
}

fn describe_stage(stage: &StageReport) -> Paragraph {
    let label = match stage.verdict {
        StageVerdict::Pass => "pass",
        StageVerdict::OldProblem => "old problem",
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
    Report::new("lifeboat qualify")
        .add_test_suite(suite)
        .to_string()
}
