//! The result of a drill. Every report is made from it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::apps::AppMetrics;
use super::coverage::Coverage;
use super::delivery::DeliveryMetrics;
use super::finding::CheckReport;
use super::metrics::RecoveryMetrics;
use super::runbook::RunbookFailure;
use crate::model::{ExpectedResult, FindingKind, TestResult};

/// One run of a drill, as `result.json` and the lines of a matrix store it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Run {
    /// Name of the scenario.
    pub scenario: String,
    /// Guarantee that the drill tests.
    pub guarantee: String,
    /// Digest of the scenario without its descriptions and known failures.
    pub drill_digest: String,
    /// Start time (RFC 3339).
    pub began_at: String,
    /// The selected server version. A scenario can give its nodes other versions.
    pub server: String,
    /// SHA-256 of the server binary.
    pub server_sha256: String,
    /// Where the nodes ran: `process` or `container`.
    pub runtime: String,
    /// Seed of all random choices.
    pub seed: u64,
    /// Result, findings and metrics.
    pub report: CheckReport,
    /// Expected result on this server version.
    pub expected: ExpectedResult,
    /// Duration of the whole run.
    pub elapsed_seconds: f64,
    /// Directory with the history, logs and configurations.
    pub artifacts: PathBuf,
    /// Recovery point and related metrics. Earlier releases stored no field from here on, or only in `result.json`.
    pub recovery: Option<RecoveryMetrics>,
    /// Metrics of each application.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apps: Vec<AppMetrics>,
    /// What has become of the messages that the applications have sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivery: Option<DeliveryMetrics>,
    /// What was checked of each stream, consumer and application.
    #[serde(default)]
    pub coverage: Vec<Coverage>,
    /// The command of a step from which the failures follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<RunbookFailure>,
    /// The versions that the nodes ran.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<String>,
}

impl Run {
    /// Name of the file in the artifacts.
    pub const FILE: &str = "result.json";

    /// Names the versions that the nodes ran, such as `2.12.4, 2.12.5`.
    pub fn versions(&self) -> String {
        if self.servers.is_empty() {
            self.server.clone()
        } else {
            self.servers.join(", ")
        }
    }

    /// Returns the result of the run.
    pub fn result(&self) -> TestResult {
        self.report.result
    }

    /// Whether the result is the expected one.
    pub fn is_as_expected(&self) -> bool {
        self.expected.is_met_by(self.result(), &self.failed_by())
    }

    /// Explains why the known failure does not excuse the run.
    pub fn objection(&self) -> Option<String> {
        self.expected.objection(&self.failed_by())
    }

    /// Explains an unexpected result.
    pub fn difference(&self) -> String {
        match self.objection() {
            Some(objection) => format!("not excused: {objection}"),
            None => format!("expected {}", self.expected.result),
        }
    }

    /// Makes `pass` the only expected result.
    pub fn reject_known_failure(&mut self) {
        if self.result() == TestResult::Pass {
            self.expected.sometimes |= self.expected.result != TestResult::Pass;
        } else if self.is_as_expected() {
            self.expected = self.expected.clone().not_excused("--fail-on-known is set");
        }
    }

    /// Returns the kinds of findings that made the drill fail, without duplicates.
    pub fn failed_by(&self) -> Vec<FindingKind> {
        let findings = self.report.findings.iter();
        let failures = findings.filter(|finding| finding.result == TestResult::Fail);
        let kinds: BTreeSet<_> = failures.map(|finding| finding.kind).collect();
        kinds.into_iter().collect()
    }
}
