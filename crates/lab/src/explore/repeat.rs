//! Repeats schedules that showed a defect.

use futures_util::future::try_join_all;
use lifeboat_harness::ServerBinary;

use super::finding::{Failure, Rate};
use super::reduce::{RATE_RUNS, Reduction};
use super::schedule::Schedule;
use super::trial::TrialRunner;
use lifeboat_drill::internal::drill::DrillError;

/// Runs a schedule. Returns its failure if it has a finding of the `earlier` one.
async fn reproduce(
    runner: &TrialRunner,
    server: &ServerBinary,
    schedule: Schedule,
    earlier: &Failure,
) -> Result<Option<Failure>, DrillError> {
    let trial = runner.repeat(&schedule, server).await?;
    let is_shown = !trial.defects.is_disjoint(&earlier.findings);
    Ok(is_shown.then(|| Failure::new(schedule, &trial)))
}

/// Counts how often the schedule of a failure shows its defect on a server.
pub(super) async fn measure(
    runner: &TrialRunner,
    server: &ServerBinary,
    failure: &Failure,
) -> Result<Rate, DrillError> {
    let runs = (0..RATE_RUNS).map(|_| reproduce(runner, server, failure.schedule.clone(), failure));
    Ok(Rate {
        failed: try_join_all(runs).await?.iter().flatten().count(),
        runs: RATE_RUNS,
    })
}

/// Runs the next schedules of a reduction.
pub(super) async fn advance(
    runner: &TrialRunner,
    server: &ServerBinary,
    reduction: &mut Reduction,
) -> Result<(), DrillError> {
    let planned = reduction.plan();
    let runs = planned.iter().map(|removed| {
        let schedule = reduction.schedule_without(removed);
        reproduce(runner, server, schedule, &reduction.original)
    });
    for (removed, failure) in planned.iter().zip(try_join_all(runs).await?) {
        reduction.add_run(removed, failure);
    }
    Ok(())
}
