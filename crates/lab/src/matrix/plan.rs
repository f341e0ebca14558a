//! Plans the runs of a matrix, and partitions them for several machines.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use semver::Version;

use super::comparison::Comparison;
use super::results::{Results, RunKey};
use super::table::Table;
use lifeboat_drill::internal::scenario::Source;

/// A planned run.
#[derive(Debug, Clone)]
pub struct PlannedRun {
    /// Scenario of the drill.
    pub source: Source,
    /// Version of the server.
    pub server: Version,
    /// Number of the repetition, from 1.
    pub round: u16,
}

impl PlannedRun {
    /// Returns the key of the run. A changed scenario, another server binary or another runtime is another run.
    pub fn key(&self, server_sha256: &str, runtime: &str) -> RunKey {
        RunKey {
            scenario: self.source.scenario.name.clone(),
            scenario_digest: self.source.drill_digest(),
            server: self.server.to_string(),
            server_sha256: server_sha256.to_owned(),
            runtime: runtime.to_owned(),
            round: self.round,
        }
    }
}

/// One of several partitions of a matrix, such as `1/3`. Each machine runs one of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Partition {
    pub number: usize,
    pub count: usize,
}

impl Default for Partition {
    fn default() -> Self {
        Self {
            number: 1,
            count: 1,
        }
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.count)
    }
}

impl FromStr for Partition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let numbers = text.split_once('/').and_then(|(number, count)| {
            Some((number.parse::<usize>().ok()?, count.parse::<usize>().ok()?))
        });
        match numbers {
            Some((number, count)) if (1..=count).contains(&number) => Ok(Self { number, count }),
            Some(_) | None => Err(format!(
                "`{text}` is not a partition; use a number and a count, such as 1/3"
            )),
        }
    }
}

impl Partition {
    pub fn contains(self, index: usize) -> bool {
        index % self.count == self.number - 1
    }
}

/// Plans the runs of a partition in their order. Repetitions run one after the other, so that an interrupted
/// matrix contains as many drills as possible. Drills with many steps run first, so that none of them runs alone
/// at the end. Drills are skipped on server versions to which they do not apply. All versions of a drill are in
/// the same partition.
pub fn plan(
    sources: &[Source],
    servers: &[Version],
    rounds: u16,
    partition: Partition,
) -> Vec<PlannedRun> {
    let mut selected: Vec<&Source> = sources
        .iter()
        .enumerate()
        .filter(|(index, _)| partition.contains(*index))
        .map(|(_, source)| source)
        .collect();
    selected.sort_by_key(|source| std::cmp::Reverse(source.scenario.steps.len()));
    let mut runs = Vec::new();
    for round in 1..=rounds {
        for source in &selected {
            let applies = |server: &&Version| source.scenario.applies_to(server);
            for server in servers.iter().filter(applies) {
                runs.push(PlannedRun {
                    source: (*source).clone(),
                    server: server.clone(),
                    round,
                });
            }
        }
    }
    runs
}

/// Plans one more run on both versions for each drill that differs between them, but not credibly. No drill runs more
/// than `max_rounds` times on a version. A round that was interrupted is completed first.
pub fn repetitions(sources: &[Source], results: &Results, max_rounds: u16) -> Vec<PlannedRun> {
    let table = Table::from_runs(results.runs());
    let done = results.done().into_iter();
    let done: BTreeSet<_> = done
        .map(|key| (key.scenario, key.server, key.round))
        .collect();
    let mut missing = BTreeSet::new();
    for comparison in Comparison::all(&table) {
        for name in comparison.undecided(&table) {
            let mut rounds = (1..=max_rounds).map(|round| {
                let versions = [&comparison.old, &comparison.new].into_iter();
                let runs = versions.map(|server| (name.to_owned(), server.clone(), round));
                runs.filter(|run| !done.contains(run)).collect::<Vec<_>>()
            });
            missing.extend(rounds.find(|runs| !runs.is_empty()).unwrap_or_default());
        }
    }
    let planned = missing.into_iter().filter_map(|(name, server, round)| {
        let source = sources.iter().find(|one| one.scenario.name == name)?;
        Some(PlannedRun {
            source: source.clone(),
            server: server.parse().ok()?,
            round,
        })
    });
    planned.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_drill::internal::scenario::Catalog;

    #[test]
    fn every_run_is_in_exactly_one_partition() {
        let catalog = Catalog::built_in().unwrap();
        let servers = [Version::new(2, 12, 8), Version::new(2, 15, 1)];
        let all = plan(catalog.all(), &servers, 2, Partition::default());
        assert!(all.len() > catalog.all().len() * 2);
        let mut partitions = Vec::new();
        for text in ["1/3", "2/3", "3/3"] {
            partitions.extend(plan(catalog.all(), &servers, 2, text.parse().unwrap()));
        }
        let keys = |runs: &[PlannedRun]| {
            let mut keys: Vec<_> = runs.iter().map(|run| run.key("", "process")).collect();
            keys.sort();
            keys
        };
        assert_eq!(keys(&partitions), keys(&all));
    }

    #[test]
    fn invalid_partitions_are_rejected() {
        for text in ["0/3", "4/3", "1", "a/b", "1/0", ""] {
            assert!(text.parse::<Partition>().is_err(), "{text}");
        }
        assert_eq!("2/3".parse::<Partition>().unwrap().to_string(), "2/3");
    }
}
