//! The results of embedded drills and restore tests. They print as on the command line.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::error::{ErrorKind, Result};
use crate::checker::{AppMetrics, Coverage, DeliveryMetrics, Finding, Metrics, Run};
use crate::model::{TestResult, quote_path};
use crate::restore_test::RestoreTest as Record;
use crate::summary::{next_commands, restore_test_text, results_text, service_failure};

/// The result of a drill. `Display` prints it as the command line does.
#[derive(Debug, Clone)]
#[must_use = "a drill that failed is no error before `ensure_passed`"]
pub struct DrillResult {
    run: Run,
    has_clients: bool,
}

impl DrillResult {
    pub(super) fn new(run: Run) -> Self {
        Self {
            run,
            has_clients: false,
        }
    }

    /// States whether the test had clients of its own.
    pub(super) fn with_clients(self, has_clients: bool) -> Self {
        Self {
            has_clients,
            ..self
        }
    }

    /// The run as `result.json` has it. Its type can change in any release.
    pub fn record(&self) -> &Run {
        &self.run
    }

    /// Whether the drill passed, failed or was inconclusive.
    pub fn result(&self) -> TestResult {
        self.run.result()
    }

    /// The violated expectations, and what could not be checked.
    pub fn findings(&self) -> &[Finding] {
        &self.run.report.findings
    }

    /// The numbers of acknowledged and lost messages, the recovery time, and more.
    pub fn metrics(&self) -> &Metrics {
        &self.run.report.metrics
    }

    /// The time from the acknowledgement of the oldest lost message until the fault, which is zero without a loss.
    /// `None` without a fault, if a stream could not be read, or if one has nothing left from before the fault.
    pub fn recovery_point(&self) -> Option<Duration> {
        Duration::try_from_secs_f64(self.run.recovery?.recovery_point_seconds?).ok()
    }

    /// The lost messages that the recovery destroyed, and not the fault.
    pub fn destroyed_in_recovery(&self) -> Option<u64> {
        Some(self.run.recovery?.destroyed_in_recovery)
    }

    /// The stored messages of other clients than the workload.
    pub fn foreign_messages(&self) -> Option<u64> {
        Some(self.run.recovery?.foreign_messages)
    }

    /// What each application and each [client](crate::RunningDrill::client) has published, received and lost.
    pub fn apps(&self) -> &[AppMetrics] {
        &self.run.apps
    }

    /// What has become of the messages that applications and clients have sent. `None` unless all their traffic was recorded.
    pub fn delivery(&self) -> Option<&DeliveryMetrics> {
        self.run.delivery.as_ref()
    }

    /// What was checked of each stream, consumer and application, and what was not.
    pub fn coverage(&self) -> &[Coverage] {
        &self.run.coverage
    }

    /// The version of nats-server.
    pub fn server_version(&self) -> &str {
        &self.run.server
    }

    /// The seed of all random choices.
    pub fn seed(&self) -> u64 {
        self.run.seed
    }

    /// The scenario file with the steps that ran, for [`Drill::load`](crate::Drill::load) or `lifeboat drill run`.
    pub fn scenario(&self) -> PathBuf {
        self.artifacts().join("scenario.toml")
    }

    /// Lets no known failure of the scenario excuse the result, like `--fail-on-known`.
    pub fn fail_on_known(mut self) -> Self {
        self.run.reject_known_failure();
        self
    }

    /// The directory with the history and the logs, for `lifeboat report`.
    pub fn artifacts(&self) -> &Path {
        &self.run.artifacts
    }

    /// Checks that the drill passed, or ended with a known failure of its scenario.
    ///
    /// # Errors
    /// Otherwise, with the findings.
    pub fn ensure_passed(&self) -> Result {
        if self.run.is_as_expected() {
            return Ok(());
        }
        if let Some(text) = service_failure(&self.run) {
            return Err(ErrorKind::of_unexpected(self.result()).error(text));
        }
        let (file, seed) = (quote_path(&self.scenario()), self.seed());
        let version = self.server_version();
        let limit = match self.has_clients {
            true => {
                "A replay has the steps, but none of the streams and messages of the test's clients. For those, run the test again.\n"
            }
            false => "",
        };
        // Test runners repeat the first line in their summary.
        let tests_service = self
            .delivery()
            .is_some_and(|delivery| delivery.expected.is_some());
        let worst = self.findings().first().filter(|_| tests_service);
        let headline = worst.map_or_else(String::new, |finding| format!("{}\n", finding.text));
        Err(ErrorKind::of_unexpected(self.result()).error(format!(
            "{headline}{self}\n{limit}replay: lifeboat drill run {file} --seed {seed} --server-version {version}"
        )))
    }
}

impl fmt::Display for DrillResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = std::slice::from_ref(&self.run);
        f.write_str(&results_text(runs, &[]))?;
        next_commands(runs).map_or(Ok(()), |commands| write!(f, "\n\n{commands}"))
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
            false => Err(ErrorKind::of_unexpected(self.result())
                .error(format!("the restore test did not pass\n{self}"))),
        }
    }
}

impl fmt::Display for RestoreTestResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&restore_test_text(&self.0))
    }
}
