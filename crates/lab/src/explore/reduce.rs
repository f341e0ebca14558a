//! Reduces a schedule that shows a defect to the fewest parts that still show it.
//!
//! A [`Reduction`] only records results and plans the next runs. So it can be saved, and can wait for others. It ends as soon
//! as another result explains it. If a schedule fails in less than half of its runs, the reduction tries a busy workload, and
//! then returns to an earlier schedule.

use serde::{Deserialize, Serialize};

use super::finding::{Failure, Rate};
use super::part_model::PartModel;
use super::schedule::{Parts, Schedule};

/// Runs that measure how often a defect shows.
pub(super) const RATE_RUNS: usize = 4;
/// With more passes, a schedule fails in less than half of these runs. The reduction then returns to an earlier one.
const MAX_PASSES: usize = RATE_RUNS / 2;
/// After that many runs, a reduction ends with the simplest schedule so far.
const MAX_RUNS: usize = 80;
/// A schedule is repeated each time that many simpler ones have passed. Its failure may have been a rare one.
const REPEAT_AFTER: usize = 5;
/// Another schedule runs in parallel while the earlier ones all pass with at least this probability.
const PARALLEL_FROM: f64 = 0.45;

/// A failure of a random drill, and the results of its simpler schedules.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Reduction {
    #[serde(flatten)]
    pub(super) original: Failure,
    #[serde(default)]
    candidates: Vec<Candidate>,
}

/// The runs of one schedule.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Candidate {
    /// What it lacks of [`Reduction::complete_schedule`].
    removed: Parts,
    failed: usize,
    passed: usize,
    example: Option<Failure>,
}

impl Candidate {
    /// Without the first failure, for which the schedule was selected.
    fn rate(&self) -> Rate {
        let failed = self.failed.saturating_sub(1);
        let runs = failed + self.passed;
        Rate { failed, runs }
    }

    fn is_accepted(&self) -> bool {
        self.failed > 0 && self.passed <= MAX_PASSES
    }
}

impl Reduction {
    pub fn new(original: Failure) -> Self {
        let candidates = Vec::new();
        Self {
            original,
            candidates,
        }
    }

    /// Many rare failures are races with a message in flight, so a busy workload is a part that a reduction can add.
    fn complete_schedule(&self) -> Schedule {
        let schedule = &self.original.schedule;
        let busy = schedule.with_busy_workload();
        busy.unwrap_or_else(|| schedule.clone())
    }

    /// What the original schedule lacks of the complete one.
    fn added_parts(&self) -> Parts {
        (self.original.schedule.parts()..self.complete_schedule().parts()).collect()
    }

    pub(super) fn schedule_without(&self, removed: &Parts) -> Schedule {
        self.complete_schedule().without_parts(removed)
    }

    /// Records a run without these parts, and its failure if it showed the defect.
    pub(super) fn add_run(&mut self, removed: &Parts, failure: Option<Failure>) {
        if self.candidate(removed).is_none() {
            let example = (!self.has_begun()).then(|| self.original.clone());
            self.candidates.push(Candidate {
                removed: removed.clone(),
                failed: usize::from(example.is_some()),
                passed: 0,
                example,
            });
        }
        let mut candidates = self.candidates.iter_mut();
        let Some(candidate) = candidates.find(|one| one.removed == *removed) else {
            return;
        };
        let Some(mut failure) = failure else {
            candidate.passed += 1;
            return;
        };
        candidate.failed += 1;
        failure.artifacts.clone_from(&self.original.artifacts);
        let examples = candidate.example.take().into_iter().chain([failure]);
        candidate.example = examples.max_by_key(|one| one.findings.len());
    }

    fn candidate(&self, removed: &Parts) -> Option<&Candidate> {
        self.candidates.iter().find(|one| one.removed == *removed)
    }

    fn simplest_where(&self, is_match: impl Fn(&Candidate) -> bool) -> Option<&Candidate> {
        let matches = self.candidates.iter().filter(|one| is_match(one));
        matches.max_by_key(|one| one.removed.len())
    }

