//! Finds the first server version with a defect.

use lifeboat_harness::KNOWN_VERSIONS;
use semver::Version;

use super::finding::ExploredDefect;
use super::repeat::measure;
use super::trial::TrialRunner;
use crate::drill::DrillError;
use crate::environment::find_server;

/// Bisects the versions between the first explored one that shows a defect, and the last one before that does not.
/// Returns `None` if no version shows it.
pub(super) async fn first_version(
    runner: &TrialRunner,
    defect: &ExploredDefect,
) -> Result<Option<Version>, DrillError> {
    let explored = defect.rates.iter();
    let explored = explored.filter_map(|(server, rate)| Some((server.parse().ok()?, rate)));
    let (affected, others): (Vec<(Version, _)>, Vec<_>) =
        explored.partition(|(_, rate)| rate.failed > 0);
    let Some(mut first) = affected.into_iter().map(|(version, _)| version).min() else {
        return Ok(None);
    };
    let earlier = others.into_iter().map(|(version, _)| version);
    let passed = earlier.filter(|version| *version < first).max();
    let known = KNOWN_VERSIONS.iter();
    let mut possible: Vec<_> = known
        .filter(|version| **version < first && passed.as_ref() < Some(*version))
        .collect();
    while !possible.is_empty() {
        let middle = possible.len() / 2;
        // Not every version can be downloaded everywhere.
        let Ok(server) = find_server(possible[middle], runner.offline).await else {
            possible.remove(middle);
            continue;
        };
        let rate = measure(runner, &server, &defect.failure).await?;
        if rate.failed > 0 {
            first = server.version;
            possible.truncate(middle);
        } else {
            possible.drain(..=middle);
        }
    }
    Ok(Some(first))
}
