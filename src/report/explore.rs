//! Formats explorations: a table of the defects, and the draft of an issue for each.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use semver::Version;

use super::markdown::{code_block, escape};
use super::text_table;
use crate::explore::{Exploration, ExploredDefect};
use crate::model::quote_path;
use crate::scenario::Source;
use lifeboat_archive::model::count;

/// How many reasons for inconclusive runs the summary lists.
const MAX_REASONS: usize = 5;

/// Formats the defects with their rates on each server version.
pub(crate) fn exploration_text(found: &Exploration, directory: &Path) -> String {
    let mut parts = Vec::new();
    let defects = &found.defects;
    let servers: BTreeSet<&String> = defects.iter().flat_map(|one| one.rates.keys()).collect();
    if !defects.is_empty() {
        let mut table = text_table();
        let columns = ["defect", "steps"].into_iter();
        let columns = columns.chain(servers.iter().map(|server| server.as_str()));
        table.set_header(columns.chain(["since", "seen", "similar drill"]));
        for defect in defects {
            let mut row = vec![defect.name.clone(), defect.faults().join(", ")];
            row.extend(servers.iter().map(|server| rate_text(defect, server)));
            row.push(first_version_text(defect));
            row.push(defect.seen.to_string());
            row.push(defect.similar_drill.clone().unwrap_or_default());
            table.add_row(row);
        }
        parts.push(table.to_string());
    }
    let tallies = found.tallies.iter().map(|(server, tally)| {
        format!(
            "{server}: {}, {} failed, {} inconclusive",
            count(tally.runs as u64, "run"),
            tally.failed,
            tally.inconclusive
        )
    });
    parts.push(tallies.collect::<Vec<_>>().join("\n"));
    if !found.known.is_empty() {
        let known = found.known.iter();
        let known = known.map(|(drill, failures)| format!("  {failures}x {drill}"));
        let known: Vec<_> = known.collect();
        parts.push(format!(
            "Failures that built-in drills explain:\n{}",
            known.join("\n")
        ));
    }
    let groups = found.inconclusive.groups().iter().take(MAX_REASONS);
    let reasons: Vec<_> = groups
        .map(|group| format!("  {}x {}", group.runs, group.reason))
        .collect();
    if !reasons.is_empty() {
        parts.push(format!(
            "Most frequent reasons for inconclusive runs (exploration.json has all, with examples):\n{}",
            reasons.join("\n")
        ));
    }
    let (rare, waiting) = (found.rare.len(), found.waiting.len());
    let others = rare + waiting;
    if others > 0 {
        parts.push(format!(
            "{} in exploration.json: {rare} too rare to reduce, {waiting} not examined yet",
            count(others as u64, "other failure"),
        ));
    }
    if let Some(defect) = defects.first() {
        parts.push(format!(
            "To repeat one: lifeboat drill run {}",
            quote_path(&directory.join(format!("{}.toml", defect.name)))
        ));
    }
    parts.join("\n\n")
}

/// The first server version that shows a defect.
fn first_version_text(defect: &ExploredDefect) -> String {
    let version = defect.first_version.as_ref();
    version.map(Version::to_string).unwrap_or_default()
}

/// How many runs failed, such as `3/4`.
pub(crate) fn rate_text(defect: &ExploredDefect, server: &str) -> String {
    let rate = defect.rates.get(server);
    rate.map_or_else(String::new, |rate| format!("{}/{}", rate.failed, rate.runs))
}

/// Writes the draft of an issue in Markdown.
pub(crate) fn defect_draft(defect: &ExploredDefect, source: &Source) -> String {
    let mut text = format!(
        "# {}\n\nFindings: {}\n\n## Steps\n\n",
        defect.name,
        defect.findings().join(", ")
    );
    let mut add = |line: &str| {
        let _written = writeln!(text, "{line}");
    };
    for (index, step) in source.scenario.steps.iter().enumerate() {
        add(&format!("{}. {}", index + 1, escape(&step.to_string())));
    }
    add("\n## Result\n");
    for finding in defect.texts() {
        add(&format!("- {}", escape(&finding.to_string())));
    }
    add("\n| nats-server | failed runs |\n|---|---|");
    for server in defect.rates.keys() {
        add(&format!("| {server} | {} |", rate_text(defect, server)));
    }
    if let Some(version) = &defect.first_version {
        add(&format!("\nThe first version with this result: {version}."));
    }
    if !defect.log().is_empty() {
        add("\n## Warnings and errors of the servers\n");
        add(&code_block("", &defect.log().join("\n")));
    }
    let command = format!("lifeboat drill run {}", quote_path(&source.path));
    add(&format!(
        "\n## Reproduce\n\n{}\n\n{}",
        code_block("sh", &command),
        code_block("toml", &source.text)
    ));
    text
}
