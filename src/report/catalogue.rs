//! Formats the list of available drills: as text, and in Markdown with their results in the last matrix and their
//! known failures.

use std::collections::BTreeMap;

use comfy_table::ContentArrangement;
use serde_json::{Value, json};

use super::{align_right, text_table};
use crate::matrix::{Cell, RunDetails, Table};
use crate::model::TestResult;
use crate::scenario::{Scenario, Source};

/// Titles of the groups of drills, by directory.
const GROUPS: [(&str, &str); 15] = [
    ("core", "Core: run by default"),
    ("replicas", "Replicas: repaired by the cluster"),
    ("during", "Faults during a backup or a restore"),
    ("recovery", "Recovery on another cluster"),
    ("regions", "Regions: clusters that gateways connect"),
    ("operator", "Administration after faults"),
    ("damage", "Damaged blocks, indexes, state files and disks"),
    ("streams", "Types of streams"),
    ("clients", "Compare-and-set, atomic batches and workers"),
    (
        "filters",
        "Subjects and filters of consumers, mirrors and sources",
    ),
    ("power", "Power failures: they need root"),
    (
        "planned",
        "Planned changes: new machines, moves and more replicas",
    ),
    ("upgrade", "Upgrades"),
    ("defects", "Known defects of released servers"),
    (
        "faults",
        "Faults that require certain capabilities of the machine",
    ),
];

/// Creates a table with a row for each drill.
pub fn drills_text(sources: &[Source]) -> String {
    let mut table = text_table();
    // Descriptions are one or two sentences, which are hard to read in a narrow column.
    table.set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(["drill", "guarantee", "group", "servers", "description"]);
    for source in sources {
        let scenario = &source.scenario;
        let servers = scenario.servers.as_ref();
        table.add_row([
            scenario.name.clone(),
            scenario.guarantee.clone(),
            source.group().to_owned(),
            servers.map_or_else(|| String::from("all"), ToString::to_string),
            scenario.about.clone(),
        ]);
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}

/// Describes each drill in a paragraph that fits the terminal.
pub(crate) fn drills_on_terminal(sources: &[Source]) -> String {
    let paragraphs = sources.iter().map(|source| {
        let scenario = &source.scenario;
        let servers = scenario.servers.as_ref();
        let servers = servers
            .map(|servers| format!(", nats-server {servers}"))
            .unwrap_or_default();
        let mut details = text_table();
        details.add_row([&scenario.about]);
        details.add_row([format!(
            "(group {}, guarantee {}{servers})",
            source.group(),
            scenario.guarantee
        )]);
        for column in details.column_iter_mut() {
            column.set_padding((4, 0));
        }
        format!("{}\n{}", scenario.name, details.trim_fmt())
    });
    Vec::from_iter(paragraphs).join("\n")
}

/// Creates a table with a row for each group.
pub(crate) fn groups_text(sources: &[Source]) -> String {
    let mut table = text_table();
    table.set_header(["group", "drills", "description"]);
    for group in groups(sources) {
        table.add_row([group.name, &group.drills.len().to_string(), group.title]);
    }
    align_right(&mut table, 1..2);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    let hint = "To list drills, name a group or a pattern: lifeboat drill list core 'nats-*'";
    format!("{}\n\n{hint}", table.trim_fmt())
}

/// Creates a section for each group, with a row for each drill. The results are taken from a matrix.
pub fn catalogue(sources: &[Source], matrix: &Table) -> String {
    catalogue_with_releases(sources, matrix, &RunDetails::default())
}

/// Like [`catalogue`], and with the release that has judged the newest run of each cell.
pub(crate) fn catalogue_with_releases(
    sources: &[Source],
    matrix: &Table,
    details: &RunDetails,
) -> String {
    let sections =
        groups(sources).map(|group| section(group.title, &group.drills, matrix, details));
    sections.collect::<Vec<_>>().join("\n\n")
}

struct Group<'a> {
    name: &'a str,
    title: &'a str,
    drills: Vec<&'a Source>,
}

