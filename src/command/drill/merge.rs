//! `merge` and `maintain merge`

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use lifeboat_model::internal::count;

use super::matrix_files::TrackRecord;
use super::matrix_output::Destination;
use super::partition_file::{Content, read_partition};
use crate::cli::Merge;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::ui;
use lifeboat_drill::internal::scenario::Catalog;
use lifeboat_lab::internal::matrix::{
    Results, ResultsError, RunKey, SkipCause, SkippedDrill, read_skipped,
};

/// How many missing partitions an error names.
const MAX_NAMED: usize = 20;

type Part<'a> = (&'a PathBuf, Content);

struct Merged {
    results: Results,
    /// What each directory lacks. Another directory may have these runs.
    skipped: Vec<SkippedDrill>,
}

/// Merges all partitions of one matrix.
pub(crate) fn partitions(options: &Merge) -> Outcome {
    merge(options, read_partitions)
}

/// Merges whatever runs the directories have.
pub(crate) fn any_runs(options: &Merge) -> Outcome {
    merge(options, read_any)
}

fn read_any(directories: &[PathBuf]) -> Result<Merged, Failure> {
    let results = Results::merge(directories)?;
    let mut skipped = Vec::new();
    for directory in directories {
        let path = directory.clone();
        skipped
            .extend(read_skipped(directory).map_err(|source| ResultsError::Io { path, source })?);
    }
    Ok(Merged { results, skipped })
}

fn merge(options: &Merge, read: fn(&[PathBuf]) -> Result<Merged, Failure>) -> Outcome {
    let destination = Destination::open(&options.table, options.out.as_deref())?;
    let record = TrackRecord::open(options.record.as_deref())?;
    let Merged {
        mut results,
        mut skipped,
    } = read(&options.directories)?;
    for drill in &mut skipped {
        drill.allow(&options.table.allow_skipped);
    }
    results.update_expected_results(Catalog::built_in()?.all());
    if let Some(record) = &record {
        record.add(&results)?;
    }
    destination.write(&results, &results.lacking(skipped))
}

fn read_partitions(directories: &[PathBuf]) -> Result<Merged, Failure> {
    let parts = read_all(directories)?;
    let with_runs = parts.iter().filter(|(_, part)| !part.runs.is_empty());
    let directories: Vec<_> = with_runs.map(|(path, _)| (*path).clone()).collect();
    let mut results = Results::merge(&directories)?;
    // A later release can compute other digests for the same drills.
    let identity = |key: &RunKey| RunKey {
        scenario_digest: String::new(),
        ..key.clone()
    };
    let runs = parts.iter().flat_map(|(_, part)| &part.runs);
    let expected: BTreeSet<_> = runs.map(identity).collect();
    results.retain(|key| expected.contains(&identity(key)));
    let found: BTreeSet<_> = results.done().iter().map(identity).collect();
    if let Some(lost) = expected.difference(&found).next() {
        let text = format!(
            "a run of {} on {} was replaced by one of another scenario with this name; run its partition in a new directory",
            lost.scenario, lost.server
        );
        return Err(Failure::new(Exit::Inconclusive, text));
    }
    ui::status(&format!(
        "{} in {}",
        count(results.runs().count() as u64, "run"),
        count(parts.len() as u64, "partition")
    ));
    let catalog = Catalog::built_in()?;
    let skipped = parts.iter().flat_map(|(_, part)| {
        part.skipped
            .clone()
            .unwrap_or_else(|| drills_without_runs(part, &catalog))
    });
    Ok(Merged {
        results,
        skipped: skipped.collect(),
    })
}

/// Reads each partition of a matrix once. Otherwise the error has a line for each problem, and the exit code of the first.
fn read_all(directories: &[PathBuf]) -> Result<Vec<Part<'_>>, Failure> {
    let (mut parts, mut problems) = (BTreeMap::new(), Vec::new());
    for directory in directories {
        let part = read_partition(directory).map(|content| (directory, content));
        problems.extend(part.and_then(|part| add(&mut parts, part)).err());
    }
    // A directory with a problem may be the partition that seems to be missing.
    if problems.is_empty() {
        problems.extend(missing(&parts));
    }
    let Some(first) = problems.first() else {
        return Ok(parts.into_values().collect());
    };
    let lines: Vec<_> = problems.iter().map(Failure::to_string).collect();
    let text = format!("nothing was merged:\n  {}", lines.join("\n  "));
    Err(Failure::new(first.exit, text))
}

fn add<'a>(parts: &mut BTreeMap<usize, Part<'a>>, part: Part<'a>) -> Result<(), Failure> {
    let (name, new) = (part.0.display(), &part.1);
    if let Some((other, content)) = parts.values().next()
        && let Some(difference) = content.matrix.difference(&new.matrix)
    {
        let text = format!(
            "{} and {name} are parts of different matrices (they differ in: {difference}); run all partitions with the same arguments",
            other.display()
        );
        return Err(Failure::new(Exit::Usage, text));
    }
    if let Some((other, _)) = parts.get(&new.number) {
        let text = format!(
            "{} and {name} are both partition {}/{}; name only one of them",
            other.display(),
            new.number,
            new.matrix.partitions
        );
        return Err(Failure::new(Exit::Usage, text));
    }
    parts.insert(new.number, part);
    Ok(())
}

fn missing(parts: &BTreeMap<usize, Part<'_>>) -> Option<Failure> {
    let all = parts.values().next()?.1.matrix.partitions;
    let absent = (1..=all).filter(|number| !parts.contains_key(number));
    let named = absent.take(MAX_NAMED);
    let named: Vec<_> = named.map(|number| format!("{number}/{all}")).collect();
    let text = format!(
        "missing {} of {all} partitions: {}; run `drill matrix` with that --partition, and add its directory",
        all.saturating_sub(parts.len()),
        named.join(", ")
    );
    (!named.is_empty()).then(|| Failure::new(Exit::Inconclusive, text))
}

/// Format 1 does not say what was skipped, or why. It only shows which drills of a partition have no runs.
fn drills_without_runs(part: &Content, catalog: &Catalog) -> Vec<SkippedDrill> {
    let drills = part
        .matrix
        .drills
        .iter()
        .skip(part.number.saturating_sub(1));
    let names = drills
        .step_by(part.matrix.partitions.max(1))
        .map(|(name, _)| name);
    let unrun = names.filter(|name| part.runs.iter().all(|run| run.scenario != **name));
    let skipped = unrun.map(|name| {
        let built_in = catalog
            .all()
            .iter()
            .find(|source| source.scenario.name == *name);
        let mut versions = part.matrix.servers.keys();
        SkippedDrill {
            scenario: name.clone(),
            server: None,
            cause: SkipCause::Unknown,
            reason: String::from(
                "it applies to other versions, needs another machine, or is on record",
            ),
            planned_runs: 1,
            allowed: built_in
                .is_some_and(|source| !versions.any(|version| source.scenario.applies_to(version))),
        }
    });
    skipped.collect()
}
