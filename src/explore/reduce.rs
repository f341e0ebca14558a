//! Reduces a schedule that shows a defect to the fewest steps that still show it.

use std::cell::Cell;
use std::collections::BTreeSet;

use futures_util::TryStreamExt as _;
use futures_util::future::try_join_all;
use futures_util::stream::FuturesUnordered;
use lifeboat_harness::ServerBinary;

use super::finding::{Failure, Rate};
use super::schedule::Schedule;
use super::trial::TrialRunner;
use crate::checker::FindingKind;
use crate::drill::DrillError;

/// How often an intermittent failure may pass before it counts as too rare.
const MAX_PASSES: usize = 2;
/// With fewer failures, the reduction would take hundreds of runs.
const MIN_FAILURES: usize = 2;
/// How unlikely it has to be that a simpler schedule shows the defect half as often, and passed all its runs.
const DOUBT: f64 = 0.2;
/// The most runs of a simpler schedule. Rare failures are reduced less far.
const MAX_ATTEMPTS: usize = 4;

/// The most runs of a reduction. It then ends with the simplest schedule so far, so that other failures have their turn.
const MAX_RUNS: usize = 200;

/// How many adjacent parts are left out together at first. The later runs are then fewer and shorter.
const FIRST_GROUP_SIZE: usize = 4;

/// Runs that measure how often a defect shows.
const RATE_RUNS: usize = 4;

/// How many runs without a failure show that a simpler schedule lacks a defect with this rate.
fn attempts(rate: Rate) -> usize {
    let rate = ratio(rate.failed, rate.runs);
    let mut passes = 1.0;
    for attempts in 1..MAX_ATTEMPTS {
        passes *= 1.0 - rate / 2.0;
        if passes < DOUBT {
            return attempts;
        }
    }
    MAX_ATTEMPTS
}

fn ratio(part: usize, all: usize) -> f64 {
    let number = |count: usize| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
    number(part) / number(all.max(1))
}

/// Runs a schedule. Returns its failure if it shows one of these defects.
async fn reproduce(
    runner: &TrialRunner,
    schedule: &Schedule,
    server: &ServerBinary,
    defects: &BTreeSet<FindingKind>,
) -> Result<Option<Failure>, DrillError> {
    let trial = runner.repeat(schedule, server).await?;
    let is_shown = !trial.defects.is_disjoint(defects);
    Ok(is_shown.then(|| Failure::new(schedule.clone(), &trial)))
}

/// Counts how often a schedule shows one of these defects.
pub(super) async fn measure(
    runner: &TrialRunner,
    schedule: &Schedule,
    server: &ServerBinary,
    defects: &BTreeSet<FindingKind>,
) -> Result<Rate, DrillError> {
    let run = async |schedule: &Schedule| reproduce(runner, schedule, server, defects).await;
    Ok(rate_of(&sample(schedule, &run).await?))
}

/// Returns the failures of [`RATE_RUNS`] runs.
async fn sample<T, E>(
    schedule: &Schedule,
    run: &impl AsyncFn(&Schedule) -> Result<Option<T>, E>,
) -> Result<Vec<T>, E> {
    let runs = try_join_all((0..RATE_RUNS).map(|_| run(schedule))).await?;
    Ok(runs.into_iter().flatten().collect())
}

fn rate_of<T>(sample: &[T]) -> Rate {
    Rate {
        failed: sample.len(),
        runs: RATE_RUNS,
    }
}

/// The result of a reduction.
#[derive(Debug)]
pub(super) enum Reduction {
    /// A failure of the simplest schedule that still has one of the findings, and its rate.
    Simplest(Box<Failure>, Rate),
    /// The failure does not show in every run, so that others should be reduced first.
    Intermittent,
    /// The failure is too rare for a reduction.
    Rare,
}

/// Reduces a failure if it shows in every run, or is already known to be intermittent.
pub(super) async fn reduce(
    runner: &TrialRunner,
    failure: &Failure,
    server: &ServerBinary,
) -> Result<Reduction, DrillError> {
    let run =
        async |schedule: &Schedule| reproduce(runner, schedule, server, &failure.findings).await;
    let Some(failures) = minimize(failure, &run).await? else {
        return Ok(Reduction::Intermittent);
    };
    let rate = rate_of(&failures);
    // The removed steps may have caused some of the original findings.
    let example = failures.into_iter().max_by_key(|one| one.findings.len());
    Ok(example.map_or(Reduction::Rare, |mut example| {
        example.artifacts.clone_from(&failure.artifacts);
        Reduction::Simplest(Box::new(example), rate)
    }))
}