/// Returns the groups that have drills, in the order of [`GROUPS`].
fn groups(sources: &[Source]) -> impl Iterator<Item = Group<'_>> {
    let mut groups = BTreeMap::new();
    for source in sources {
        let name = source.group();
        let index = GROUPS.iter().position(|(known, _)| *known == name);
        let group = groups
            .entry(index.unwrap_or(GROUPS.len()))
            .or_insert(Group {
                name,
                title: index.map_or("Others", |index| GROUPS[index].1),
                drills: Vec::new(),
            });
        group.drills.push(source);
    }
    groups.into_values()
}

fn section(title: &str, sources: &[&Source], matrix: &Table, details: &RunDetails) -> String {
    let versions: Vec<&str> = matrix
        .servers
        .iter()
        .map(|server| server.version.as_str())
        .collect();
    let mut lines = vec![
        format!("### {title}"),
        String::new(),
        row(&[
            &["drill", "guarantee", "description"],
            &versions[..],
            &["known failures"],
        ]
        .concat()),
        format!("|{}", "---|".repeat(versions.len() + 4)),
    ];
    for source in sources {
        let scenario = &source.scenario;
        let group = source.group();
        let name = format!("[`{0}`]({group}/{0}.toml)", scenario.name);
        let results: Vec<String> = versions
            .iter()
            .map(|version| {
                matrix
                    .cell(&scenario.name, version)
                    .map_or_else(|| String::from("-"), |cell| cell_text(cell, details))
            })
            .collect();
        let known: Vec<_> = scenario
            .expect
            .known
            .iter()
            .map(|known| {
                let loss = known.max_lost.iter();
                let loss = loss.map(|bound| format!(" (at most {bound} lost)"));
                format!(
                    "{}: {}{}",
                    known.server,
                    known.because,
                    loss.collect::<String>()
                )
            })
            .collect();
        let known = known.join("; ");
        let mut columns = vec![name.as_str(), &scenario.guarantee, &scenario.about];
        columns.extend(results.iter().map(String::as_str));
        columns.push(&known);
        lines.push(row(&columns));
    }
    lines.join("\n")
}

/// Formats a row of a Markdown table.
fn row(columns: &[&str]) -> String {
    let columns: Vec<_> = columns
        .iter()
        .map(|column| column.replace('|', "\\|"))
        .collect();
    format!("| {} |", columns.join(" | "))
}

fn cell_text(cell: &Cell, details: &RunDetails) -> String {
    let release = cell
        .history
        .last()
        .and_then(|run| details.of_run(&run.at)?.lifeboat.as_deref());
    match release.and_then(|release| release.split('+').next()) {
        Some(version) => format!("{} ({version})", result_text(cell)),
        None => result_text(cell),
    }
}

/// Formats the result of a cell with its number of runs. If the results differ, the passed runs are counted.
fn result_text(cell: &Cell) -> String {
    let runs = cell.runs;
    match cell.result() {
        Some(TestResult::Pass) => format!("pass {runs}/{runs}"),
        Some(TestResult::Fail) => format!("**fail** {runs}/{runs}"),
        Some(TestResult::Inconclusive) => format!("inconclusive {runs}/{runs}"),
        None => format!("pass {}/{runs}", cell.passed),
    }
}

pub(crate) fn drill_json(source: &Source) -> Value {
    let scenario = &source.scenario;
    json!({
        "name": scenario.name,
        "guarantee": scenario.guarantee,
        "group": source.group(),
        "about": scenario.about,
        "core": source.is_core(),
        "servers": scenario.servers.as_ref().map(ToString::to_string),
        "nodes": scenario.setup.cluster.nodes,
        "steps": scenario.steps.len(),
        "digest": source.drill_digest(),
    })
}

/// Lists the defined streams, and what the drill does not judge.
pub(crate) fn describe_definitions(scenario: &Scenario) -> Vec<String> {
    let setup = &scenario.setup;
    let defined = setup.streams.iter().filter(|one| one.details.is_defined);
    let defined = defined.map(|stream| format!("  defined: {}", stream.summary()));
    let notes = setup.definitions.iter().flat_map(|all| &all.notes);
    let notes = notes.map(|note| format!("  note: {note}"));
    let excluded = setup.out_of_scope().into_iter();
    let excluded = excluded.map(|text| format!("  out of scope: {text}"));
    defined.chain(notes).chain(excluded).collect()
}
