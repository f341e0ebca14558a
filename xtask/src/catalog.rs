//! The catalog of the built-in drills, with their results in the last matrix and their known failures.

use lifeboat::internal::report::{DrillGroup, drill_groups};
use lifeboat_drill::internal::scenario::{Catalog, Source};
use lifeboat_lab::internal::matrix::{Cell, Table};

use crate::Result;
use crate::markdown::{code, table};

/// Creates a summary of each server version, and a section for each group, with a row for each drill.
pub(crate) fn sections(matrix: &Table) -> Result<String> {
    let catalog = Catalog::built_in()?;
    let mut sections = vec![summary(catalog.all(), matrix)];
    sections.extend(drill_groups(catalog.all()).map(|group| section(&group, matrix)));
    Ok(sections.join("\n"))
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
    let rows = matrix.servers.iter().map(|server| {
        let cells = sources
            .iter()
            .filter_map(|source| matrix.cell(&source.scenario.name, &server.version));
        let records: Vec<_> = cells.map(Record::of).collect();
        let count = |record| records.iter().filter(|other| **other == record).count();

        let mut columns = vec![server.version.clone(), records.len().to_string()];
        columns.extend(Record::COLUMNS.map(|(record, _)| count(record).to_string()));
        columns
    });
    let titles = Record::COLUMNS.map(|(_, title)| title);
    table(&[&["nats-server", "drills"], &titles[..]].concat(), rows)
}

fn section(group: &DrillGroup<'_>, matrix: &Table) -> String {
    let versions: Vec<_> = matrix
        .servers
        .iter()
        .map(|server| server.version.as_str())
        .collect();
    let rows = group.drills.iter().map(|source| {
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
        let known: Vec<_> = known.map(|known| code(&known.server.to_string())).collect();
        columns.push(known.join(" "));
        columns
    });
    let header = [&["drill"], &versions[..], &["known failures"]].concat();
    format!("### {}\n\n{}", group.title, table(&header, rows))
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
