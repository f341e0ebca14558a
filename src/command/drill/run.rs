//! `drill run`

use std::path::Path;
use std::pin::pin;

use futures_util::StreamExt as _;
use lifeboat_drill::summary::KUBERNETES;
use lifeboat_harness::{Runtime, ServerBinary};
use lifeboat_kubernetes::Context;

use super::kubernetes;
use super::scenarios::{
    Runner, applies, exit_of, find_server, is_runnable, print_runs, run_name, select,
};
use crate::checker::RunRecord;
use crate::cli::DrillRun;
use crate::command::interrupt::interruption;
use crate::command::report_files::{ReportFiles, ReportTexts};
use crate::command::{Failure, Outcome};
use crate::environment::check_configs;
use crate::exit::Exit;
use crate::report::{runs_as_junit, runs_as_metrics, runs_markdown};
use crate::scenario::Source;
use crate::scheduler::ResourcePool;
use crate::ui::{self, DrillProgress};
use lifeboat_engine::backup::BackupError;

/// Where the drills get their servers.
enum Servers {
    Local(ServerBinary, Runtime),
    Kubernetes(Context),
}

/// Finds the servers, checks the drills for them, and leaves out those that do not apply.
async fn find_servers(options: &DrillRun, sources: &mut Vec<Source>) -> Result<Servers, Failure> {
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
    let (server, runtime) = find_server(&options.server, &options.runtime).await?;
    ui::status(&format!("{server}: {}", server.path.display()));
    sources.retain(|source| {
        let scenario = &source.scenario;
        // A drill that was named is always tried, and reports what is missing. Others are skipped.
        let is_it = |name: &String| *name == scenario.name || Path::new(name) == source.path;
        let is_named = options.scenarios.iter().any(is_it);
        applies(scenario, &server.version) && (is_named || is_runnable(scenario, runtime))
    });
    for source in sources {
        check_configs(&source.scenario.setup, &server, options.server.offline).await?;
    }
    Ok(Servers::Local(server, runtime))
}

/// Runs drills. After an interruption, the finished ones are reported.
pub(crate) async fn run(options: DrillRun) -> Outcome {
    let mut interrupted = pin!(interruption());
    let interruption = || Failure::from(BackupError::Interrupted);
    let mut sources = select(&options.scenarios, Source::is_core)?;
    let servers = tokio::select! {
        found = find_servers(&options, &mut sources) => found?,
        () = &mut interrupted => return Err(interruption()),
    };
    let reports = ReportFiles::create(&options.reports)?;
    let (runtime, jobs) = match &servers {
        Servers::Local(_, runtime) => (*runtime, options.jobs),
        // The load of this machine says nothing about the cluster.
        Servers::Kubernetes(_) => (Runtime::default(), options.jobs.or(Some(1))),
    };
    let runner = Runner {
        runtime,
        artifacts: options.artifacts,
        seed: options.seed,
        offline: options.server.offline,
        pool: ResourcePool::for_jobs(jobs.map(usize::from)),
        progress: DrillProgress::new(ui::can_draw(options.no_progress)),
    };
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
    let mut runs: Vec<(usize, RunRecord)> = Vec::new();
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
    let mut runs: Vec<RunRecord> = runs.into_iter().map(|(_, run)| run).collect();
    if options.fail_on_known {
        runs.iter_mut().for_each(RunRecord::reject_known_failure);
    }
    print_runs(&runs, options.json)?;
    reports.write(|| ReportTexts {
        junit: runs_as_junit(&runs),
        markdown: runs_markdown(&runs),
        // Without all drills, the earlier metrics stay.
        metrics: failure.is_none().then(|| runs_as_metrics(&runs)),
    })?;
    failure.map_or_else(|| Ok(exit_of(&runs)), Err)
}
