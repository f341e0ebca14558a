//! The results of embedded drills and restore tests. They print as on the command line.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use super::error::{Error, Result};
use crate::checker::{Finding, Metrics, RunRecord};
use crate::model::TestResult;
use crate::restore_test::RestoreTest as Record;
use crate::summary::{restore_test_text, runs_text};

/// The result of a drill. `Display` prints it as the command line does.
#[derive(Debug, Clone)]
#[must_use = "a drill that failed is no error before `ensure_passed`"]
pub struct DrillResult(RunRecord);

impl DrillResult {
    pub(super) fn new(record: RunRecord) -> Self {
        Self(record)
    }

    /// Whether the drill passed, failed or was inconclusive.
    pub fn result(&self) -> TestResult {
        self.0.result()
    }

    /// The violated expectations, and what could not be checked.
    pub fn findings(&self) -> &[Finding] {
        &self.0.report.findings
    }

    /// The numbers of acknowledged and lost messages, the recovery time, and more.
    pub fn metrics(&self) -> &Metrics {
        &self.0.report.metrics
    }

    /// The directory with the history and the logs, for `lifeboat report`.
    pub fn artifacts(&self) -> &Path {
        &self.0.artifacts
    }

    /// Checks that the drill passed, or ended with a known failure of its scenario.
    ///
    /// # Errors
    /// Otherwise, with the findings.
    pub fn ensure_passed(&self) -> Result {
        match self.0.is_as_expected() {
            true => Ok(()),
            false => Err(Error::new(format!("the drill did not pass\n{self}"))),
        }
    }
}

impl fmt::Display for DrillResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&runs_text(std::slice::from_ref(&self.0), &[]))
    }
}

/// The result of a restore test. `Display` prints it as the command line does.
#[derive(Debug, Clone)]
#[must_use = "a test that failed is no error before `ensure_passed`"]
pub struct RestoreTestResult(Record);

impl RestoreTestResult {
    pub(super) fn new(record: Record) -> Self {
        Self(record)
    }

    /// Whether the test passed, failed or was inconclusive.
    pub fn result(&self) -> TestResult {
        self.0.result
    }

    /// The result of each stream, with its name.
    pub fn streams(&self) -> impl Iterator<Item = (&str, TestResult)> {
        (self.0.streams.iter()).map(|stream| (stream.stream.as_str(), stream.result))
    }

    /// The time until all streams were restored and compared, if they were.
    pub fn recovery_time(&self) -> Option<Duration> {
        self.0.recovery_seconds.map(Duration::from_secs_f64)
    }

    /// The directory with the result and the logs, for `lifeboat report`.
    pub fn artifacts(&self) -> &Path {
        &self.0.artifacts
    }

    /// Checks that the test passed.
    ///
    /// # Errors
    /// Otherwise, with the checks that did not.
    pub fn ensure_passed(&self) -> Result {
        match self.result() == TestResult::Pass {
            true => Ok(()),
            false => Err(Error::new(format!("the restore test did not pass\n{self}"))),
        }
    }
}

impl fmt::Display for RestoreTestResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&restore_test_text(&self.0))
    }
}
