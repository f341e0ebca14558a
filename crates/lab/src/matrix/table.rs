//! The table of a matrix, with a row for each drill and a column for each server version.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use semver::Version;
use serde::{Deserialize, Serialize};

use super::cell::Cell;
use super::results::RunKey;
use lifeboat_check::checker::Run;

/// The table of a matrix, as it is stored in files. Later versions only add keys.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Table {
    /// The servers, sorted by version.
    pub servers: Vec<Server>,
    /// The drills, sorted by guarantee and name.
    pub rows: Vec<Row>,
}

/// A server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Server {
    /// Version of the server.
    pub version: String,
    /// SHA-256 of the server binary.
    pub sha256: String,
}

/// The results of one drill.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Row {
    /// Name of the scenario.
    pub scenario: String,
    /// Guarantee that the drill tests.
    pub guarantee: String,
    /// Description of the scenario.
    pub about: String,
    /// Results by server version. Versions without runs are absent.
    pub cells: BTreeMap<String, Cell>,
}

/// The runs of one drill, by server version.
type RunsByServer<'a> = BTreeMap<&'a str, Vec<&'a Run>>;

impl Table {
    /// Summarizes runs. Each comes with the description of its scenario.
    pub fn from_runs<'a>(runs: impl IntoIterator<Item = (&'a str, &'a Run)>) -> Self {
        let mut servers: BTreeMap<(Option<Version>, &str), &str> = BTreeMap::new();
        let mut drills: BTreeMap<(&str, &str), (&str, RunsByServer<'_>)> = BTreeMap::new();
        for (about, run) in runs {
            let version = Version::parse(&run.server).ok();
            servers.insert((version, &run.server), &run.server_sha256);
            let (description, cells) = drills
                .entry((&run.guarantee, &run.scenario))
                .or_insert_with(|| (about, BTreeMap::new()));
            *description = about;
            cells.entry(&run.server).or_default().push(run);
        }
        let rows = drills.into_iter();
        Self {
            servers: servers
                .into_iter()
                .map(|((_, version), sha256)| Server {
                    version: version.to_owned(),
                    sha256: sha256.to_owned(),
                })
                .collect(),
            rows: rows
                .map(|((guarantee, scenario), (about, cells))| Row {
                    scenario: scenario.to_owned(),
                    guarantee: guarantee.to_owned(),
                    about: about.to_owned(),
                    cells: cells
                        .into_iter()
                        .filter_map(|(version, runs)| Some((version.to_owned(), Cell::new(&runs)?)))
                        .collect(),
                })
                .collect(),
        }
    }

    /// Returns all cells with their row and version.
    pub fn cells(&self) -> impl Iterator<Item = (&Row, &str, &Cell)> {
        self.rows.iter().flat_map(|row| {
            let cells = row.cells.iter();
            cells.map(move |(version, cell)| (row, version.as_str(), cell))
        })
    }

    /// Returns the cell of a drill and a version.
    pub fn cell(&self, scenario: &str, version: &str) -> Option<&Cell> {
        let row = self.rows.iter().find(|row| row.scenario == scenario)?;
        row.cells.get(version)
    }

    /// Returns the number of runs with the same scenario and server binary as `run`.
    pub fn run_count(&self, run: &RunKey) -> usize {
        let is_same_binary =
            |server: &Server| server.version == run.server && server.sha256 == run.server_sha256;
        let cell = self.cell(&run.scenario, &run.server);
        let cell = cell.filter(|cell| cell.drill_digest == run.scenario_digest);
        cell.filter(|_| self.servers.iter().any(is_same_binary))
            .map_or(0, |cell| cell.runs)
    }

    /// Adds the runs of a later table. If a scenario or a server binary was changed, its earlier runs are removed.
    #[must_use]
    pub fn merge(mut self, later: Self) -> Self {
        for server in later.servers {
            let mut servers = self.servers.iter();
            let index = servers.position(|known| known.version == server.version);
            match index {
                Some(index) if self.servers[index] == server => {}
                Some(index) => {
                    // The earlier runs used another binary of the same version.
                    for row in &mut self.rows {
                        row.cells.remove(&server.version);
                    }
                    self.servers[index] = server;
                }
                None => self.servers.push(server),
            }
        }
        self.servers
            .sort_by_key(|server| Version::parse(&server.version).ok());
        for row in later.rows {
            let mut rows = self.rows.iter_mut();
            let Some(known) = rows.find(|known| known.scenario == row.scenario) else {
                self.rows.push(row);
                continue;
            };
            (known.guarantee, known.about) = (row.guarantee, row.about);
            for (version, cell) in row.cells {
                let cell = match known.cells.remove(&version) {
                    Some(earlier) => earlier.merge(cell),
                    None => cell,
                };
                known.cells.insert(version, cell);
            }
        }
        self.rows
            .sort_by(|a, b| (&a.guarantee, &a.scenario).cmp(&(&b.guarantee, &b.scenario)));
        self
    }

    /// Adds what a track record keeps of a run that the table has. `release` has judged the run.
    pub fn add_details(&mut self, run: &Run, release: Option<&str>) {
        let rows = self
            .rows
            .iter_mut()
            .filter(|row| row.scenario == run.scenario);
        let cells = rows.filter_map(|row| row.cells.get_mut(&run.server));
        for summary in cells.flat_map(|cell| &mut cell.history) {
            if summary.at == run.began_at {
                summary.lifeboat = release.map(str::to_owned);
                summary.acknowledged = Some(run.report.metrics.acknowledged);
            }
        }
    }

    /// Removes the paths of artifacts, for a file that outlives them.
    #[must_use]
    pub fn without_artifacts(mut self) -> Self {
        for row in &mut self.rows {
            for cell in row.cells.values_mut() {
                cell.artifacts = None;
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::run;
    use super::*;
    use lifeboat_check::model::TestResult;

    fn table(sha256: &str, drills: &[&str]) -> Table {
        let runs: Vec<_> = drills
            .iter()
            .map(|drill| {
                let mut run = run("2.15.1", TestResult::Pass, 1.0);
                (run.scenario, run.server_sha256) = ((*drill).to_owned(), sha256.to_owned());
                run.began_at = format!("{sha256} {drill}");
                run
            })
            .collect();
        Table::from_runs(runs.iter().map(|run| ("about", run)))
    }

    #[test]
    fn runs_of_a_replaced_binary_are_removed() {
        let joined = table("a", &["one", "two"]).merge(table("b", &["one"]));
        assert_eq!(joined.servers.len(), 1);
        assert_eq!(joined.cell("one", "2.15.1").unwrap().runs, 1);
        assert_eq!(joined.cell("two", "2.15.1"), None);
    }

    #[test]
    fn new_drills_are_added_and_known_runs_are_not_repeated() {
        let first = table("a", &["one"]);
        let joined = first.clone().merge(table("a", &["one", "two"]));
        assert_eq!(joined.cell("one", "2.15.1").unwrap().runs, 1);
        assert!(joined.cell("two", "2.15.1").is_some());
        assert_eq!(joined.rows.len(), 2);
    }
}
