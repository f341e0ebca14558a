//! Measures how often a defect shows on each server version, and finds the first version with it.
//!
//! The next step follows from the rates of the defect, so an interrupted comparison loses one measurement at most.

use lifeboat_harness::{KNOWN_VERSIONS, ServerBinary};
use semver::Version;

use super::finding::ExploredDefect;
use super::repeat::measure;
use super::trial::TrialRunner;
use lifeboat_drill::internal::drill::DrillError;
use lifeboat_drill::internal::environment::find_server;

/// Adds one rate to a defect, or its first version. Returns `false` if the comparison is complete.
pub(super) async fn advance_comparison(
    runner: &TrialRunner,
    servers: &[ServerBinary],
    defect: &mut ExploredDefect,
) -> Result<bool, DrillError> {
    let mut servers = servers.iter();
    let mut next = servers
        .find(|server| !defect.rates.contains_key(&server.version.to_string()))
        .cloned();
    if next.is_none() && defect.first_version.is_none() {
        next = bisect(defect, runner.offline).await;
    }
    let Some(server) = next else {
        defect.first_version = defect.first_version.take().or(first_affected(defect));
        return Ok(false);
    };
    let rate = measure(runner, &server, &defect.failure).await?;
    defect.rates.insert(server.version.to_string(), rate);
    Ok(true)
}

/// Returns the server halfway between the first version that shows a defect, and the last one before that does not.
async fn bisect(defect: &ExploredDefect, offline: bool) -> Option<ServerBinary> {
    let mut possible = undecided_versions(defect);
    while !possible.is_empty() {
        let middle = possible.remove(possible.len() / 2);
        // Not every version can be downloaded everywhere.
        if let Ok(server) = find_server(middle, offline).await {
            return Some(server);
        }
    }
    None
}

fn undecided_versions(defect: &ExploredDefect) -> Vec<&'static Version> {
    let Some(first) = first_affected(defect) else {
        return Vec::new();
    };
    let earlier = KNOWN_VERSIONS.iter().filter(|version| **version < first);
    let passed = measured(defect, false).filter(|version| *version < first);
    let passed = passed.max();
    let undecided = earlier.filter(|version| passed.as_ref() < Some(*version));
    undecided.collect()
}

fn first_affected(defect: &ExploredDefect) -> Option<Version> {
    measured(defect, true).min()
}

fn measured(defect: &ExploredDefect, is_affected: bool) -> impl Iterator<Item = Version> {
    let rates = defect.rates.iter();
    let rates = rates.filter(move |(_, rate)| (rate.failed > 0) == is_affected);
    rates.filter_map(|(server, _)| server.parse().ok())
}
