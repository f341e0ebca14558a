//! What the runs of a service's drills amount to.

use std::path::PathBuf;

use lifeboat_check::history::{DeliveryGuarantee, ReachedCall};

use super::calls::CallTable;
use super::drills::{Obstacle, ServiceDrill};
use lifeboat_check::checker::{DeliveryMetrics, Finding, Run};
use lifeboat_check::model::{FindingKind, TestResult};

#[derive(Debug)]
pub struct ServiceResults {
    /// In the order of the report.
    pub rows: Vec<DrillRow>,
    pub untried: Vec<(ServiceDrill, Obstacle)>,
    /// Whether the user has named the faults, so that each has to be tried.
    pub are_requested: bool,
    pub has_work: bool,
    pub has_worker: bool,
    pub guarantee: DeliveryGuarantee,
    pub has_dependencies: bool,
    /// The dependencies that no order has called.
    pub bypassed: Vec<String>,
    pub directory: PathBuf,
}

#[derive(Debug, Clone)]
pub struct DrillRow {
    pub drill: ServiceDrill,
    pub run: Run,
    pub delivery: DeliveryMetrics,
    pub reached_calls: Vec<ReachedCall>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Pass,
    Fail,
    Inconclusive,
    /// Nothing is wrong, but a fault has met no traffic.
    Missed,
}

impl DrillRow {
    /// The findings that keep the run from passing, worst first.
    pub fn objections(&self) -> impl Iterator<Item = &Finding> {
        let findings = self.run.report.findings.iter();
        findings.filter(|finding| finding.result != TestResult::Pass)
    }

    pub fn verdict(&self) -> Verdict {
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
    pub fn may_be_collision(&self) -> bool {
        self.objections()
            .any(|finding| finding.kind == FindingKind::AppExited)
    }

    /// Whether it has passed, and has nothing that a report would ascribe to one of its faults.
    pub fn is_flawless(&self) -> bool {
        let mut findings = self.run.report.findings.iter();
        self.verdict() == Verdict::Pass
            && self.never_done() == 0
            && self.done_twice().unwrap_or(0) == 0
            && findings.all(|finding| finding.kind != FindingKind::AppExited)
    }

    /// Whether it has failed, but can pass if the messages come again only when they are due.
    pub fn depends_on_timers(&self) -> bool {
        let story = self.delivery.story.as_ref();
        story.is_some_and(|story| story.depends_on_timers)
    }

    /// Returns the row of one fault of a flawless run.
    pub fn share(&self, drill: ServiceDrill, orders: u64) -> Self {
        let mut row = self.clone();
        row.drill = drill;
        drill.name().clone_into(&mut row.run.scenario);
        row.delivery.orders = orders;
        row
    }

    pub fn never_done(&self) -> u64 {
        let delivery = &self.delivery;
        delivery.never_stored
            + delivery.given_up
            + delivery.waiting
            + delivery.not_processed.unwrap_or(0)
    }

    /// Returns nothing if only a list of the work could show a repeat.
    pub fn done_twice(&self) -> Option<u64> {
        let stored_again = self.delivery.stored_again;
        let processed_again = self
            .delivery
            .processed_again
            .map(|count| count.max(stored_again));
        processed_again.or((stored_again > 0).then_some(stored_again))
    }
}

impl ServiceResults {
    pub fn count(&self, verdict: Verdict) -> usize {
        self.rows
            .iter()
            .filter(|row| row.verdict() == verdict)
            .count()
    }

    /// Whether the service has a worker, and neither a list nor a message has shown its work.
    pub fn is_work_unseen(&self) -> bool {
        let is_unseen = |row: &DrillRow| row.delivery.not_processed.is_none();
        self.has_worker && !self.has_work && self.rows.iter().all(is_unseen)
    }

    pub fn calls(&self) -> CallTable {
        CallTable::of(self.rows.iter().flat_map(|row| &row.reached_calls))
    }

    /// Whether repeats are forbidden for work that no drill has seen.
    pub fn lacks_work(&self) -> bool {
        self.guarantee != DeliveryGuarantee::AtLeastOnce && self.is_work_unseen()
    }

    pub fn result(&self) -> TestResult {
        if self.count(Verdict::Fail) > 0 {
            TestResult::Fail
        } else if self.count(Verdict::Pass) < self.rows.len()
            || (self.are_requested && !self.untried.is_empty())
            || !self.bypassed.is_empty()
            || self.lacks_work()
        {
            TestResult::Inconclusive
        } else {
            TestResult::Pass
        }
    }
}
