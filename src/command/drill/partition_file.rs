//! `partition.json`, which a matrix writes after its last run. It says which part of which matrix a directory has, and
//! lets `merge` detect lost or changed runs.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;

use lifeboat_archive::internal::offline::sha256;
use lifeboat_harness::ServerBinary;
use semver::Version;
use serde::{Deserialize, Serialize};

use crate::cli::DrillMatrix;
use crate::command::Failure;
use crate::command::report_files::write_atomically;
use crate::exit::Exit;
use lifeboat_check::format::check_format_up_to;
use lifeboat_drill::internal::scenario::Source;
use lifeboat_lab::internal::matrix::{
    PARTITION, Partition, Results, RunKey, SkippedDrill, UNFINISHED,
};

const FORMAT: u64 = 2;
const RESULTS: &str = "results.jsonl";

/// What all partitions of a matrix have in common.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct WholeMatrix {
    pub(crate) partitions: usize,
    /// The names and digests of the drills, in the order that decides their partition.
    pub(crate) drills: Vec<(String, String)>,
    /// The SHA-256 of each server.
    pub(crate) servers: BTreeMap<Version, String>,
    repeat: u16,
    runtime: String,
}

/// A finished partition.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Content {
    /// From 1.
    pub(crate) number: usize,
    pub(crate) matrix: WholeMatrix,
    /// The results of a resumed matrix can have other runs, too.
    pub(crate) runs: BTreeSet<RunKey>,
    results_sha256: String,
    /// Absent in format 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) skipped: Option<Vec<SkippedDrill>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct PartitionFile {
    format: u64,
    partition: Content,
    /// Of `partition` as compact JSON.
    sha256: String,
}

/// Records that the matrix in `options.out` is finished.
pub(crate) fn write_partition(
    options: &DrillMatrix,
    part: Partition,
    sources: &[Source],
    servers: &BTreeMap<Version, ServerBinary>,
    repeat: u16,
    results: &Results,
    skipped: &[SkippedDrill],
) -> Result<(), Failure> {
    let drills = sources.iter();
    let drills = drills.map(|source| (source.scenario.name.clone(), source.drill_digest()));
    let servers = servers.iter();
    let servers = servers.map(|(version, server)| (version.clone(), server.sha256.clone()));
    let partition = Content {
        number: part.number,
        matrix: WholeMatrix {
            partitions: part.count,
            drills: drills.collect(),
            servers: servers.collect(),
            repeat,
            runtime: options.runtime.runtime.clone(),
        },
        runs: results.done(),
        results_sha256: results_digest(&options.out)?,
        skipped: Some(skipped.to_vec()),
    };
    let file = PartitionFile {
        format: FORMAT,
        sha256: sha256(&serde_json::to_vec(&partition)?),
        partition,
    };
    write_atomically(&options.out.join(PARTITION), &serde_json::to_string(&file)?)?;
    Ok(std::fs::remove_file(options.out.join(UNFINISHED))?)
}

/// Reads a partition, and checks that its files are as the matrix left them.
pub(crate) fn read_partition(directory: &Path) -> Result<Content, Failure> {
    let path = directory.join(PARTITION);
    let damaged = |path: &Path, reason: &dyn std::fmt::Display| {
        let text = format!(
            "{} is damaged: {reason}; copy the directory again, or run its partition again",
            path.display()
        );
        Failure::new(Exit::Damaged, text)
    };
    let text = lifeboat_files::read(&path).map_err(|error| unreadable(directory, &error))?;
    check_format_up_to(&text, FORMAT)
        .map_err(|newer| Failure::new(Exit::Unsupported, format!("{}: {newer}", path.display())))?;
    let file: PartitionFile =
        serde_json::from_slice(&text).map_err(|error| damaged(&path, &error))?;
    if sha256(&serde_json::to_vec(&file.partition)?) != file.sha256 {
        return Err(damaged(&path, &"its checksum differs"));
    }
    let results = directory.join(RESULTS);
    if results_digest(directory).map_err(|error| damaged(&results, &error))?
        != file.partition.results_sha256
    {
        let reason = "it was changed or deleted after the partition had finished";
        return Err(damaged(&results, &reason));
    }
    Ok(file.partition)
}

impl WholeMatrix {
    /// Names the first thing in which two matrices differ.
    pub(crate) fn difference(&self, other: &Self) -> Option<&'static str> {
        let differences = [
            (self.partitions != other.partitions, "number of partitions"),
            (self.drills != other.drills, "drills, or their order"),
            (
                !self.servers.keys().eq(other.servers.keys()),
                "--server-version",
            ),
            (self.servers != other.servers, "server binaries"),
            (self.repeat != other.repeat, "--repeat"),
            (self.runtime != other.runtime, "--runtime"),
        ];
        let mut differences = differences.into_iter();
        differences.find_map(|(differs, name)| differs.then_some(name))
    }
}

/// A partition without runs has no results file. Git may convert the line endings.
fn results_digest(directory: &Path) -> io::Result<String> {
    let mut text = match lifeboat_files::read(&directory.join(RESULTS)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        text => text?,
    };
    text.retain(|byte| *byte != b'\r');
    Ok(sha256(&text))
}

fn unreadable(directory: &Path, error: &io::Error) -> Failure {
    let name = directory.display();
    let (exit, text) = if !directory.exists() {
        (Exit::Inconclusive, format!("{name} does not exist"))
    } else if !directory.is_dir() {
        let text = format!("{name} is a file; name the directories of the partitions");
        (Exit::Usage, text)
    } else if error.kind() == ErrorKind::NotFound {
        let text = format!(
            "{name} is not a finished partition: it has no {PARTITION}; continue it with `drill matrix --resume`"
        );
        (Exit::Inconclusive, text)
    } else {
        let text = format!(
            "can't read {}: {error}",
            directory.join(PARTITION).display()
        );
        (Exit::Damaged, text)
    };
    Failure::new(exit, text)
}