/// Returns the rate of a schedule, unless it passes more than `max_passes` times.
async fn confirm<T, E>(
    schedule: &Schedule,
    max_passes: usize,
    run: &impl AsyncFn(&Schedule) -> Result<Option<T>, E>,
) -> Result<Option<Rate>, E> {
    // One run after the other: the result is often certain before the last one, and other drills use the time.
    let mut rate = Rate::default();
    while rate.failed < MIN_FAILURES {
        if rate.runs - rate.failed > max_passes {
            return Ok(None);
        }
        rate.failed += usize::from(run(schedule).await?.is_some());
        rate.runs += 1;
    }
    Ok(Some(rate))
}

/// Returns a [`sample`] of the simplest schedule that still fails. It is empty if failures are too rare. Returns `None` if a
/// new failure turns out to be intermittent.
async fn minimize<T, E>(
    failure: &Failure,
    run: &impl AsyncFn(&Schedule) -> Result<Option<T>, E>,
) -> Result<Option<Vec<T>>, E> {
    let max_passes = if failure.is_intermittent {
        MAX_PASSES
    } else {
        0
    };
    let schedules = [
        Some(failure.schedule.clone()),
        failure.with_skipped.clone(),
        // Many rare failures are races with a message in flight, which a busy workload makes frequent.
        failure.schedule.with_busy_workload(),
    ];
    for schedule in schedules.into_iter().flatten() {
        if let Some(rate) = confirm(&schedule, max_passes, run).await? {
            let simplest = remove_parts(schedule, rate, run).await?;
            return adjust_workload(&simplest, run).await.map(Some);
        }
        if !failure.is_intermittent {
            return Ok(None);
        }
    }
    Ok(Some(Vec::new()))
}

/// Returns a [`sample`] of a schedule: with fewer messages if it always fails then, or with a busy workload if it fails
/// more often then.
async fn adjust_workload<T, E>(
    schedule: &Schedule,
    run: &impl AsyncFn(&Schedule) -> Result<Option<T>, E>,
) -> Result<Vec<T>, E> {
    let failures = sample(schedule, run).await?;
    let (adjusted, min_failures) = if rate_of(&failures).is_frequent() {
        (Some(schedule.with_few_messages()), RATE_RUNS)
    } else {
        (schedule.with_busy_workload(), failures.len() + 1)
    };
    if let Some(adjusted) = adjusted {
        let failures = sample(&adjusted, run).await?;
        if failures.len() >= min_failures {
            return Ok(failures);
        }
    }
    Ok(failures)
}

