//! The cells of a matrix. Each summarizes the runs of one drill on one server version.
//!
//! A run that breaks a bound of its known failure expects `pass`, so stored runs are judged without their scenario.

use std::collections::BTreeSet;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use lifeboat_check::checker::Run;
use lifeboat_check::model::{ExpectedResult, FindingKind, TestResult};

/// The minimum ratio of two recovery times that counts as a change.
pub(super) const MIN_RATIO: f64 = 2.0;
/// The minimum difference in seconds. Leader elections cause random differences below it.
pub(super) const MIN_SECONDS: f64 = 5.0;

/// The runs of one drill on one server version.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cell {
    /// Digest of the scenario. Runs with another digest are not comparable.
    #[serde(default)]
    pub drill_digest: String,
    /// All runs, oldest first.
    #[serde(default)]
    pub history: Vec<RunSummary>,
    /// Number of runs.
    pub runs: usize,
    /// Number of runs that passed.
    pub passed: usize,
    /// Number of runs that failed.
    pub failed: usize,
    /// Number of inconclusive runs.
    pub inconclusive: usize,
    /// Expected result on this version, with the known failure that explains it.
    pub expected: ExpectedResult,
    /// Recovery times, if measured.
    pub recovery_seconds: Option<Range>,
    /// Write outages, if measured.
    pub write_outage_seconds: Option<Range>,
    /// Numbers of lost messages, if known.
    pub lost: Option<Range>,
    /// Durations of the runs.
    pub elapsed_seconds: Option<Range>,
    /// The worst finding of the first run with an unexpected result, or else of the first run that did not pass.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub reason: Option<String>,
    /// Directory with the artifacts of that run.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub artifacts: Option<PathBuf>,
}

/// The summary of one run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunSummary {
    /// Start time (RFC 3339).
    pub at: String,
    /// Result of the run.
    pub result: TestResult,
    /// Kinds of the findings that made the run fail.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub failed_by: Vec<FindingKind>,
    /// Recovery time, if measured.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub recovery_seconds: Option<f64>,
    /// Write outage, if measured.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub write_outage_seconds: Option<f64>,
    /// Number of lost messages, if known.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub lost: Option<u64>,
    /// Duration of the run.
    pub elapsed_seconds: f64,
    /// The release that has judged the run. Only a track record has it, from format 3 on.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub lifeboat: Option<String>,
    /// Number of acknowledged messages. Only a track record has it, from format 3 on.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub acknowledged: Option<u64>,
}

impl RunSummary {
    fn new(run: &Run) -> Self {
        let metrics = &run.report.metrics;
        // More digits would only make the file larger.
        let rounded = |seconds: f64| (seconds * 1000.0).round() / 1000.0;
        Self {
            at: run.began_at.clone(),
            result: run.result(),
            failed_by: run.failed_by(),
            recovery_seconds: metrics.recovery_seconds.map(rounded),
            write_outage_seconds: metrics.write_outage_seconds.map(rounded),
            lost: (metrics.unread_streams == 0).then_some(metrics.lost),
            elapsed_seconds: rounded(run.elapsed_seconds),
            lifeboat: None,
            acknowledged: None,
        }
    }

    fn is_same_run(&self, other: &Self) -> bool {
        self.at == other.at
            && self.result == other.result
            && self
                .elapsed_seconds
                .total_cmp(&other.elapsed_seconds)
                .is_eq()
    }
}

/// The range of several values.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Range {
    /// Minimum.
    pub min: f64,
    /// Median.
    pub median: f64,
    /// Maximum.
    pub max: f64,
}

impl Range {
    /// Returns the range of some values, or nothing without values.
    pub fn new(values: impl IntoIterator<Item = f64>) -> Option<Self> {
        let mut values: Vec<_> = values.into_iter().collect();
        values.sort_by(f64::total_cmp);
        Some(Self {
            min: *values.first()?,
            median: values[values.len() / 2],
            max: *values.last()?,
        })
    }

    /// Formats the minimum and the maximum with a separator, or only one of them if both have the same text.
    pub fn text(self, digits: usize, separator: &str) -> String {
        let min = format!("{:.digits$}", self.min);
        let max = format!("{:.digits$}", self.max);
        if min == max {
            min
        } else {
            format!("{min}{separator}{max}")
        }
    }
}

/// The change of a cell.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// The cell is new.
    New,
    /// The result changed. Contains the earlier one, or nothing if the earlier runs had different results.
    Result(Option<TestResult>),
    /// The recovery time changed. Contains the earlier median in seconds.
    Recovery(f64),
}

