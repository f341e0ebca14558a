//! Prints the progress of the drill to standard error. Test runners show it if the test fails.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::artifacts::Artifacts;
use crate::environment::{LoadCounters, ProgressListener};
use crate::ui;
use lifeboat_check::history::{Event, StepResult};

pub(super) struct Progress {
    pub(super) artifacts: Arc<Artifacts>,
}

impl ProgressListener for Progress {
    fn artifacts_created(&self, directory: &Path) {
        self.artifacts.set(directory);
        ui::status(&format!("artifacts: {}", directory.display()));
    }

    fn stage(&self, text: &str) {
        ui::status(text);
    }

    fn step_began(&self, number: usize, _steps: usize, text: &str) {
        ui::status(&format!("{number}. {text}"));
    }

    fn step_ended(&self, _number: usize, result: &StepResult, took: Duration) {
        ui::status(&match result {
            StepResult::Done => format!("  done in {:.1} s", took.as_secs_f64()),
            StepResult::Failed { reason } => format!("  failed: {reason}"),
            StepResult::NotRun { reason } | StepResult::Withdrawn { reason } => {
                format!("  not run: {reason}")
            }
        });
    }

    fn note(&self, text: &str) {
        ui::status(&format!("  {text}"));
    }

    fn counters(&self, _counters: &Arc<LoadCounters>) {}

    fn event(&self, _event: &Event) {}
}
