//! `[expect]`: the expected outcome of a drill.

use std::time::Duration;

use schemars::JsonSchema;
use semver::{Version, VersionReq};
use serde::Deserialize;

use super::at::{At, Result};
use super::scope::Effects;
use super::values::Time;
use crate::history::LossScope;
use crate::model::{ExpectedResult, FindingKind, TestResult};

const MIN_ACKNOWLEDGED: u64 = 100;
const MAX_MIN_ACKNOWLEDGED: u64 = 10_000_000;

/// The expected outcome.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExpectTable {
    /// Which acknowledged messages are lost, and no others
    pub(crate) lost: At<LossScope>,
    /// Number of replicas of every stream at the end [default: as configured]
    #[schemars(range(min = 1, max = crate::spec::MAX_REPLICAS))]
    pub(crate) replicas: Option<At<u64>>,
    /// Longest time from the first fault until the stream is complete again
    recovery_time: Option<At<Time>>,
    /// Longest time without an acknowledged message
    write_outage: Option<Time>,
    /// Fewest acknowledged messages for a result [default: 100]
    #[schemars(range(min = 1, max = MAX_MIN_ACKNOWLEDGED))]
    min_acknowledged: Option<At<u64>>,
    /// Known failures of server versions
    #[serde(default)]
    known: Vec<KnownFailure>,
}

/// A result other than `pass` that is known for some server versions.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "KnownFailureTable")]
pub struct KnownFailure {
    /// Server versions, such as `>=2.15, <2.16`
    #[schemars(with = "String", title = "version requirement")]
    pub(crate) server: VersionReq,
    /// The known result
    pub(crate) result: TestResult,
    /// The reason, such as an upstream issue
    #[schemars(title = "text")]
    pub(crate) because: At<String>,
    /// Whether it happens only in some runs
    #[serde(default)]
    pub(crate) sometimes: bool,
    /// The findings that the failure causes; others are unexpected [default: any]
    #[serde(default)]
    pub(crate) findings: Vec<FindingKind>,
}

#[derive(Debug, Clone)]
pub struct Expectations {
    pub lost: LossScope,
    pub recovery_time: Option<Duration>,
    pub write_outage: Option<Duration>,
    /// With fewer acknowledged messages the result is inconclusive.
    pub min_acknowledged: u64,
    pub known: Vec<KnownFailure>,
}

impl ExpectTable {
    /// Resolves the table. `is_unfinished` allows a scenario whose steps are still added.
    pub(crate) fn resolve(&self, effects: &Effects, is_unfinished: bool) -> Result<Expectations> {
        let lost = *self.lost;
        let needs = match lost {
            LossScope::BeforeFault if !effects.injects_faults => "injects a fault",
            LossScope::AfterBackup if !effects.restores => "restores a backup",
            LossScope::AfterCopy if !effects.rolls_back => "rolls back a disk",
            LossScope::Nothing
            | LossScope::BeforeFault
            | LossScope::AfterBackup
            | LossScope::AfterCopy => "",
        };
        if !needs.is_empty() && !is_unfinished {
            return Err(self
                .lost
                .error(format!("this value needs a step that {needs}")));
        }
        if let (LossScope::BeforeFault, Some(time)) = (lost, &self.recovery_time) {
            let message = "messages from before the fault never come back: remove `recovery_time`";
            return Err(time.error(message));
        }
        let min_acknowledged = match &self.min_acknowledged {
            Some(count) => count.in_range(1..=MAX_MIN_ACKNOWLEDGED, "messages")?,
            None => MIN_ACKNOWLEDGED,
        };
        if let Some(known) = self.known.iter().find(|one| one.because.trim().is_empty()) {
            return Err(known.because.error("the reason is empty"));
        }
        Ok(Expectations {
            lost,
            recovery_time: self.recovery_time.as_ref().map(|time| ***time),
            write_outage: self.write_outage.map(|time| *time),
            min_acknowledged,
            known: self.known.clone(),
        })
    }
}

impl Expectations {
    /// The expected result on a server version: pass, unless a failure is known. Pre-releases count as their
    /// release.
    pub fn result_for(&self, server: &Version) -> ExpectedResult {
        let release = Version::new(server.major, server.minor, server.patch);
        let mut known = self.known.iter();
        match known.find(|known| known.server.matches(&release)) {
            Some(known) => ExpectedResult {
                result: known.result,
                because: Some(known.because.to_string()),
                sometimes: known.sometimes,
                findings: known.findings.clone(),
            },
            None => ExpectedResult {
                result: TestResult::Pass,
                because: None,
                sometimes: false,
                findings: Vec::new(),
            },
        }
    }
}
