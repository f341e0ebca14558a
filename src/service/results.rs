//! What the runs of a service's drills amount to.

use std::path::PathBuf;

use super::drills::{Obstacle, ServiceDrill};
use crate::checker::{DeliveryMetrics, Finding, Run};
use crate::model::{FindingKind, TestResult};

#[derive(Debug)]
pub(crate) struct ServiceResults {
    /// In the order of the report.
    pub(crate) rows: Vec<DrillRow>,
    pub(crate) untried: Vec<(ServiceDrill, Obstacle)>,
    /// Whether the user has named the faults, so that each has to be tried.
    pub(crate) are_requested: bool,
    pub(crate) has_work: bool,
    pub(crate) has_worker: bool,
    pub(crate) is_exactly_once: bool,
    pub(crate) has_dependencies: bool,
    pub(crate) directory: PathBuf,
}

#[derive(Debug)]
pub(crate) struct DrillRow {
    pub(crate) drill: ServiceDrill,
    pub(crate) run: Run,
    pub(crate) delivery: DeliveryMetrics,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Pass,
    Fail,
    Inconclusive,
    /// Nothing is wrong, but a fault has met no traffic.
    Missed,
}

impl DrillRow {
    /// The findings that keep the run from passing, worst first.
    pub(crate) fn objections(&self) -> impl Iterator<Item = &Finding> {
        let findings = self.run.report.findings.iter();
        findings.filter(|finding| finding.result != TestResult::Pass)
    }

    pub(crate) fn verdict(&self) -> Verdict {
        match self.run.result() {
            TestResult::Pass => Verdict::Pass,
            TestResult::Fail => Verdict::Fail,
            TestResult::Inconclusive
                if self.objections().count() == self.delivery.missed_faults.len() =>
            {
                Verdict::Missed
            }
            TestResult::Inconclusive => Verdict::Inconclusive,
        }
    }

    /// Whether the service has exited or has not started, which another drill with the same port would explain.
    pub(crate) fn may_be_collision(&self) -> bool {
        self.objections()
            .any(|finding| finding.kind == FindingKind::AppExited)
    }

    pub(crate) fn never_done(&self) -> u64 {
        let delivery = &self.delivery;
        delivery.never_stored
            + delivery.given_up
            + delivery.waiting
            + delivery.not_processed.unwrap_or(0)
    }

    /// Returns nothing if only a list of the work could show a repeat.
    pub(crate) fn done_twice(&self) -> Option<u64> {
        let stored_again = self.delivery.stored_again;
        let processed_again = self
            .delivery
            .processed_again
            .map(|count| count.max(stored_again));
        processed_again.or((stored_again > 0).then_some(stored_again))
    }
}

impl ServiceResults {
    pub(crate) fn count(&self, verdict: Verdict) -> usize {
        self.rows
            .iter()
            .filter(|row| row.verdict() == verdict)
            .count()
    }

    /// Whether the service has a worker, and neither a list nor a message has shown its work.
    pub(crate) fn is_work_unseen(&self) -> bool {
        let is_unseen = |row: &DrillRow| row.delivery.not_processed.is_none();
        self.has_worker && !self.has_work && self.rows.iter().all(is_unseen)
    }

    /// Whether `exactly-once` was requested for work that no drill has seen.
    pub(crate) fn lacks_work(&self) -> bool {
        self.is_exactly_once && self.is_work_unseen()
    }

    pub(crate) fn result(&self) -> TestResult {
        let untried = self.untried.len() + self.count(Verdict::Missed);
        if self.count(Verdict::Fail) > 0 {
            TestResult::Fail
        } else if self.count(Verdict::Inconclusive) > 0
            || (self.are_requested && untried > 0)
            || self.lacks_work()
        {
            TestResult::Inconclusive
        } else {
            TestResult::Pass
        }
    }
}
