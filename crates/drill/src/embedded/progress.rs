//! Sends the progress of drills and restore tests to `tracing`.

use std::sync::Arc;
use std::time::Duration;

use lifeboat_engine::internal::backup::Progress;
use tracing::{Dispatch, Span, dispatcher, info, warn};

use crate::environment::{LoadCounters, ProgressListener};
use crate::history::{Event, StepResult};
use crate::restore_test::{RestoreTestListener, StreamTest};

/// Keeps the subscriber and the span of the test, because a drill runs on other threads.
pub(super) struct Traced {
    dispatch: Dispatch,
    span: Span,
}

impl Traced {
    pub(super) fn new(name: &str) -> Self {
        Self {
            dispatch: dispatcher::get_default(Dispatch::clone),
            span: tracing::info_span!("lifeboat", name),
        }
    }

    fn emit(&self, event: impl FnOnce()) {
        dispatcher::with_default(&self.dispatch, || self.span.in_scope(event));
    }
}

impl ProgressListener for Traced {
    fn stage(&self, text: &str) {
        self.emit(|| info!("{text}"));
    }

    fn step_began(&self, step: usize, _steps: usize, text: &str) {
        self.emit(|| info!(step, "{text}"));
    }

    fn step_ended(&self, step: usize, result: &StepResult, took: Duration) {
        self.emit(|| match result {
            StepResult::Done => info!(step, ?took, "done"),
            StepResult::Failed { reason } => warn!(step, ?took, "failed: {reason}"),
            StepResult::NotRun { reason } | StepResult::Withdrawn { reason } => {
                warn!(step, "did not run: {reason}");
            }
        });
    }

    fn note(&self, text: &str) {
        self.emit(|| info!("{text}"));
    }

    fn counters(&self, _counters: &Arc<LoadCounters>) {}
    fn event(&self, _event: &Event) {}
}

impl RestoreTestListener for Traced {
    fn stage(&self, text: &str) {
        self.emit(|| info!("{text}"));
    }

    fn begin(&self, _streams: usize) {}

    fn restored(&self, test: &StreamTest) {
        self.emit(|| info!(stream = test.stream, "{}", test.result));
    }

    fn stream(&self, _name: &str) -> Arc<dyn Progress> {
        Arc::new(())
    }
}