impl Cell {
    /// Returns the results that occurred, with their number of runs.
    pub fn results(&self) -> impl Iterator<Item = (TestResult, usize)> {
        let counts = [
            (TestResult::Pass, self.passed),
            (TestResult::Fail, self.failed),
            (TestResult::Inconclusive, self.inconclusive),
        ];
        counts.into_iter().filter(|(_, count)| *count > 0)
    }

    /// Returns the result of all runs, or nothing if they differ.
    pub fn result(&self) -> Option<TestResult> {
        let mut results = self.results();
        let (result, _) = results.find(|(_, count)| *count == self.runs)?;
        Some(result)
    }

    /// Whether all runs had an expected result.
    pub fn is_as_expected(&self) -> bool {
        // Tables of earlier versions contain no history.
        let mut results = self.results();
        let mut history = self.history.iter();
        history.all(|run| self.expected.is_met_by(run.result, &run.failed_by))
            && results.all(|(result, _)| self.expected.is_met_by(result, &[]))
    }

    /// Explains why the known failure does not excuse all runs.
    pub fn objection(&self) -> Option<String> {
        let kinds = self.history.iter().flat_map(|run| &run.failed_by);
        let kinds: BTreeSet<_> = kinds.copied().collect();
        self.expected.objection(&Vec::from_iter(kinds))
    }

    /// Compares the cell with the one of an earlier matrix, if any, or of another version.
    pub fn change_since(&self, earlier: Option<&Self>) -> Option<Change> {
        let Some(earlier) = earlier else {
            return Some(Change::New);
        };
        if self.result() != earlier.result() {
            return Some(Change::Result(earlier.result()));
        }
        let recovery = |cell: &Self| cell.recovery_seconds.map(|range| range.median);
        let (current, earlier) = recovery(self).zip(recovery(earlier))?;
        let (min, max) = (current.min(earlier), current.max(earlier));
        (max > min * MIN_RATIO && max - min > MIN_SECONDS).then_some(Change::Recovery(earlier))
    }

    /// Summarizes the runs of one drill on one version. Returns nothing without runs.
    pub fn new(runs: &[&Run]) -> Option<Self> {
        // Summaries lack the numbers for the bounds of a known failure, so a run that broke one decides the expectation.
        let mut all = runs.iter();
        let not_excused = all.find(|run| run.expected.objection(&[]).is_some());
        let notable = not_excused
            .or_else(|| runs.iter().find(|run| !run.is_as_expected()))
            .or_else(|| runs.iter().find(|run| run.result() != TestResult::Pass));
        let last = runs.last()?;
        let reason = notable.and_then(|run| {
            let worst = run.report.findings.first()?;
            Some(worst.text.clone())
        });
        let history = runs.iter().map(|run| RunSummary::new(run)).collect();
        let mut cell = Self::summarize(history, not_excused.unwrap_or(last).expected.clone());
        cell.drill_digest.clone_from(&last.drill_digest);
        cell.reason = reason;
        cell.artifacts = notable.map(|run| run.artifacts.clone());
        Some(cell)
    }

    /// Adds later runs. If the drill was changed in the meantime, only the later runs remain.
    pub fn merge(self, mut later: Self) -> Self {
        if self.drill_digest != later.drill_digest {
            return later;
        }
        // A broken bound stays on record, unless the known failure has another cause now, or the runs were judged again.
        let mut failures = self
            .history
            .iter()
            .filter(|run| run.result == TestResult::Fail);
        if self.expected.objection(&[]).is_some()
            && self.expected.cause() == later.expected.cause()
            && !failures.all(|run| later.history.contains(run))
        {
            later.expected = self.expected.clone();
        }
        let notable = |cell: &Self| (cell.reason.clone(), cell.artifacts.clone());
        // The reason of an unexpected result is more important than that of a known failure.
        let is_unexpected = !self.history.iter().all(|run| {
            let expected = &later.expected;
            expected.is_met_by(run.result, &run.failed_by)
        });
        let (reason, artifacts) = match (notable(&self), notable(&later)) {
            (earlier @ (Some(_), _), later) if is_unexpected || later.0.is_none() => earlier,
            (_, later) => later,
        };
        let mut history = self.history;
        // The same run occurs twice if a directory is merged again after it has grown.
        let is_new = |run: &RunSummary| !history.iter().any(|known| known.is_same_run(run));
        let new: Vec<_> = later.history.into_iter().filter(is_new).collect();
        history.extend(new);
        history.sort_by(|a, b| a.at.cmp(&b.at));
        let mut cell = Self::summarize(history, later.expected);
        cell.drill_digest = later.drill_digest;
        (cell.reason, cell.artifacts) = (reason, artifacts);
        cell
    }

