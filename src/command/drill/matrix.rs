//! `drill matrix`

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use futures_util::StreamExt as _;
use lifeboat_harness::{Runtime, ServerBinary, ServerRequest, choose_version};
use semver::Version;

use super::matrix_files::{TABLE, TrackRecord};
use super::matrix_output::{Destination, JUNIT, MARKDOWN};
use super::partition_file::write_partition;
use super::scenarios::{Runner, find_binary, find_engine, run_name, select};
use super::selection::{Selection, announce, unfinished};
use super::server_config;
use crate::checker::Run;
use crate::cli::{DrillMatrix, RuntimeArgs, ServerArgs};
use crate::command::report_files::write_atomically;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::ui::{self, DrillProgress};
use lifeboat_check::format::with_format;
use lifeboat_drill::internal::scenario::Source;
use lifeboat_lab::internal::matrix::{
    PARTITION, Partition, PlannedRun, RUNS, Results, ResultsError, RunKey, SkipCause, SkipList,
    SkippedDrill, UNFINISHED, plan, repetitions,
};
use lifeboat_lab::internal::scheduler::ResourcePool;
use lifeboat_model::internal::count;

/// The most runs of a drill that differs between two versions. They confirm a failure in 6 of 10 runs.
const MAX_REPEAT: u16 = 10;

pub(crate) async fn run(options: DrillMatrix) -> Outcome {
    let sources = select(&options.scenarios, |_| true)?;
    let versions = versions(&options.server_version)?;
    let (rounds, max_rounds) = rounds(&options, versions.len())?;
    let partition = options.partition.parse::<Partition>();
    let partition = partition.map_err(|text| Failure::new(Exit::Usage, text))?;
    let destination = Destination::open(&options.table, Some(&options.out))?;
    let record = TrackRecord::open(options.record.as_deref())?;
    let matrix = MatrixRunner::new(&options, &versions).await?;
    server_config::check_newest(&sources, &matrix.servers, options.offline).await?;
    // Partitions have to be the same on every machine, whatever it can run.
    let mut planned = plan(&sources, &versions, rounds, partition);
    let mut results = Results::open(&options.out, options.resume)?;
    let done = results.done();
    planned.retain(|one| {
        let key = matrix.key(one);
        let on_record = record.as_ref().map_or(0, |record| record.run_count(&key));
        // The runs of a resumed matrix may be on record already.
        done.contains(&key) || usize::from(one.round) > on_record
    });
    let drills = matrix.list_drills(&sources, partition, &planned);
    announce(&drills);
    // Another machine may have run the drill before.
    planned.retain(|run| can_run(&drills, run) || done.contains(&matrix.key(run)));
    let keys: BTreeSet<_> = planned.iter().map(|one| matrix.key(one)).collect();
    // Repetitions beyond the plan belong to its last round.
    results.retain(|done| {
        let (mut key, round) = (done.clone(), done.round);
        key.round = round.min(rounds);
        round <= max_rounds && keys.contains(&key)
    });
    results.update_expected_results(&sources);
    planned.retain(|one| !done.contains(&matrix.key(one)));
    ui::status(&format!(
        "{} of {} on {}, part {partition}, {} of them done already",
        count(keys.len() as u64, "run"),
        count(sources.len() as u64, "drill"),
        count(versions.len() as u64, "version"),
        keys.len().saturating_sub(planned.len())
    ));
    mark_unfinished(&options.out, results.lacking(drills.clone()))?;
    matrix.run(&planned, &mut results).await?;
    if max_rounds > rounds {
        matrix
            .repeat(&sources, &drills, max_rounds, &mut results)
            .await?;
    }
    let skipped = results.lacking(drills);
    write_partition(
        &options,
        partition,
        &sources,
        &matrix.servers,
        rounds,
        &results,
        &skipped,
    )?;
    if let Some(record) = &record {
        record.add(&results)?;
    }
    if keys.is_empty() && (partition != Partition::default() || record.is_some()) {
        return destination.write_empty(&skipped);
    }
    destination.write(&results, &skipped)
}

/// The number of runs of every drill, and the most runs of one that differs between versions.
fn rounds(options: &DrillMatrix, versions: usize) -> Result<(u16, u16), Failure> {
    let rounds = options.repeat.unwrap_or(1);
    let is_fixed = options.repeat.is_some() || options.record.is_some() || versions != 2;
    let usage = |text| Err(Failure::new(Exit::Usage, text));
    match options.max_repeat {
        None if is_fixed => Ok((rounds, rounds)),
        None => Ok((rounds, MAX_REPEAT)),
        Some(_) if versions < 2 => {
            usage("--max-repeat compares versions: add one to --server-version")
        }
        Some(most) if most < rounds => {
            usage("--max-repeat is less than --repeat: raise it, or remove it")
        }
        Some(most) => Ok((rounds, most)),
    }
}

/// Runs drills on the servers of a matrix.
struct MatrixRunner<'a> {
    runner: Runner,
    servers: BTreeMap<Version, ServerBinary>,
    options: &'a DrillMatrix,
}

impl<'a> MatrixRunner<'a> {
    async fn new(options: &'a DrillMatrix, versions: &[Version]) -> Result<Self, Failure> {
        let runtime = find_runtime(&options.runtime).await?;
        Ok(Self {
            servers: find_servers(versions, options.offline).await?,
            runner: Runner {
                runtime,
                artifacts: options.out.join(RUNS),
                seed: None,
                offline: options.offline,
                pool: ResourcePool::for_jobs(options.jobs.map(usize::from)),
                progress: DrillProgress::new(ui::can_draw(options.no_progress)),
            },
            options,
        })
    }