    /// A failure of the simplest schedule so far.
    pub fn simplest(&self) -> &Failure {
        let simplest = self.simplest_where(Candidate::is_accepted);
        let example = simplest.and_then(|one| one.example.as_ref());
        example.unwrap_or(&self.original)
    }

    fn has_begun(&self) -> bool {
        !self.candidates.is_empty()
    }

    /// Estimates the probability that a schedule with the defect fails. Most failures show in every run.
    fn rate(&self) -> f64 {
        let failing = self.candidates.iter().filter(|one| one.failed > 0);
        let (failed, runs) = failing.fold((0, 0), |(failed, runs), one| {
            (failed + one.rate().failed, runs + one.rate().runs)
        });
        let number = |count: usize| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
        (number(failed) + 0.8) / (number(runs) + 1.0)
    }

    /// Whether the reduction will take several times as many runs as others.
    pub(super) fn is_intermittent(&self) -> bool {
        self.rate() < 0.5
    }

    /// Returns the parts that each of the next runs leaves out. There are no runs if the reduction is complete.
    pub fn plan(&self) -> Vec<Parts> {
        if !self.has_begun() {
            return vec![self.added_parts()];
        }
        let runs = self.candidates.iter().map(|one| one.failed + one.passed);
        let has_runs_left = runs.sum::<usize>() < MAX_RUNS;
        if has_runs_left && let Some(busy) = self.busy_variant() {
            return vec![busy];
        }
        let Some(simplest) = self.simplest_where(Candidate::is_accepted) else {
            return Vec::new();
        };
        let mut simpler = Vec::new();
        if has_runs_left {
            simpler = self.simpler_than(simplest);
        }
        let missing_runs = RATE_RUNS.saturating_sub(simplest.rate().runs);
        if simpler.is_empty() {
            vec![simplest.removed.clone(); missing_runs]
        } else if missing_runs > 0 && self.is_doubtful(simplest) {
            vec![simplest.removed.clone()]
        } else {
            simpler
        }
    }

    /// If the simplest schedule that failed does so too rarely, returns it with a busy workload.
    fn busy_variant(&self) -> Option<Parts> {
        let simplest = self.simplest_where(|one| one.failed > 0)?;
        let busy = &simplest.removed - &self.added_parts();
        let earlier = self.candidate(&busy);
        let is_open = earlier.is_none_or(|one| one.failed == 0 && one.passed < MAX_PASSES);
        (is_open && !simplest.is_accepted()).then_some(busy)
    }

    /// Whether a schedule has to fail again before more runs rely on it.
    fn is_doubtful(&self, simplest: &Candidate) -> bool {
        let simpler = self.candidates.iter();
        let simpler = simpler.filter(|one| one.removed.is_superset(&simplest.removed));
        let passes: usize = simpler.map(|one| one.passed).sum();
        simplest.passed >= simplest.failed || passes >= REPEAT_AFTER * simplest.failed
    }

    fn simpler_than(&self, simplest: &Candidate) -> Vec<Parts> {
        let candidates = self.candidates.iter();
        let (accepted, mut passed): (Vec<_>, Vec<_>) =
            candidates.partition(|one| one.is_accepted());
        let unlikely = accepted.iter().flat_map(|one| &one.removed);
        let (schedule, removed) = (self.complete_schedule(), &simplest.removed);
        // Schedules that fail less often are not accepted anyway.
        let rate = self.rate().max(0.6);
        let mut model = PartModel::new(&schedule, removed, &unlikely.copied().collect(), rate);
        // A pass without few parts explains the passes without more, which then do not count against the other parts.
        passed.sort_by_key(|one| one.removed.difference(removed).count());
        for candidate in passed {
            for _ in 0..candidate.passed {
                model.add_pass(&candidate.removed);
            }
        }
        let (mut planned, mut all_pass) = (Vec::new(), 1.0);
        while all_pass >= PARALLEL_FROM
            && let Some(parts) = model.choose()
        {
            all_pass *= model.add_pass(&parts);
            planned.push(parts);
        }
        planned
    }