/// Simplifies a schedule that fails at this rate, with at most about [`MAX_RUNS`] runs.
async fn remove_parts<T, E>(
    schedule: Schedule,
    rate: Rate,
    run: &impl AsyncFn(&Schedule) -> Result<Option<T>, E>,
) -> Result<Schedule, E> {
    let runs = Cell::new(0);
    // The first run that shows a defect ends the others.
    let any_shows = async |simpler: Schedule, attempts: usize| {
        if runs.replace(runs.get() + attempts) > MAX_RUNS {
            return Ok(false);
        }
        let trials = (0..attempts).map(|_| run(&simpler));
        let mut trials: FuturesUnordered<_> = trials.collect();
        while let Some(failure) = trials.try_next().await? {
            if failure.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    };
    // The first round is an attempt, too.
    simplify(schedule, attempts(rate) - 1, any_shows).await
}

/// Leaves out all parts without which a schedule still shows its defect. `shows` runs a schedule up to that many times.
async fn simplify<E>(
    mut schedule: Schedule,
    attempts: usize,
    shows: impl AsyncFn(Schedule, usize) -> Result<bool, E>,
) -> Result<Schedule, E> {
    // One attempt finds most parts that are not needed. More attempts confirm that all others are.
    for size in [FIRST_GROUP_SIZE, 1] {
        let simpler = remove_groups(&schedule, size, 1, &shows).await?;
        schedule = simpler.unwrap_or(schedule);
    }
    while let Some(simpler) = remove_groups(&schedule, 1, attempts, &shows).await? {
        schedule = simpler;
    }
    Ok(schedule)
}

/// Leaves out each group of `size` adjacent parts on its own, and then the unneeded ones together. Returns `None` if all
/// are needed.
async fn remove_groups<E>(
    schedule: &Schedule,
    size: usize,
    attempts: usize,
    shows: &impl AsyncFn(Schedule, usize) -> Result<bool, E>,
) -> Result<Option<Schedule>, E> {
    let parts: Vec<_> = (0..schedule.parts()).collect();
    let without = |parts: &[usize]| schedule.without_parts(parts).filter(Schedule::has_faults);
    let mut candidates: Vec<(&[usize], Schedule)> = Vec::new();
    for group in parts.chunks(size) {
        // Without one step, others can be impossible, so that several groups lead to the same schedule.
        let is_new = |simpler: &Schedule| !candidates.iter().any(|(_, one)| one == simpler);
        let simpler = without(group).filter(is_new);
        candidates.extend(simpler.map(|simpler| (group, simpler)));
    }
    let shown = candidates.into_iter().map(async |(group, simpler)| {
        let is_shown = shows(simpler, attempts).await?;
        Ok(is_shown.then_some(group))
    });
    let unneeded = try_join_all(shown).await?;
    let mut unneeded: Vec<_> = unneeded.into_iter().flatten().collect();
    // Each group can be left out on its own, but maybe not all of them together.
    while !unneeded.is_empty() {
        if let Some(simpler) = without(&unneeded.concat())
            && (unneeded.len() == 1 || shows(simpler.clone(), 1).await?)
        {
            return Ok(Some(simpler));
        }
        unneeded.truncate(unneeded.len() / 2);
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;
    use crate::explore::Mode;

    #[tokio::test]
    async fn only_the_parts_that_cause_the_defect_remain() {
        let is_cause = |schedule: &Schedule| {
            let names = schedule.step_names();
            let purge = names.iter().position(|name| *name == "purge");
            purge.is_some_and(|purge| names[purge..].contains(&"kill"))
        };
        let drawn = (0..).map(|seed| Schedule::draw(Rng::with_seed(seed), Mode::Strict, None));
        for schedule in drawn.filter(is_cause).take(20) {
            let shows = async |simpler: Schedule, _| Ok::<_, ()>(is_cause(&simpler));
            let simplest = simplify(schedule, 3, shows).await.unwrap();
            assert!(is_cause(&simplest));
            let parts = (0..simplest.parts()).filter_map(|part| simplest.without_parts(&[part]));
            assert_eq!(
                parts.filter(is_cause).count(),
                0,
                "{:?}",
                simplest.step_names()
            );
        }
    }

    /// Minimizes a schedule with a purge, which fails if its scenario has this text. Returns the resulting scenario.
    async fn minimized(cause: &str) -> Option<String> {
        let mut drawn = (0..).map(|seed| Schedule::draw(Rng::with_seed(seed), Mode::Strict, None));
        let has_purge = |schedule: &Schedule| schedule.step_names().contains(&"purge");
        let quiet = drawn.find(|one| has_purge(one) && one.with_busy_workload().is_some());
        let run = async |schedule: &Schedule| {
            let text = schedule.source("x", "x").unwrap().text;
            Ok::<_, ()>((has_purge(schedule) && text.contains(cause)).then_some(text))
        };
        let mut failure = Failure::example(quiet.unwrap(), "2.15.1", &[]);
        failure.is_intermittent = true;
        minimize(&failure, &run).await.unwrap()?.pop()
    }

    #[tokio::test]
    async fn a_skipped_step_can_be_the_cause() {
        let mut drawn = (0..).map(|seed| Schedule::draw(Rng::with_seed(seed), Mode::Strict, None));
        let drawn = drawn
            .find(|one| one.step_names().contains(&"purge"))
            .unwrap();
        let all_steps = (0..=drawn.step_names().len()).collect();
        let mut failure = Failure::example(drawn.without_skipped(&all_steps), "2.15.1", &[]);
        failure.with_skipped = Some(drawn);
        let run = async |schedule: &Schedule| {
            let names = schedule.step_names();
            Ok::<_, ()>(names.contains(&"purge").then_some(names.len()))
        };
        assert_eq!(minimize(&failure, &run).await, Ok(None), "others go first");
        failure.is_intermittent = true;
        assert_eq!(minimize(&failure, &run).await, Ok(Some(vec![1; RATE_RUNS])));
    }

    #[tokio::test]
    async fn the_workload_is_as_small_as_the_defect_allows() {
        let smallest = minimized("purge").await.unwrap();
        assert!(smallest.contains("messages = 100 "), "{smallest}");
        assert!(smallest.contains("rate = 5\n"), "{smallest}");
        assert!(minimized("messages = 500 ").await.is_some());
        assert!(minimized("rate = 100\n").await.is_some());
        assert_eq!(minimized("never").await, None);
    }

    #[test]
    fn rare_failures_need_more_attempts() {
        let attempts = |failed| attempts(Rate { failed, runs: 4 });
        assert_eq!([4, 3, 2].map(attempts), [3, 4, 4]);
    }
}