    fn key(&self, one: &PlannedRun) -> RunKey {
        let server = self.servers.get(&one.server);
        let sha256 = server.map_or("", |server| server.sha256.as_str());
        one.key(sha256, &self.options.runtime.runtime)
    }

    /// Returns what to report of each drill and version of the partition if it lacks runs.
    fn list_drills(
        &self,
        sources: &[Source],
        partition: Partition,
        planned: &[PlannedRun],
    ) -> Vec<SkippedDrill> {
        let versions: Vec<_> = self.servers.keys().cloned().collect();
        let selection = Selection {
            arguments: &self.options.scenarios,
            allow_skipped: &self.options.table.allow_skipped,
            versions: &versions,
            runtime: self.runner.runtime,
        };
        let mut drills = Vec::new();
        for (_, source) in sources
            .iter()
            .enumerate()
            .filter(|(index, _)| partition.contains(*index))
        {
            for server in &versions {
                let is_own = |run: &&PlannedRun| {
                    run.source.scenario.name == source.scenario.name && run.server == *server
                };
                let runs = match source.scenario.applies_to(server) {
                    true => planned.iter().filter(is_own).count(),
                    false => self.options.repeat.unwrap_or(1).into(),
                };
                let skip = selection.skip(source, server, runs);
                drills.push(skip.unwrap_or_else(|| unfinished(source, Some(server), runs)));
            }
        }
        // A track record has all runs of the others.
        drills.retain(|drill| drill.planned_runs > 0);
        drills
    }

    /// Adds each run to the results when it ends.
    async fn run(&self, planned: &[PlannedRun], results: &mut Results) -> Result<(), Failure> {
        let mut running = futures_util::stream::iter(planned)
            .map(|one| async move { (one, self.run_one(one).await) })
            // The resource pool limits how many run at once.
            .buffer_unordered(planned.len().max(1))
            .enumerate();
        while let Some((index, (one, run))) = running.next().await {
            results.add(self.key(one), &one.source.scenario.about, run?)?;
            ui::status(&format!("{} of {} runs", index + 1, planned.len()));
        }
        Ok(())
    }

    async fn run_one(&self, one: &PlannedRun) -> Result<Run, Failure> {
        let server = self.servers.get(&one.server).ok_or_else(|| {
            let text = format!("nats-server {} was not found", one.server);
            Failure::new(Exit::Unexpected, text)
        })?;
        let name = format!("{} {}", one.source.scenario.name, one.server);
        let rounds = self.options.repeat.unwrap_or(1).max(one.round);
        let name = run_name(&name, one.round.into(), rounds.into());
        self.runner.run(&one.source, server, &name).await
    }

    /// Repeats the drills that differ between versions, until each is decided or has reached the limit.
    async fn repeat(
        &self,
        sources: &[Source],
        drills: &[SkippedDrill],
        max_rounds: u16,
        results: &mut Results,
    ) -> Result<(), Failure> {
        loop {
            let mut planned = repetitions(sources, results, max_rounds);
            planned.retain(|run| can_run(drills, run));
            if planned.is_empty() {
                return Ok(());
            }
            let drills = planned.iter().map(|one| &one.source.scenario.name);
            ui::status(&format!(
                "repeating {} with too few runs to tell, up to {max_rounds} runs on each version",
                count(drills.collect::<BTreeSet<_>>().len() as u64, "drill")
            ));
            self.run(&planned, results).await?;
        }
    }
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

/// Records what has yet to run, and removes the reports of an earlier matrix, which would hide an interruption.
fn mark_unfinished(out: &Path, skipped: Vec<SkippedDrill>) -> Result<(), Failure> {
    let text = serde_json::to_string(&with_format(SkipList { skipped }))?;
    write_atomically(&out.join(UNFINISHED), &text)?;
    for name in [PARTITION, TABLE, MARKDOWN, JUNIT] {
        if let Err(error) = fs::remove_file(out.join(name))
            && error.kind() != ErrorKind::NotFound
        {
            return Err(error.into());
        }
    }
    Ok(())
}

fn can_run(drills: &[SkippedDrill], run: &PlannedRun) -> bool {
    let mut skipped = drills
        .iter()
        .filter(|drill| drill.cause == SkipCause::Machine);
    skipped.all(|drill| drill.scenario != run.source.scenario.name)
}

pub(crate) fn versions(texts: &[String]) -> Result<Vec<Version>, Failure> {
    let parsed = texts.iter().map(|text| choose_version(text.trim()));
    let mut versions = parsed.collect::<Result<Vec<_>, _>>()?;
    versions.sort();
    versions.dedup();
    Ok(versions)
}

pub(crate) async fn find_servers(
    versions: &[Version],
    offline: bool,
) -> Result<BTreeMap<Version, ServerBinary>, Failure> {
    let mut servers = BTreeMap::new();
    // The user's own build takes the place of the release with its version.
    let build = match ServerRequest::from_env()?.path {
        Some(path) => Some(
            find_binary(&ServerArgs {
                server_binary: Some(path),
                server_version: None,
                offline,
            })
            .await?,
        ),
        None => None,
    };
    for version in versions {
        let choice = ServerArgs {
            server_binary: build
                .as_ref()
                .filter(|build| build.version == *version)
                .map(|build| build.path.clone()),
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
