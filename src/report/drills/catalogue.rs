//! Formats the list of available drills.

use std::collections::BTreeMap;

use comfy_table::ContentArrangement;
use serde_json::{Value, json};

use lifeboat_drill::internal::scenario::{Scenario, Source};
use lifeboat_drill::internal::summary::{align_right, text_table};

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
pub(crate) fn drills_text(sources: &[Source]) -> String {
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
    for group in drill_groups(sources) {
        table.add_row([group.name, &group.drills.len().to_string(), group.title]);
    }
    align_right(&mut table, 1..2);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    let hint = "To list drills, name a group or a pattern: lifeboat drill list core 'nats-*'";
    format!("{}\n\n{hint}", table.trim_fmt())
}

/// The drills of one directory of the catalog.
pub struct DrillGroup<'a> {
    name: &'a str,
    /// What the drills have in common.
    pub title: &'a str,
    /// The drills.
    pub drills: Vec<&'a Source>,
}

/// Returns the groups that have drills, in the order of `GROUPS`.
pub fn drill_groups(sources: &[Source]) -> impl Iterator<Item = DrillGroup<'_>> {
    let mut groups = BTreeMap::new();
    for source in sources {
        let name = source.group();
        let index = GROUPS.iter().position(|(known, _)| *known == name);
        let group = groups
            .entry(index.unwrap_or(GROUPS.len()))
            .or_insert(DrillGroup {
                name,
                title: index.map_or("Others", |index| GROUPS[index].1),
                drills: Vec::new(),
            });
        group.drills.push(source);
    }
    groups.into_values()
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
