//! The checks of a restore test, and how they are combined into its result.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::TestResult;

/// The name of a check.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum CheckName {
    /// The files of the backup are undamaged.
    Sound,
    /// The backup contains everything that the stream or the account had.
    Complete,
    /// The server restores the backup.
    Restored,
    /// Every replica stores exactly the messages of the backup.
    Equal,
    /// Every consumer is restored with its position.
    Consumers,
    /// A message can be published to the restored stream and consumed from it.
    Usable,
    /// The backup is not older than the policy allows.
    Fresh,
    /// The recovery does not take longer than the policy allows.
    InTime,
}

impl CheckName {
    /// The checks of every stream, in the order in which they run.
    pub(super) const OF_A_STREAM: [Self; 6] = [
        Self::Sound,
        Self::Complete,
        Self::Restored,
        Self::Equal,
        Self::Consumers,
        Self::Usable,
    ];

    /// Returns the name for reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sound => "sound",
            Self::Complete => "complete",
            Self::Restored => "restored",
            Self::Equal => "equal",
            Self::Consumers => "consumers",
            Self::Usable => "usable",
            Self::Fresh => "fresh",
            Self::InTime => "in-time",
        }
    }

    /// Explains the consequences of a failure, and what to do.
    pub(crate) fn failure_means(self) -> &'static str {
        match self {
            Self::Sound => {
                "the backup is damaged, and the damaged data cannot be restored from it; take a new backup, and \
                 find out what changed its files; `lifeboat salvage` saves its intact messages"
            }
            Self::Complete => {
                "the backup lacks data that existed when it was taken, so a restore does not bring all of it back"
            }
            Self::Restored => {
                "the server rejected the restore; it would do the same after a disaster"
            }
            Self::Equal => {
                "the restored stream differs from the backup: messages are missing or changed"
            }
            Self::Consumers => {
                "consumers are missing or have another position: applications would miss messages or receive them \
                 again"
            }
            Self::Usable => {
                "the stream was restored but does not work: applications could not publish to it or consume from it"
            }
            Self::Fresh => {
                "the backup is older than the policy allows: a disaster would lose all messages since then"
            }
            Self::InTime => "the recovery takes longer than the policy allows",
        }
    }
}

impl fmt::Display for CheckName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// The result of a check, or why it was skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CheckResult {
    /// The check was skipped because an earlier one failed.
    NotRun,
    /// The check does not apply to this stream.
    NotApplicable,
    /// The check ran.
    #[serde(untagged)]
    Ran(TestResult),
}

impl CheckResult {
    /// Returns the name for reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::NotRun => "not run",
            Self::NotApplicable => "not applicable",
            Self::Ran(result) => result.name(),
        }
    }
}

/// A check with its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Check {
    /// Name of the check.
    pub name: CheckName,
    /// Result of the check.
    pub result: CheckResult,
    /// What was found, or why the check was skipped.
    pub detail: String,
    /// For a failure: its consequences, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<String>,
}

impl Check {
    /// Whether the check failed or is inconclusive.
    pub fn is_failure(&self) -> bool {
        matches!(
            self.result,
            CheckResult::Ran(TestResult::Fail | TestResult::Inconclusive)
        )
    }

    pub(super) fn pass(name: CheckName, detail: impl Into<String>) -> Self {
        Self::new(name, CheckResult::Ran(TestResult::Pass), detail)
    }

    pub(super) fn fail(name: CheckName, detail: impl Into<String>) -> Self {
        Self::new(name, CheckResult::Ran(TestResult::Fail), detail)
    }

    pub(super) fn inconclusive(name: CheckName, detail: impl Into<String>) -> Self {
        Self::new(name, CheckResult::Ran(TestResult::Inconclusive), detail)
    }

    pub(super) fn not_applicable(name: CheckName, detail: impl Into<String>) -> Self {
        Self::new(name, CheckResult::NotApplicable, detail)
    }

    /// Changes the text of what was found.
    pub(super) fn map_detail(self, describe: impl FnOnce(String) -> String) -> Self {
        let detail = describe(self.detail);
        Self { detail, ..self }
    }

    fn new(name: CheckName, result: CheckResult, detail: impl Into<String>) -> Self {
        let has_failed = result == CheckResult::Ran(TestResult::Fail);
        Self {
            name,
            result,
            detail: detail.into(),
            explanation: has_failed.then(|| name.failure_means().to_owned()),
        }
    }
}

/// Adds the checks of a stream that were skipped, with the earlier check that caused it.
pub(super) fn add_skipped_checks(checks: &mut Vec<Check>) {
    let failure = checks.iter().rev().find(|check| check.is_failure());
    let detail = match failure {
        Some(check) => format!(
            "skipped: the result of `{}` is {}",
            check.name,
            check.result.name()
        ),
        None => String::from("skipped: the restore test ended before this check"),
    };
    for name in CheckName::OF_A_STREAM {
        if checks.iter().all(|check| check.name != name) {
            checks.push(Check::new(name, CheckResult::NotRun, detail.clone()));
        }
    }
    checks.sort_by_key(|check| check.name);
}

/// Combines checks into a result: `fail` if any check failed, else `inconclusive` if any did not finish or run.
pub(super) fn combine<'a>(checks: impl IntoIterator<Item = &'a Check>) -> TestResult {
    let mut result = TestResult::Pass;
    for check in checks {
        match check.result {
            CheckResult::Ran(TestResult::Fail) => return TestResult::Fail,
            CheckResult::Ran(TestResult::Inconclusive) | CheckResult::NotRun => {
                result = TestResult::Inconclusive;
            }
            CheckResult::Ran(TestResult::Pass) | CheckResult::NotApplicable => {}
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_checks_make_the_result_inconclusive() {
        let mut checks = vec![
            Check::pass(CheckName::Sound, ""),
            Check::inconclusive(CheckName::Restored, "no response"),
        ];
        assert_eq!(combine(&checks), TestResult::Inconclusive);
        add_skipped_checks(&mut checks);
        let names: Vec<_> = checks.iter().map(|check| check.name).collect();
        assert_eq!(names, CheckName::OF_A_STREAM);
        assert_eq!(checks[3].result, CheckResult::NotRun);
        assert!(checks[3].detail.contains("`restored` is inconclusive"));
        checks.push(Check::fail(CheckName::Fresh, "3 days old"));
        assert_eq!(combine(&checks), TestResult::Fail);
    }

    #[test]
    fn results_are_serialized_as_single_words() {
        for (result, name) in [
            (CheckResult::Ran(TestResult::Pass), "pass"),
            (CheckResult::NotApplicable, "not-applicable"),
        ] {
            let json = serde_json::to_value(result).unwrap();
            assert_eq!(json, name);
            let parsed: CheckResult = serde_json::from_value(json).unwrap();
            assert_eq!(parsed, result);
        }
    }

    #[test]
    fn checks_that_do_not_apply_do_not_change_the_result() {
        let checks = [
            Check::pass(CheckName::Sound, ""),
            Check::not_applicable(CheckName::Usable, ""),
        ];
        assert_eq!(combine(&checks), TestResult::Pass);
    }
}
