//! `drill service`: runs a service without a fault, and then under each fault that fits it.

mod input;
mod output;
mod runs;

use std::collections::BTreeSet;

use lifeboat_harness::Runtime;

use super::scenarios::find_binary;
use crate::cli::DrillService;
use crate::command::Outcome;
use crate::command::paths::save_pipes;
use crate::command::report_files::ReportFiles;
use crate::environment::DrillSettings;
use crate::exit::Exit;
use lifeboat_check::model::TestResult;
use lifeboat_lab::internal::service::{Batch, Obstacle, ServiceDrill, ServiceResults, Verdict};
use runs::ServiceRunner;

pub(crate) async fn run(mut options: DrillService) -> Outcome {
    let server = find_binary(&options.server).await?;
    let reports = ReportFiles::create(&options.reports)?;
    input::check_dependencies(&options)?;
    let directory = input::create_directory(options.out.as_deref())?;
    save_pipes(&mut options.definitions, &directory)?;
    let streams = input::read_streams(&options.definitions).inspect_err(|_| {
        let _removed_if_empty = std::fs::remove_dir(&directory);
    })?;
    let service = input::describe_service(&options, streams, &directory)?;
    let runner = ServiceRunner {
        service: &service,
        directory: &directory,
        settings: DrillSettings {
            server,
            runtime: Runtime::Process,
            artifacts_root: directory.join("runs"),
            seed: None,
            offline: options.server.offline,
        },
        shows_progress: !options.no_progress,
    };

    let (first, profile) = runner.run_without_fault().await?;
    let has_passed = first.verdict() == Verdict::Pass;
    let are_requested = !options.fault.is_empty();
    let (mut drills, mut untried) = (Vec::new(), Vec::new());
    for drill in selected_faults(&options) {
        match drill.obstacle(&service, &profile, are_requested) {
            _ if !has_passed => untried.push((drill, Obstacle::FailsWithoutFault)),
            Some(obstacle) => untried.push((drill, obstacle)),
            None => drills.push(drill),
        }
    }
    if has_passed && !are_requested {
        let others = ServiceDrill::ALL
            .into_iter()
            .filter(|drill| !drill.is_default());
        untried.extend(others.map(|drill| (drill, Obstacle::NotRequested)));
    }
    let batches = if are_requested {
        drills.into_iter().map(Batch::single).collect()
    } else {
        Batch::combine(&drills)
    };
    let default_jobs = service.runs_alone(&profile).then_some(1);
    let jobs = options.jobs.map(usize::from).or(default_jobs);
    let mut rows = vec![first];
    rows.extend(runner.run_all(batches, &profile, jobs).await?);
    rows.sort_by_key(|row| row.drill);

    let results = ServiceResults {
        rows,
        untried,
        are_requested,
        has_work: service.work.is_some(),
        has_worker: profile.has_worker,
        guarantee: service.guarantee,
        has_dependencies: !service.dependencies.is_empty(),
        bypassed: profile
            .bypassed_dependencies()
            .filter(|_| has_passed)
            .cloned()
            .collect(),
        directory: directory.clone(),
    };
    output::write(&results, reports, options.json)?;
    Ok(match results.result() {
        TestResult::Pass => Exit::Done,
        TestResult::Fail => Exit::Failed,
        TestResult::Inconclusive => Exit::Inconclusive,
    })
}

fn selected_faults(options: &DrillService) -> BTreeSet<ServiceDrill> {
    let mut drills = BTreeSet::from_iter(options.fault.iter().copied());
    if drills.is_empty() {
        drills.extend(
            ServiceDrill::ALL
                .into_iter()
                .filter(|drill| drill.is_default()),
        );
    }
    drills.remove(&ServiceDrill::NoFault);
    drills
}
