//! `drill matrix`

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use futures_util::StreamExt as _;
use lifeboat_harness::{Runtime, ServerBinary, choose_version};
use semver::Version;

use super::drill::{Runner, exit_of, find_binary, find_engine, is_runnable, run_name, select};
use super::matrix_files::{TABLE, TrackRecord, read_table};
use super::output::print_result;
use super::report_files::MetricsFile;
use super::{Failure, Outcome};
use crate::checker::RunRecord;
use crate::cli::{DrillMatrix, RuntimeArgs, ServerArgs, TableArgs};
use crate::compat::drill_data::documents::MATRIX;
use crate::drill::ResourcePool;
use crate::exit::Exit;
use crate::matrix::{Partition, PlannedRun, RUNS, Results, ResultsError, RunKey, Table, plan};
use crate::report::{matrix_markdown, matrix_text, runs_as_junit, runs_as_metrics};
use crate::scenario::Source;
use crate::ui::{self, DrillProgress};
use lifeboat_archive::model::count;

const MARKDOWN: &str = "matrix.md";
const JUNIT: &str = "junit.xml";

pub(super) async fn run(options: DrillMatrix) -> Outcome {
    let sources = select(&options.scenarios, |_| true)?;
    let versions = versions(&options.server_version)?;
    let partition = options.partition.parse::<Partition>();
    let partition = partition.map_err(|text| Failure::new(Exit::Usage, text))?;
    let destination = Destination::open(&options.table, Some(&options.out))?;
    let record = TrackRecord::open(options.record.as_deref(), &sources)?;
    let runtime = find_runtime(&options.runtime).await?;
    let servers = find_servers(&versions, options.offline).await?;
    let runnable = runnable(&sources, runtime);
    // Partitions have to be the same on every machine, whatever it can run.
    let mut planned = plan(&sources, &versions, options.repeat, partition);
    planned.retain(|one| runnable.contains(one.source.scenario.name.as_str()));
    let mut results = Results::open(&options.out, options.resume)?;
    results.update_digests(&sources);
    let done = results.done();
    let key = |one: PlannedRun| {
        let key = one.key(sha256(&servers, &one), &options.runtime.runtime);
        let on_record = record.as_ref().map_or(0, |record| record.run_count(&key));
        // The runs of a resumed matrix may be on record already.
        let is_needed = done.contains(&key) || usize::from(one.round) > on_record;
        is_needed.then_some((one, key))
    };
    let planned: Vec<_> = planned.into_iter().filter_map(key).collect();
    results.retain(|done| planned.iter().any(|(_, key)| key == done));
    results.update_expected_results(&sources);
    let missing = planned.iter().filter(|(_, key)| !done.contains(key));
    let missing: Vec<_> = missing.collect();
    ui::status(&format!(
        "{} of {} on {}, part {partition}, {} of them done already",
        count(planned.len() as u64, "run"),
        count(sources.len() as u64, "drill"),
        count(versions.len() as u64, "version"),
        planned.len() - missing.len()
    ));
    if !missing.is_empty() {
        remove_table(&options.out)?;
    }
    let artifacts = options.out.join(RUNS);
    let runner = Runner {
        runtime,
        artifacts,
        seed: None,
        offline: options.offline,
        pool: ResourcePool::for_jobs(options.jobs.map(usize::from)),
        progress: DrillProgress::new(ui::can_draw(options.no_progress)),
    };
    let mut running = futures_util::stream::iter(missing.iter())
        .map(|(one, key)| run_one(&runner, &servers, (one, key), options.repeat))
        // The resource pool limits how many run at once.
        .buffer_unordered(missing.len().max(1));
    let mut runs = 0;
    while let Some(finished) = running.next().await {
        let (one, key, record) = finished?;
        results.add(key.clone(), &one.source.scenario.about, record)?;
        runs += 1;
        ui::status(&format!("{runs} of {} runs", missing.len()));
    }
    drop(running);
    if let Some(record) = &record {
        record.add(&results)?;
    }
    if planned.is_empty() && (partition != Partition::default() || record.is_some()) {
        // Empty results, so that CI jobs always find the files.
        ui::status("nothing to run");
        destination.write_files(&Table::default(), &[])?;
        destination.metrics.write(|| runs_as_metrics(&[]))?;
        return Ok(Exit::Done);
    }
    destination.write(&results)
}

async fn find_runtime(args: &RuntimeArgs) -> Result<Runtime, Failure> {
    if args.image.is_some() {
        let text = "a matrix runs released versions; use `drill run` for an image (--image, LIFEBOAT_IMAGE)";
        return Err(Failure::new(Exit::Usage, text));
    }
    let runtime: Runtime = args.runtime.parse()?;
    find_engine(runtime).await?;
    Ok(runtime)
}

