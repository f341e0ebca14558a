//! Describes in words what a drill has checked, and what it has not.

use std::collections::BTreeSet;

use super::folding::fold;
use crate::checker::Run;
use crate::model::TestResult;

/// The most lines of each kind for a run. `result.json` and the HTML report have all.
const MAX_LINES: usize = 12;

/// Lists what was not checked, and `with_checked` also what was.
pub(super) fn paragraph(run: &Run, with_checked: bool) -> Option<String> {
    let mut parts = run.coverage.clone();
    parts.sort_by_key(|part| worst_first(part.result));
    let checked = (parts.iter()).filter(|part| with_checked && !part.checked.is_empty());
    let checked = checked.map(|part| format!("{} ({}): {}", part.name, part.result, part.checked));
    let lists = [
        ("checked", checked.collect()),
        ("not checked", unchecked(run)),
    ];
    let lists = (lists.into_iter()).filter(|(_, lines): &(_, Vec<_>)| !lines.is_empty());
    let lists = lists.map(|(title, mut lines)| {
        if let more @ 1.. = lines.len().saturating_sub(MAX_LINES) {
            lines.truncate(MAX_LINES);
            lines.push(format!("… and {more} more, which the HTML report lists"));
        }
        format!(
            "{} on {}: {title}\n  {}",
            run.scenario,
            run.versions(),
            lines.join("\n  ")
        )
    });
    Some(lists.collect::<Vec<_>>().join("\n\n")).filter(|text| !text.is_empty())
}

/// The key that sorts failures before passes.
pub(super) fn worst_first(result: TestResult) -> u8 {
    match result {
        TestResult::Fail => 0,
        TestResult::Inconclusive => 1,
        TestResult::Pass => 2,
    }
}

/// Returns what was not checked, unless a finding says so.
pub fn unchecked(run: &Run) -> Vec<String> {
    let mut parts: Vec<_> = run.coverage.iter().collect();
    parts.sort_by_key(|part| worst_first(part.result));
    let gaps =
        (parts.iter()).flat_map(|part| part.unchecked.iter().map(move |text| (&part.name, text)));
    let is_finding = |name: &str, text: &str| {
        (run.report.findings.iter())
            .any(|one| one.text.starts_with(name) && one.text.ends_with(text))
    };
    let gaps = gaps.filter(|(name, text)| !is_finding(name, text));
    fold(
        gaps.map(|(name, text)| format!("{name}: {text}")),
        &stream_names(run),
    )
}

pub(super) fn stream_names(run: &Run) -> Vec<&str> {
    let parts = run.coverage.iter();
    let names: BTreeSet<_> = parts.filter_map(|part| part.stream.as_deref()).collect();
    names.into_iter().collect()
}
