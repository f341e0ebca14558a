//! The result of a drill as both runners report it, and the assertions of the table.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeBounds;

use lifeboat_check::checker::{AppMetrics, Coverage, Finding};
use lifeboat_check::model::TestResult;
use serde::Deserialize;
use serde_json::Value;

/// The fields have the names of `drill run --json`.
#[derive(Deserialize)]
pub(super) struct Run {
    pub(super) result: TestResult,
    pub(super) findings: Vec<Finding>,
    pub(super) coverage: Vec<Coverage>,
    pub(super) acknowledged: u64,
    pub(super) lost: u64,
    pub(super) altered: u64,
    pub(super) foreign_messages: u64,
    pub(super) recovery_seconds: Option<f64>,
    pub(super) recovery_point_seconds: Option<f64>,
    #[serde(default)]
    pub(super) apps: Vec<AppMetrics>,
    /// The content of `history.jsonl`.
    #[serde(skip)]
    pub(super) history: String,
}

impl Run {
    pub(super) fn passes(&self) -> &Self {
        self.expect(self.result == TestResult::Pass, "a pass")
    }

    pub(super) fn fails(&self) -> &Self {
        self.expect(self.result == TestResult::Fail, "a failure")
    }

    pub(super) fn is_inconclusive(&self) -> &Self {
        self.expect(self.result == TestResult::Inconclusive, "no conclusion")
    }

    /// A finding that has decided the result contains this text, in the form `kind: text`.
    pub(super) fn because(&self, cause: &str) -> &Self {
        let mut deciding = self.deciding_findings();
        let is_found = deciding.any(|finding| describe(finding).contains(cause));
        self.expect(is_found, &format!("the cause `{cause}`"))
    }

    /// The first finding has this text right after the name of its part.
    pub(super) fn begins_with(&self, cause: &str) -> &Self {
        let first = self
            .findings
            .first()
            .and_then(|finding| finding.text.split_once(": "));
        let is_first = first.is_some_and(|(_, text)| text.starts_with(cause));
        self.expect(is_first, &format!("`{cause}` first"))
    }

    /// Like [`Self::because`], and nothing else was wrong or unchecked.
    pub(super) fn only_because(&self, cause: &str) -> &Self {
        let findings = self.findings.iter();
        let problems = findings.filter(|finding| finding.result != TestResult::Pass);
        self.expect(problems.count() == 1, "one problem")
            .because(cause)
    }

    /// The findings that have decided the result have exactly these kinds. Those of a pass are its mentions.
    pub(super) fn with_kinds(&self, kinds: &[&str]) -> &Self {
        let deciding = self.deciding_findings();
        let found: BTreeSet<_> = deciding.map(|finding| finding.kind.id()).collect();
        let expected = BTreeSet::from_iter(kinds.iter().copied());
        self.expect(found == expected, &format!("the kinds {expected:?}"))
    }

    pub(super) fn without_findings(&self) -> &Self {
        self.expect(self.findings.is_empty(), "no finding")
    }

    pub(super) fn covers(&self, name: &str) -> &Self {
        let is_listed = self.coverage.iter().any(|part| part.name == name);
        self.expect(is_listed, &format!("the coverage of `{name}`"))
    }

    pub(super) fn acknowledges(&self, messages: u64) -> &Self {
        let expectation = format!("{messages} acknowledged messages");
        self.expect(self.acknowledged == messages, &expectation)
    }

    pub(super) fn loses(&self, messages: u64) -> &Self {
        self.loses_within(messages..=messages)
    }

    pub(super) fn loses_within(&self, range: impl RangeBounds<u64> + fmt::Debug) -> &Self {
        let expectation = format!("{range:?} lost messages");
        self.expect(range.contains(&self.lost), &expectation)
    }

    pub(super) fn has_foreign_messages(&self, messages: u64) -> &Self {
        let expectation = format!("{messages} messages of other clients");
        self.expect(self.foreign_messages == messages, &expectation)
    }

    pub(super) fn measures_the_recovery(&self) -> &Self {
        let is_measured = self.recovery_seconds.is_some() && self.recovery_point_seconds.is_some();
        self.expect(is_measured, "a recovery time and a recovery point")
    }

    /// At the end, a probe message has passed this number of streams and consumers.
    pub(super) fn probes(&self, count: usize) -> &Self {
        let passed = self.history.lines().filter(|line| {
            let event: Value = serde_json::from_str(line).unwrap();
            let outcome = &event["fact"]["probed"]["outcome"];
            outcome == "received" || outcome["acknowledged"].is_object()
        });
        self.expect(passed.count() == count, &format!("{count} passed probes"))
    }

    /// For what only one row asserts.
    pub(super) fn and(&self, assertions: fn(&Self)) -> &Self {
        assertions(self);
        self
    }

    fn deciding_findings(&self) -> impl Iterator<Item = &Finding> {
        let findings = self.findings.iter();
        findings.filter(|finding| finding.result == self.result)
    }

    fn expect(&self, is_met: bool, expectation: &str) -> &Self {
        assert!(is_met, "expected {expectation}, but got: {self}");
        self
    }
}

fn describe(finding: &Finding) -> String {
    format!("{}: {}", finding.kind.id(), finding.text)
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}, with {} acknowledged, {} lost and {} foreign messages",
            self.result, self.acknowledged, self.lost, self.foreign_messages
        )?;
        for finding in &self.findings {
            writeln!(f, "  [{}] {}", finding.result, describe(finding))?;
        }
        self.apps
            .iter()
            .try_for_each(|app| writeln!(f, "  {app:?}"))
    }
}