/// Removes the table of an earlier matrix. A report after an interruption has to show all results.
fn remove_table(out: &Path) -> io::Result<()> {
    match fs::remove_file(out.join(TABLE)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// The names of the drills that this machine can run.
fn runnable(sources: &[Source], runtime: Runtime) -> BTreeSet<&str> {
    let runnable = sources.iter();
    let runnable = runnable.filter(|source| is_runnable(&source.scenario, runtime));
    let names = runnable.map(|source| source.scenario.name.as_str());
    names.collect()
}

fn sha256<'a>(servers: &'a BTreeMap<Version, ServerBinary>, one: &PlannedRun) -> &'a str {
    let server = servers.get(&one.server);
    server.map_or("", |server| server.sha256.as_str())
}

async fn run_one<'a>(
    runner: &Runner,
    servers: &BTreeMap<Version, ServerBinary>,
    (one, key): (&'a PlannedRun, &'a RunKey),
    rounds: u16,
) -> Result<(&'a PlannedRun, &'a RunKey, RunRecord), Failure> {
    let server = servers.get(&one.server).ok_or_else(|| {
        let text = format!("nats-server {} was not found", one.server);
        Failure::new(Exit::Unexpected, text)
    })?;
    let name = format!("{} {}", one.source.scenario.name, one.server);
    let name = run_name(&name, one.round.into(), rounds.into());
    Ok((one, key, runner.run(&one.source, server, &name).await?))
}

/// Where the table of a matrix is written.
pub(super) struct Destination<'a> {
    /// An earlier table, to mark changes.
    earlier: Option<Table>,
    out: Option<&'a Path>,
    metrics: MetricsFile,
    as_json: bool,
}

impl<'a> Destination<'a> {
    /// Reads the earlier table, and checks that the metrics can be written.
    pub(super) fn open(args: &TableArgs, out: Option<&'a Path>) -> Result<Self, Failure> {
        Ok(Self {
            earlier: args.against.as_deref().map(read_table).transpose()?,
            out,
            metrics: MetricsFile::create(args.metrics.as_deref())?,
            as_json: args.json,
        })
    }

    pub(super) fn write(self, results: &Results) -> Outcome {
        let table = Table::from_runs(results.runs());
        let runs: Vec<RunRecord> = results.runs().map(|(_, run)| run.clone()).collect();
        self.write_files(&table, &runs)?;
        let text = || matrix_text(&table, self.earlier.as_ref());
        let document = MATRIX.with_old_keys(&table)?;
        print_result(self.as_json, || document, text)?;
        self.metrics.write(|| runs_as_metrics(&runs))?;
        Ok(exit_of(&runs))
    }

    fn write_files(&self, table: &Table, runs: &[RunRecord]) -> Result<(), Failure> {
        if let Some(out) = self.out {
            fs::create_dir_all(out)?;
            let json = serde_json::to_string_pretty(&MATRIX.with_old_keys(table)?)?;
            let markdown = matrix_markdown(table, self.earlier.as_ref());
            let junit = runs_as_junit(runs)?;
            for (name, text) in [(TABLE, json), (MARKDOWN, markdown), (JUNIT, junit)] {
                fs::write(out.join(name), text)?;
            }
        }
        Ok(())
    }
}

pub(super) fn versions(texts: &[String]) -> Result<Vec<Version>, Failure> {
    let parsed = texts.iter().map(|text| choose_version(text.trim()));
    let mut versions = parsed.collect::<Result<Vec<_>, _>>()?;
    versions.sort();
    versions.dedup();
    Ok(versions)
}

pub(super) async fn find_servers(
    versions: &[Version],
    offline: bool,
) -> Result<BTreeMap<Version, ServerBinary>, Failure> {
    let mut servers = BTreeMap::new();
    for version in versions {
        let choice = ServerArgs {
            server_binary: None,
            server_version: Some(version.to_string()),
            offline,
        };
        servers.insert(version.clone(), find_binary(&choice).await?);
    }
    Ok(servers)
}

impl From<ResultsError> for Failure {
    fn from(error: ResultsError) -> Self {
        let exit = match &error {
            ResultsError::Io { source, .. } if source.kind() == ErrorKind::NotFound => Exit::Usage,
            ResultsError::Io { .. } => Exit::Unexpected,
            ResultsError::InvalidRun { .. } => Exit::Usage,
            ResultsError::NotEmpty { .. } => Exit::Refused,
        };
        Self::new(exit, error)
    }
}
