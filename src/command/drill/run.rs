//! `drill run`

use std::collections::BTreeSet;
use std::pin::pin;

use futures_util::StreamExt as _;
use lifeboat_drill::internal::summary::KUBERNETES;
use lifeboat_harness::{Runtime, ServerBinary, ServerSource};
use lifeboat_kubernetes::Context;

use super::kubernetes;
use super::scenarios::{Runner, choose_server, exit_of, find_server, print_runs, run_name, select};
use super::selection::{Selection, announce, exit_with_skipped, unfinished};
use crate::checker::Run;
use crate::cli::DrillRun;
use crate::command::interrupt::interruption;
use crate::command::report_files::{ReportFiles, ReportTexts, write_atomically};
use crate::command::{Failure, Outcome};
use crate::environment::{check_access, check_configs};
use crate::exit::Exit;
use crate::html_report::HtmlReport;
use crate::report::RunsReport;
use crate::ui::{self, DrillProgress};
use lifeboat_drill::internal::model::quote_path;
use lifeboat_drill::internal::scenario::Source;
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_lab::internal::matrix::{SkipCause, SkippedDrill};
use lifeboat_lab::internal::scheduler::ResourcePool;

/// Where the drills get their servers.
enum Servers {
    Local(ServerBinary, Runtime),
    Kubernetes(Context),
}

async fn find_servers(options: &DrillRun, sources: &[Source]) -> Result<Servers, Failure> {
    if options.runtime.runtime == KUBERNETES {
        return kubernetes::prepare(options, sources)
            .await
            .map(Servers::Kubernetes);
    } else if let Some(source) = sources
        .iter()
        .find(|one| one.scenario.setup.is_on_kubernetes())
    {
        let text = format!(
            "{} has a [kubernetes] table: add --runtime kubernetes --kube-context NAME",
            source.scenario.name
        );
        return Err(Failure::new(Exit::Usage, text));
    } else if options.kube_context.is_some() {
        return Err(Failure::new(
            Exit::Usage,
            "--kube-context needs --runtime kubernetes",
        ));
    }
    let setups = sources.iter().map(|source| &source.scenario.setup);
    let server = choose_server(&options.server, &options.runtime, setups)?;
    let (server, runtime) = find_server(&server, &options.runtime).await?;
    ui::status(&format!("{server}: {}", server.path.display()));
    Ok(Servers::Local(server, runtime))
}

/// Leaves out the drills that can't run, and checks the others. Returns what to report of each drill if it lacks runs.
async fn plan(
    options: &DrillRun,
    servers: &Servers,
    sources: &mut Vec<Source>,
) -> Result<Vec<SkippedDrill>, Failure> {
    let rounds = usize::from(options.repeat);
    let Servers::Local(server, runtime) = servers else {
        return Ok(sources
            .iter()
            .map(|source| unfinished(source, None, rounds))
            .collect());
    };
    let selection = Selection {
        arguments: &options.scenarios,
        allow_skipped: &options.allow_skipped,
        versions: std::slice::from_ref(&server.version),
        runtime: *runtime,
    };
    let mut drills = Vec::new();
    sources.retain(|source| {
        // A drill that was named is tried, and its run reports what the machine lacks.
        let is_tried = |drill: &SkippedDrill| {
            drill.cause == SkipCause::Machine && !drill.allowed && selection.names(source)
        };
        let skip = selection
            .skip(source, &server.version, rounds)
            .filter(|drill| !is_tried(drill));
        let can_run = skip.is_none();
        drills.push(skip.unwrap_or_else(|| unfinished(source, Some(&server.version), rounds)));
        can_run
    });
    announce(&drills);
    let mut reported = BTreeSet::new();
    for source in sources {
        let setup = &source.scenario.setup;
        let mut notes = check_configs(setup, server, options.server.offline).await?;
        notes.extend(check_access(setup).unwrap_or_default());
        for note in notes.iter().filter(|note| reported.insert((*note).clone())) {
            ui::status(note);
        }
    }
    Ok(drills)
}

