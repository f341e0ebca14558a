//! Checks the progress that a backup or restore reports.

use lifeboat_engine::internal::backup::Progress;
use parking_lot::Mutex;

use super::step_error::{Outcome, failed};

/// The share of the total, in percent, that a complete phase must have reported. The total is an estimate while clients publish.
const MIN_PERCENT: u64 = 90;

/// Checks that the progress of a transfer grows, and that it reaches the announced total.
#[derive(Debug, Default)]
pub(crate) struct ProgressChecker(Mutex<Reports>);

#[derive(Debug, Default)]
struct Reports {
    phase: &'static str,
    total: Option<u64>,
    done: u64,
    updates: u64,
    notes: Vec<String>,
    error: Option<String>,
}

impl ProgressChecker {
    /// Returns the events that were reported, such as retries.
    pub(crate) fn take_notes(&self) -> Vec<String> {
        let mut reports = self.0.lock();
        std::mem::take(&mut reports.notes)
    }

    /// Returns the number of updates.
    ///
    /// # Errors
    /// If the progress was not reported, decreased, or ended early.
    pub(crate) fn finish(&self) -> Outcome<u64> {
        let mut reports = self.0.lock();
        reports.end_phase();
        if reports.updates == 0 {
            return Err(failed("no progress was reported"));
        }
        match reports.error.take() {
            Some(error) => Err(failed(error)),
            None => Ok(reports.updates),
        }
    }
}

impl Reports {
    fn end_phase(&mut self) {
        let Some(total) = self.total.take() else {
            return;
        };
        if self.done < total / 100 * MIN_PERCENT {
            let (phase, done) = (self.phase, self.done);
            self.error = Some(format!(
                "progress of {phase} ended at {done} of {total} bytes"
            ));
        }
    }
}

impl Progress for ProgressChecker {
    fn phase(&self, name: &'static str, total: Option<u64>) {
        let mut reports = self.0.lock();
        reports.end_phase();
        (reports.phase, reports.total, reports.done) = (name, total, 0);
    }

    fn done(&self, steps: u64) {
        let mut reports = self.0.lock();
        if steps < reports.done {
            let (phase, before) = (reports.phase, reports.done);
            reports.error = Some(format!(
                "progress of {phase} fell from {before} to {steps} bytes"
            ));
        }
        reports.done = steps;
        reports.updates += 1;
    }

    /// A transfer that fails and is repeated reports this before its next phase, so the current one may end early.
    fn note(&self, text: &str) {
        let mut reports = self.0.lock();
        reports.total = None;
        reports.notes.push(text.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(updates: &[u64]) -> bool {
        let checker = ProgressChecker::default();
        checker.phase("receiving", Some(1000));
        for steps in updates {
            checker.done(*steps);
        }
        checker.phase("checking", None);
        checker.finish().is_ok()
    }

    #[test]
    fn progress_has_to_grow_until_the_total() {
        assert!(result(&[500, 950]));
        assert!(!result(&[]));
        assert!(!result(&[500]));
        assert!(!result(&[950, 900]));
    }

    #[test]
    fn only_an_interrupted_phase_may_end_early() {
        for is_interrupted in [true, false] {
            let checker = ProgressChecker::default();
            checker.phase("receiving", Some(1000));
            checker.done(500);
            if is_interrupted {
                checker.note("ORDERS: no responders; retrying");
            }
            checker.phase("receiving", Some(1000));
            checker.done(1000);
            assert_eq!(checker.finish().is_ok(), is_interrupted);
        }
    }
}
