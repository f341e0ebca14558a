//! The result of a drill or a restore test, and the result that a scenario expects.

use std::fmt;

use schemars::JsonSchema;
use semver::Version;
use serde::{Deserialize, Serialize};

use super::finding::FindingKind;
use crate::compat::remarks::{Because, LAST_MEASURED, NOT_EXCUSED};

/// The result of a drill, a restore test, or a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TestResult {
    /// All checks ran, and no expectation was violated.
    Pass,
    /// At least one expectation was violated.
    Fail,
    /// No violation was found, but a check did not run, or the cluster could not be set up.
    Inconclusive,
}

impl TestResult {
    /// Returns the name that files and reports use.
    pub fn name(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Fail => "fail",
            Self::Inconclusive => "inconclusive",
        }
    }
}

impl fmt::Display for TestResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// The result that a scenario expects on a server version. It is `pass` unless a known failure applies, and the run
/// is within its bounds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ExpectedResult {
    /// The expected result.
    pub result: TestResult,
    /// The cause of the known failure, such as `nats-server#2792`. It is followed by the last measured version, if that
    /// is older, and by the bounds that the run broke.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
    /// Whether `pass` is expected too, because the failure does not occur in every run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sometimes: bool,
    /// The kinds of findings that the known failure causes. If empty, all kinds are expected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<FindingKind>,
}

impl ExpectedResult {
    /// Whether a result is expected. `failed_by` lists the kinds of findings that made the drill fail: a kind that
    /// the known failure does not cause is a new failure.
    pub fn is_met_by(&self, result: TestResult, failed_by: &[FindingKind]) -> bool {
        if self.sometimes && result == TestResult::Pass {
            return true;
        }
        let is_known = |kind: &FindingKind| self.findings.contains(kind);
        result == self.result && (self.findings.is_empty() || failed_by.iter().all(is_known))
    }

    /// The same known failure on a newer version than was measured, which may have fixed it.
    pub fn last_measured_on(mut self, version: &Version) -> Self {
        self.sometimes = true;
        self.with_remark(LAST_MEASURED, &version.to_string())
    }

    /// Whether the server is newer than the last one on which the known failure was measured.
    pub fn is_unmeasured(&self) -> bool {
        self.parts().is_some_and(|parts| parts.is_unmeasured)
    }

    /// The expectation of a run that the known failure does not excuse.
    pub fn not_excused(mut self, reason: &str) -> Self {
        (self.result, self.sometimes) = (TestResult::Pass, false);
        self.with_remark(NOT_EXCUSED, reason)
    }

    fn with_remark(mut self, introduction: &str, text: &str) -> Self {
        let because = self.because.get_or_insert_default();
        because.extend([introduction, text]);
        self
    }

    /// The cause of the known failure, without the bounds that a run broke.
    pub fn cause(&self) -> Option<&str> {
        Some(self.parts()?.cause)
    }

    fn parts(&self) -> Option<Because<'_>> {
        self.because.as_deref().map(Because::parse)
    }

    /// Explains why the known failure does not excuse findings: they are of other kinds, or they broke its bounds.
    pub fn objection(&self, failed_by: &[FindingKind]) -> Option<String> {
        let bounds = self.parts()?.broken_bounds;
        let is_new =
            |kind: &&FindingKind| !self.findings.is_empty() && !self.findings.contains(kind);
        let new: Vec<_> = failed_by
            .iter()
            .filter(is_new)
            .map(|kind| kind.id())
            .collect();
        let kinds = (!new.is_empty()).then(|| format!("`findings` lacks {}", new.join(", ")));
        let texts = bounds.map(str::to_owned).into_iter();
        let texts: Vec<_> = texts.chain(kinds).collect();
        (!texts.is_empty()).then(|| texts.join("; "))
    }
}

impl FindingKind {
    /// Whether acknowledged messages are missing on all replicas.
    pub fn is_loss(self) -> bool {
        matches!(
            self,
            Self::LostPrefix | Self::LostMiddle | Self::LostSuffix | Self::AppLost
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_failure_does_not_excuse_other_findings() {
        let known_failure = |sometimes, findings: &[FindingKind]| ExpectedResult {
            result: TestResult::Fail,
            because: Some(String::from("nats-server#1")),
            sometimes,
            findings: findings.to_vec(),
        };
        let (lost, damaged) = ([FindingKind::LostSuffix], [FindingKind::Damaged]);
        let expected = known_failure(true, &lost);
        assert!(expected.is_met_by(TestResult::Fail, &lost));
        assert!(expected.is_met_by(TestResult::Pass, &[]));
        assert!(!expected.is_met_by(TestResult::Fail, &[lost, damaged].concat()));
        assert!(!expected.is_met_by(TestResult::Inconclusive, &[]));
        assert!(!known_failure(false, &lost).is_met_by(TestResult::Pass, &[]));
        assert!(known_failure(false, &[]).is_met_by(TestResult::Fail, &damaged));
    }
}