    fn summarize(history: Vec<RunSummary>, expected: ExpectedResult) -> Self {
        let count = |result| history.iter().filter(|run| run.result == result).count();
        let range =
            |value: fn(&RunSummary) -> Option<f64>| Range::new(history.iter().filter_map(value));
        Self {
            drill_digest: String::new(),
            runs: history.len(),
            passed: count(TestResult::Pass),
            failed: count(TestResult::Fail),
            inconclusive: count(TestResult::Inconclusive),
            expected,
            recovery_seconds: range(|run| run.recovery_seconds),
            write_outage_seconds: range(|run| run.write_outage_seconds),
            lost: range(|run| run.lost.map(|lost| lost as f64)),
            elapsed_seconds: range(|run| Some(run.elapsed_seconds)),
            reason: None,
            artifacts: None,
            history,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::run;
    use super::super::table::Table;
    use super::*;

    #[test]
    fn only_runs_of_an_unchanged_drill_are_merged() {
        let cell = |digest: &str, result| {
            let mut run = run("2.15.1", result, 1.0);
            run.drill_digest = digest.to_owned();
            Cell::new(&[&run]).unwrap()
        };
        let repeated = cell("a", TestResult::Pass).merge(cell("a", TestResult::Pass));
        assert_eq!(repeated.runs, 1);
        let both = cell("a", TestResult::Pass).merge(cell("a", TestResult::Fail));
        assert_eq!((both.runs, both.passed, both.failed), (2, 1, 1));
        assert_eq!(both.result(), None);
        let changed = cell("a", TestResult::Pass).merge(cell("b", TestResult::Fail));
        assert_eq!((changed.runs, changed.failed), (1, 1));
    }

    #[test]
    fn ranges_accept_no_values_and_nan() {
        assert_eq!(Range::new([]), None);
        let range = Range::new([3.0, 1.0, f64::NAN]).unwrap();
        assert_eq!((range.min, range.median), (1.0, 3.0));
    }

    #[test]
    fn cells_without_a_history_are_compared_by_their_counts() {
        let mut cell = Cell::new(&[&run("2.15.1", TestResult::Fail, 1.0)]).unwrap();
        cell.history.clear();
        assert!(!cell.is_as_expected());
    }

    fn table(runs: &[Run]) -> Table {
        Table::from_runs(runs.iter().map(|run| ("description", run)))
    }

    #[test]
    fn new_results_and_much_slower_recoveries_are_changes() {
        let earlier = table(&[
            run("2.9.1", TestResult::Pass, 4.0),
            run("2.10.1", TestResult::Pass, 4.0),
            run("2.10.1", TestResult::Fail, 4.0),
        ]);
        assert_eq!(earlier.servers[0].version, "2.9.1");
        let current = table(&[
            run("2.9.1", TestResult::Pass, 10.0),
            run("2.10.1", TestResult::Pass, 4.0),
            run("2.11.1", TestResult::Pass, 4.0),
        ]);
        let change = |version| {
            let cell = current.cell("drill", version).unwrap();
            cell.change_since(earlier.cell("drill", version))
        };
        assert_eq!(change("2.9.1"), Some(Change::Recovery(4.0)));
        assert_eq!(change("2.10.1"), Some(Change::Result(None)));
        assert_eq!(change("2.11.1"), Some(Change::New));
        let cell = current.cell("drill", "2.9.1");
        assert_eq!(cell.unwrap().change_since(cell), None);
    }

    #[test]
    fn an_intermittent_known_failure_allows_runs_that_pass_but_no_inconclusive_ones() {
        let mut runs = [
            run("2.15.1", TestResult::Pass, 3.0),
            run("2.15.1", TestResult::Fail, 5.0),
        ];
        for run in &mut runs {
            run.expected = ExpectedResult {
                result: TestResult::Fail,
                because: Some(String::from("nats-server#1")),
                sometimes: true,
                findings: Vec::new(),
            };
        }
        let is_as_expected = |runs: &[Run]| {
            let table = table(runs);
            table.cell("drill", "2.15.1").unwrap().is_as_expected()
        };
        assert!(is_as_expected(&runs));
        runs[0].report.result = TestResult::Inconclusive;
        assert!(!is_as_expected(&runs));
    }

    #[test]
    fn a_cell_with_an_unexpected_run_is_not_as_expected() {
        let table = table(&[
            run("2.15.1", TestResult::Pass, 3.0),
            run("2.15.1", TestResult::Pass, 5.0),
            run("2.15.1", TestResult::Inconclusive, 4.0),
        ]);
        let cell = table.cell("drill", "2.15.1").unwrap();
        assert_eq!((cell.passed, cell.inconclusive), (2, 1));
        assert_eq!(cell.result(), None);
        assert!(!cell.is_as_expected());
        let recovery = cell.recovery_seconds.unwrap();
        assert_eq!(
            (recovery.min, recovery.median, recovery.max),
            (3.0, 4.0, 5.0)
        );
    }
}
