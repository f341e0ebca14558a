//! The part of a drill that differs between scenarios and labs.

use std::collections::BTreeSet;

use futures_util::future::LocalBoxFuture;

use super::step_sequence::{SkipRule, run_steps};
use crate::environment::DrillContext;
use crate::scenario::Source;
use crate::steps::Step;

/// What a drill does between its start and its end.
pub(super) trait Script {
    /// Returns the scenario that was run, if it differs from the one that was started.
    fn run<'a>(&'a mut self, context: &'a DrillContext<'_>) -> LocalBoxFuture<'a, Option<Source>>;
}

/// The steps of a scenario.
pub(super) struct Steps<'a> {
    pub(super) steps: &'a [Step],
    pub(super) skip_rules: &'a [SkipRule],
    pub(super) skipped: BTreeSet<usize>,
}

impl Script for Steps<'_> {
    fn run<'a>(&'a mut self, context: &'a DrillContext<'_>) -> LocalBoxFuture<'a, Option<Source>> {
        Box::pin(async move {
            run_steps(context, self.steps, self.skip_rules, &mut self.skipped).await;
            None
        })
    }
}