/// Runs drills. After an interruption, the finished ones are reported.
pub(crate) async fn run(options: DrillRun) -> Outcome {
    let mut interrupted = pin!(interruption());
    let interruption = || Failure::from(BackupError::Interrupted);
    let mut sources = select(&options.scenarios, Source::is_core)?;
    for source in sources.iter_mut().filter(|_| options.allow_unconfined) {
        source.scenario.setup.allow_unconfined();
    }
    let servers = tokio::select! {
        found = find_servers(&options, &sources) => found?,
        () = &mut interrupted => return Err(interruption()),
    };
    let mut skipped = tokio::select! {
        planned = plan(&options, &servers, &mut sources) => planned?,
        () = &mut interrupted => return Err(interruption()),
    };
    let reports = ReportFiles::create(&options.reports)?;
    let runner = new_runner(&options, &servers);
    let rounds = usize::from(options.repeat);
    let all = (1..=rounds).flat_map(|round| sources.iter().map(move |source| (source, round)));
    let mut running = futures_util::stream::iter(all.enumerate())
        .map(|(index, (source, round))| {
            let (runner, servers) = (&runner, &servers);
            let name = run_name(&source.scenario.name, round, rounds);
            async move {
                let run = match servers {
                    Servers::Local(server, _) => runner.run(source, server, &name).await,
                    Servers::Kubernetes(context) => runner.run_on_kubernetes(source, context, &name).await,
                };
                (index, run)
            }
        })
        // The resource pool limits how many run at once.
        .buffer_unordered((sources.len() * rounds).max(1));
    let mut runs: Vec<(usize, Run)> = Vec::new();
    let failure = loop {
        let finished = tokio::select! {
            finished = running.next() => finished,
            () = &mut interrupted => break Some(interruption()),
        };
        match finished {
            Some((index, Ok(run))) => runs.push((index, run)),
            Some((_, Err(error))) => break Some(error),
            None => break None,
        }
    };
    // This stops the servers of the others.
    drop(running);
    runs.sort_by_key(|(index, _)| *index);
    let mut runs: Vec<Run> = runs.into_iter().map(|(_, run)| run).collect();
    if options.fail_on_known {
        runs.iter_mut().for_each(|run| run.reject_known_failure());
    }
    skipped.retain(|drill| drill.lacks_runs(&runs));
    let report = RunsReport {
        runs: &runs,
        skipped: &skipped,
    };
    print_report(report, &options)?;
    reports.write(|| ReportTexts {
        junit: report.junit(),
        markdown: report.markdown(),
        // Without all drills, the earlier metrics stay.
        metrics: failure.is_none().then(|| report.metrics()),
    })?;
    advise_repetition(&runs, &sources, &servers);
    if options.html {
        runs.iter().try_for_each(write_html)?;
    }
    failure.map_or_else(|| Ok(exit_with_skipped(exit_of(&runs), &skipped)), Err)
}

/// With `--html`, the paths of the pages replace the commands that would create them.
fn print_report(report: RunsReport<'_>, options: &DrillRun) -> Result<(), Failure> {
    if options.html && !options.json {
        Ok(ui::print(&ui::wrap_report(&report.results_text()))?)
    } else {
        print_runs(report, options.json)
    }
}

fn new_runner(options: &DrillRun, servers: &Servers) -> Runner {
    let (runtime, jobs) = match servers {
        Servers::Local(_, runtime) => (*runtime, options.jobs),
        // The load of this machine says nothing about the cluster.
        Servers::Kubernetes(_) => (Runtime::default(), options.jobs.or(Some(1))),
    };
    Runner {
        runtime,
        artifacts: options.artifacts.clone(),
        seed: options.seed,
        offline: options.server.offline,
        pool: ResourcePool::for_jobs(jobs.map(usize::from)),
        progress: DrillProgress::new(ui::can_draw(options.no_progress)),
    }
}

fn write_html(run: &Run) -> Result<(), Failure> {
    let report = HtmlReport::from_artifacts(&run.artifacts)?;
    write_atomically(&report.default_path, &report.html)?;
    ui::status(&format!(
        "report of {}: {}",
        run.scenario,
        report.default_path.display()
    ));
    Ok(())
}

/// The copy of a scenario in the artifacts lacks its scripts and its server configuration, so only the original repeats a run.
fn advise_repetition(runs: &[Run], sources: &[Source], servers: &Servers) {
    let Servers::Local(binary, runtime) = servers else {
        return;
    };
    let server = if binary.source == ServerSource::Explicit {
        format!("--server-binary {}", quote_path(&binary.path))
    } else {
        format!("--server-version {}", binary.version)
    };
    for Source { scenario, path, .. } in sources {
        let has_files = scenario.setup.has_config() || !scenario.setup.commands().is_empty();
        let unexpected = runs
            .iter()
            .find(|run| run.scenario == scenario.name && !run.is_as_expected());
        if let Some(run) = unexpected.filter(|_| has_files && path.is_file()) {
            let (file, seed) = (quote_path(path), run.seed);
            ui::status(&format!(
                "repeat it: lifeboat drill run {file} {server} --runtime {runtime} --seed {seed}"
            ));
        }
    }
}
