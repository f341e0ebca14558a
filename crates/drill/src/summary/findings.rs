//! Lists why a run has not passed: its cause, and each finding once.

use super::coverage::{stream_names, worst_first};
use super::folding::fold;
use crate::checker::{Finding, Run, RunbookFailure};
use crate::model::{FindingKind, TestResult};

/// The most findings that the text has for each run. The artifacts contain all of them.
const MAX_FINDINGS: usize = 8;

/// Findings that explain others, and so come first: a failed restore script causes a loss in every stream.
const CAUSES: [FindingKind; 4] = [
    FindingKind::ServerPanicked,
    FindingKind::ServerHung,
    FindingKind::StepFailed,
    FindingKind::NotRun,
];

/// A finding that passes only mentions something.
pub fn finding_label(result: TestResult) -> &'static str {
    match result {
        TestResult::Pass => "note",
        TestResult::Fail | TestResult::Inconclusive => result.name(),
    }
}

pub(super) fn in_order(run: &Run) -> Vec<&Finding> {
    let mut findings: Vec<_> = run.report.findings.iter().collect();
    findings.sort_by_key(|finding| (worst_first(finding.result), !CAUSES.contains(&finding.kind)));
    findings
}

/// Returns the findings with their labels, without the failed step that is the cause.
pub fn finding_lines(run: &Run) -> Vec<String> {
    let is_cause = |finding: &Finding| {
        let cause = run.cause.as_ref();
        finding.kind == FindingKind::StepFailed
            && cause.is_some_and(|cause| finding.text.contains(&cause.log))
    };
    let findings = in_order(run)
        .into_iter()
        .filter(|finding| !is_cause(finding));
    let lines =
        findings.map(|finding| format!("{}: {}", finding_label(finding.result), finding.text));
    fold(lines, &stream_names(run))
}

/// Returns the reasons of a cause, and then its quoted output.
pub fn evidence_lines(run: &Run, cause: &RunbookFailure) -> Vec<String> {
    let mut lines = cause.evidence();
    lines.retain(|line| line.contains(char::is_alphanumeric));
    fold(lines, &stream_names(run))
}

/// If the run `is_alone`, the first sentence of the report has said how its cause ended.
pub(super) fn paragraph(run: &Run, is_alone: bool) -> Option<String> {
    // A known failure that happens only in some runs does not matter for a run that passed.
    let has_passed = run.result() == TestResult::Pass && run.is_as_expected();
    let known = run.expected.cause().filter(|_| !has_passed);
    if run.report.findings.is_empty() && known.is_none() {
        return None;
    }
    let mut lines = vec![format!("{} on {}:", run.scenario, run.versions())];
    lines.extend(known.map(|because| format!("  known failure: {because}")));
    lines.extend(run.objection().map(|text| format!("  not excused: {text}")));
    if let Some(cause) = &run.cause {
        lines.push(if is_alone {
            format!("  cause: step {}, `{}`", cause.step, cause.command)
        } else {
            format!("  cause: {}", cause.headline())
        });
        lines.extend(
            evidence_lines(run, cause)
                .iter()
                .map(|line| format!("    {line}")),
        );
        lines.push(format!(
            "    output: {}",
            run.artifacts.join(&cause.log).display()
        ));
    }
    let findings = finding_lines(run);
    lines.extend(
        findings
            .iter()
            .take(MAX_FINDINGS)
            .map(|line| format!("  {line}")),
    );
    if let more @ 1.. = findings.len().saturating_sub(MAX_FINDINGS) {
        lines.push(format!("  … and {more} more, which the HTML report lists"));
    }
    Some(lines.join("\n"))
}