    /// The result of a complete reduction: a failure of the simplest schedule, and its rate. Returns `None` if no schedule
    /// fails in half of its runs.
    pub fn result(&self) -> Option<(Failure, Rate)> {
        let simplest = self.simplest_where(Candidate::is_accepted)?;
        Some((simplest.example.clone()?, simplest.rate()))
    }
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;
    use crate::explore::Mode;

    fn has_cause(schedule: &Schedule) -> bool {
        let names = schedule.step_names();
        let purge = names.iter().position(|name| *name == "purge");
        purge.is_some_and(|purge| names[purge..].contains(&"kill_all"))
    }

    fn failing_schedules() -> impl Iterator<Item = Schedule> {
        let drawn =
            (0..).map(|seed| Schedule::draw_cluster(Rng::with_seed(seed), Mode::Strict, None));
        drawn.filter(|one| has_cause(one) && one.with_busy_workload().is_some())
    }

    fn text(schedule: &Schedule) -> String {
        schedule.source("x", "x").unwrap().text
    }

    /// Returns the simplest schedule and the number of runs. Saves and loads the reduction after each turn.
    fn reduce(
        schedule: Schedule,
        mut fails: impl FnMut(&Schedule) -> bool,
    ) -> (Option<Schedule>, usize) {
        let failure = |schedule| Failure::example(schedule, "2.15.1", &[]);
        let (mut reduction, mut runs) = (Reduction::new(failure(schedule)), 0);
        loop {
            let planned = reduction.plan();
            if planned.is_empty() {
                return (reduction.result().map(|(one, _)| one.schedule), runs);
            }
            for removed in planned {
                let simpler = reduction.schedule_without(&removed);
                let is_shown = has_cause(&simpler) && fails(&simpler);
                reduction.add_run(&removed, is_shown.then(|| failure(simpler)));
                runs += 1;
            }
            reduction = serde_json::from_value(serde_json::json!(reduction)).unwrap();
        }
    }

    #[test]
    fn only_the_parts_that_cause_the_defect_remain() {
        let mut all_runs = 0;
        for schedule in failing_schedules().take(20) {
            let (simplest, runs) = reduce(schedule, |_| true);
            let simplest = simplest.unwrap();
            for part in 0..simplest.parts() {
                let simpler = simplest.without_parts(&Parts::from([part]));
                let is_smaller = simpler.can_show_defect() && has_cause(&simpler);
                assert!(!is_smaller, "{part} of {}", text(&simplest));
            }
            all_runs += runs;
        }
        assert!(all_runs < 20 * 25, "{all_runs}");
    }

    #[test]
    fn most_intermittent_failures_are_reduced() {
        let mut random = Rng::with_seed(1);
        let results = failing_schedules().take(20);
        let results = results.filter_map(|one| reduce(one, |_| random.u8(..10) < 7).0);
        let steps: Vec<_> = results.map(|one| one.step_names().len()).collect();
        let short = steps.iter().filter(|steps| **steps <= 4).count();
        assert!(short >= 16, "{steps:?}");
    }

    #[test]
    fn parts_remain_if_failures_are_rare_without_them() {
        for schedule in failing_schedules().take(5) {
            let is_frequent = |one: &Schedule| text(one).contains("messages = 500 ");
            let mut is_first = true;
            let fails = |one: &Schedule| is_frequent(one) || std::mem::take(&mut is_first);
            let simplest = reduce(schedule, fails).0.unwrap();
            assert!(is_frequent(&simplest), "{}", text(&simplest));
            assert!(simplest.parts() <= 5, "{}", text(&simplest));
        }
    }

    #[test]
    fn the_workload_is_as_small_as_the_defect_allows() {
        let reduce_with = |cause| {
            let schedule = failing_schedules().next().unwrap();
            reduce(schedule, |one| text(one).contains(cause))
        };
        let smallest = text(&reduce_with("purge").0.unwrap());
        assert!(smallest.contains("messages = 100 "), "{smallest}");
        assert!(smallest.contains("rate = 5\n"), "{smallest}");
        assert!(reduce_with("rate = 100\n").0.is_some());
        assert_eq!(reduce_with("never"), (None, 5));
    }
}
