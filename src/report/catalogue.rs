//! Formats the list of available drills: as text, and in Markdown with their results in the last matrix and their
//! known failures.

use std::collections::BTreeMap;

use comfy_table::ContentArrangement;
use serde_json::{Value, json};

use super::{align_right, text_table};
use crate::matrix::{Cell, Table};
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

/// Creates a summary of each server version, and a section for each group, with a row for each drill. The results are taken
/// from a matrix.
pub fn catalogue(sources: &[Source], matrix: &Table) -> String {
    let sections = groups(sources).map(|group| section(group.title, &group.drills, matrix));
    Vec::from_iter([summary(sources, matrix)].into_iter().chain(sections)).join("\n\n")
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

/// What the runs of a drill on one version have shown.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Record {
    Passes,
    FailsSometimes,
    FailsAlways,
    Inconclusive,
}

impl Record {
    const COLUMNS: [(Self, &str); 4] = [
        (Self::Passes, "pass"),
        (Self::FailsSometimes, "fail in some runs"),
        (Self::FailsAlways, "fail in every run"),
        (Self::Inconclusive, "inconclusive in some runs"),
    ];

    fn of(cell: &Cell) -> Self {
        match cell.failed {
            0 if cell.inconclusive > 0 => Self::Inconclusive,
            0 => Self::Passes,
            failed if failed < cell.runs => Self::FailsSometimes,
            _ => Self::FailsAlways,
        }
    }
}

fn summary(sources: &[Source], matrix: &Table) -> String {
    let titles = Record::COLUMNS.map(|(_, title)| title);
    let mut lines = header(&[&["nats-server", "drills"], &titles[..]].concat());
    for server in &matrix.servers {
        let cells = sources.iter();
        let cells = cells.filter_map(|source| matrix.cell(&source.scenario.name, &server.version));
        let records = Vec::from_iter(cells.map(Record::of));
        let count = |record| records.iter().filter(|other| **other == record).count();

        let mut columns = vec![server.version.clone(), records.len().to_string()];
        columns.extend(Record::COLUMNS.map(|(record, _)| count(record).to_string()));
        lines.push(row(&columns));
    }
    lines.join("\n")
}

fn section(title: &str, sources: &[&Source], matrix: &Table) -> String {
    let versions = Vec::from_iter(matrix.servers.iter().map(|server| server.version.as_str()));
    let mut lines = vec![format!("### {title}"), String::new()];
    lines.extend(header(
        &[&["drill"], &versions[..], &["known failures"]].concat(),
    ));
    for source in sources {
        let scenario = &source.scenario;
        let mut columns = vec![format!(
            "[`{0}`]({1}/{0}.toml)",
            scenario.name,
            source.group()
        )];
        columns.extend(versions.iter().map(|version| {
            let cell = matrix.cell(&scenario.name, version);
            cell.map_or_else(|| String::from("-"), cell_text)
        }));
        let known = scenario.expect.known.iter();
        columns.push(Vec::from_iter(known.map(|known| format!("`{}`", known.server))).join(" "));
        lines.push(row(&columns));
    }
    lines.join("\n")
}

fn header(titles: &[&str]) -> Vec<String> {
    vec![row(titles), format!("|{}", "---|".repeat(titles.len()))]
}

/// Formats a row of a Markdown table.
fn row(columns: &[impl AsRef<str>]) -> String {
    let columns: Vec<_> = columns
        .iter()
        .map(|column| column.as_ref().replace('|', "\\|"))
        .collect();
    format!("| {} |", columns.join(" | "))
}

/// Names the worst result, and how many of the runs had it.
fn cell_text(cell: &Cell) -> String {
    let runs = cell.runs;
    match Record::of(cell) {
        Record::Passes => format!("passes {runs}/{runs}"),
        Record::FailsSometimes | Record::FailsAlways => format!("**fails {}/{runs}**", cell.failed),
        Record::Inconclusive => format!("inconclusive {}/{runs}", cell.inconclusive),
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
