//! Formats explorations: their result as text, Markdown and JUnit, and the draft of an issue for each defect.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use comfy_table::Table;
use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use semver::Version;

use super::junit::to_xml;
use super::markdown::{code_block, escape, markdown_table};
use lifeboat_check::model::TestResult;
use lifeboat_drill::internal::model::quote_path;
use lifeboat_drill::internal::scenario::Source;
use lifeboat_drill::internal::summary::text_table;
use lifeboat_lab::internal::explore::{DefectSummary, Ending, ExploredDefect, Rate, Summary};
use lifeboat_model::internal::count;

/// How many reasons for inconclusive runs, and pieces of unfinished work, a summary lists.
const MAX_LISTED: usize = 5;

/// A heading and its lines.
type List = (&'static str, Vec<String>);

/// Formats the defects with their rates on each server version, the other runs, and the unfinished work.
pub(crate) fn exploration_text(summary: &Summary<'_>) -> String {
    let mut parts = Vec::from_iter(defect_table(&summary.defects).map(|table| table.to_string()));
    for (heading, lines) in lists(summary) {
        parts.push(format!("{heading}:\n  {}", lines.join("\n  ")));
    }
    let commands = commands(summary).into_iter();
    parts.extend(commands.map(|(purpose, command)| format!("{purpose}: {command}")));
    parts.push(headline(summary));
    parts.join("\n\n")
}

/// Like [`exploration_text`], in Markdown.
pub(crate) fn exploration_markdown(summary: &Summary<'_>) -> String {
    let mut parts = vec![format!("### Lifeboat exploration: {}", headline(summary))];
    parts.extend(defect_table(&summary.defects).as_ref().map(markdown_table));
    for (heading, lines) in lists(summary) {
        let lines: Vec<_> = lines.iter().map(|line| escape(line)).collect();
        parts.push(format!("{heading}:\n\n- {}", lines.join("\n- ")));
    }
    for (purpose, command) in commands(summary) {
        parts.push(format!("{purpose}:\n\n{}", code_block("sh", &command)));
    }
    parts.join("\n\n") + "\n"
}

/// Creates a JUnit report: a case for the whole exploration, a failure for each defect, and an error for each piece of
/// unfinished work.
///
/// # Errors
/// Does not fail in practice, because the report is written to memory.
pub(crate) fn exploration_junit(summary: &Summary<'_>) -> Result<String, SerializeError> {
    let case = |name: &str, kind: Option<NonSuccessKind>, message: String| {
        let mut status = kind.map_or_else(TestCaseStatus::success, TestCaseStatus::non_success);
        status.set_message(message);
        TestCase::new(name, status)
    };
    let kind = match summary.result {
        TestResult::Pass => None,
        TestResult::Fail => Some(NonSuccessKind::Failure),
        TestResult::Inconclusive => Some(NonSuccessKind::Error),
    };
    let mut suite = TestSuite::new(format!("seed {}", summary.seed));
    suite.add_test_case(case("exploration", kind, headline(summary)));
    for defect in &summary.defects {
        let texts = defect.texts.join("; ");
        suite.add_test_case(case(defect.name, Some(NonSuccessKind::Failure), texts));
    }
    for work in summary.unfinished_lines() {
        let resume = summary.resume.as_deref().unwrap_or_default();
        let (name, message) = (
            format!("unfinished: {work}"),
            format!("to continue: {resume}"),
        );
        suite.add_test_case(case(&name, Some(NonSuccessKind::Error), message));
    }
    let mut report = Report::new("lifeboat exploration");
    report.add_test_suite(suite);
    to_xml(&report)
}

fn headline(summary: &Summary<'_>) -> String {
    let runs: usize = summary.tallies.values().map(|tally| tally.runs).sum();
    let ending = match summary.ended {
        Ending::Finished => "",
        Ending::TimeLimit => "; stopped at the time limit",
        Ending::Interrupted => "; interrupted",
        Ending::Error => "; stopped by an error",
    };
    let unfinished = summary.resume.as_ref().map(|_| "; work is unfinished");
    format!(
        "{}, {} in {}{ending}{}",
        summary.result,
        count(summary.defects.len() as u64, "defect"),
        count(runs as u64, "random drill"),
        unfinished.unwrap_or_default()
    )
}

fn defect_table(defects: &[DefectSummary<'_>]) -> Option<Table> {
    let servers: BTreeSet<&String> = defects.iter().flat_map(|one| one.rates.keys()).collect();
    let mut table = text_table();
    let columns = ["defect", "steps"].into_iter();
    let columns = columns.chain(servers.iter().map(|server| server.as_str()));
    table.set_header(columns.chain(["since", "seen", "similar drill"]));
    for defect in defects {
        let mut row = vec![defect.name.to_owned(), defect.faults.join(", ")];
        let rates = servers.iter().map(|server| defect.rates.get(*server));
        row.extend(rates.map(|rate| rate.map(rate_text).unwrap_or_default()));
        let first_version = defect.first_version.map(Version::to_string);
        row.push(first_version.unwrap_or_default());
        row.push(defect.seen.to_string());
        row.push(defect.similar_drill.unwrap_or_default().to_owned());
        table.add_row(row);
    }
    (!defects.is_empty()).then_some(table)
}

fn lists(summary: &Summary<'_>) -> impl Iterator<Item = List> {
    let tallies = summary.tallies.iter().map(|(server, tally)| {
        format!(
            "{server}: {}, {} failed, {} inconclusive",
            count(tally.runs as u64, "run"),
            tally.failed,
            tally.inconclusive
        )
    });
    let known = summary.known.iter();
    let known = known.map(|(drill, failures)| format!("{failures}x {drill}"));
    let reasons = summary.inconclusive.iter();
    let reasons = reasons.map(|group| format!("{}x {}", group.runs, group.reason));
    let rare = (summary.rare > 0).then(|| format!("{} in exploration.json", summary.rare));
    let lists: [List; 5] = [
        ("Random drills", tallies.collect()),
        ("Failures that built-in drills explain", known.collect()),
        ("Failures that are too rare to reduce", Vec::from_iter(rare)),
        ("Reasons for inconclusive runs", shorten(reasons.collect())),
        ("Unfinished work", shorten(summary.unfinished_lines())),
    ];
    lists.into_iter().filter(|(_, lines)| !lines.is_empty())
}

fn shorten(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > MAX_LISTED {
        let more = lines.split_off(MAX_LISTED).len();
        lines.push(format!("{more} more in exploration.json"));
    }
    lines
}

/// The next commands, each with its purpose.
fn commands(summary: &Summary<'_>) -> Vec<(&'static str, String)> {
    let repeat = summary.defects.first().map(|defect| {
        let scenario = quote_path(&defect.scenario);
        ("To repeat one", format!("lifeboat drill run {scenario}"))
    });
    let resume = summary.resume.clone();
    let resume = resume.map(|command| ("To finish the work", command));
    repeat.into_iter().chain(resume).collect()
}

/// How many runs failed, such as `3/4`.
pub(crate) fn rate_text(rate: &Rate) -> String {
    format!("{}/{}", rate.failed, rate.runs)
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
    for (server, rate) in &defect.rates {
        add(&format!("| {server} | {} |", rate_text(rate)));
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
