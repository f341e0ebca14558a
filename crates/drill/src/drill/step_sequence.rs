//! Runs the steps of a drill, and records their results.

use std::collections::BTreeSet;
use std::time::Instant;

use super::recovery_read::read_recoveries;
use crate::environment::{DrillContext, StepError, failed};
use crate::history::{Event, StepResult};
use crate::steps::Step;

/// When a step of a random drill is skipped.
#[derive(Debug, Default)]
pub struct SkipRule {
    /// The indexes of the steps without which it makes no sense.
    pub needs: BTreeSet<usize>,
    /// Whether it ends the drill if it runs and does not succeed, because its effect is unknown then.
    pub must_succeed: bool,
}

impl SkipRule {
    /// Whether the step runs after these were skipped.
    pub fn runs_without(&self, skipped: &BTreeSet<usize>) -> bool {
        self.needs.is_disjoint(skipped)
    }
}

/// Runs the steps until one does not succeed. Later steps would then test something else.
///
/// A step with a rule can be skipped instead. Adds the indexes of the unsuccessful and the skipped steps to `skipped`, so
/// that the caller also has them after a cancellation.
pub(super) async fn run_steps(
    context: &DrillContext<'_>,
    steps: &[Step],
    rules: &[SkipRule],
    skipped: &mut BTreeSet<usize>,
) {
    for (index, step) in steps.iter().enumerate() {
        let rule = rules.get(index);
        if rule.is_some_and(|rule| !rule.runs_without(skipped)) {
            skipped.insert(index);
            continue;
        }
        if steps[index..].iter().any(Step::restores) {
            read_recoveries(context).await;
        }
        let can_be_skipped = rule.is_some_and(|rule| !rule.must_succeed);
        let conclude = |result| match result {
            StepResult::Failed { reason } | StepResult::NotRun { reason } if can_be_skipped => {
                StepResult::Withdrawn { reason }
            }
            StepResult::Done
            | StepResult::Failed { .. }
            | StepResult::NotRun { .. }
            | StepResult::Withdrawn { .. } => result,
        };
        match run_step(context, index + 1, steps.len(), step, conclude).await {
            StepResult::Done => {}
            StepResult::Withdrawn { .. } => {
                skipped.insert(index);
            }
            StepResult::Failed { .. } | StepResult::NotRun { .. } => {
                skipped.insert(index);
                heal_network(context).await;
                break;
            }
        }
    }
}

/// Runs a step. `conclude` can change its result before it is recorded.
pub(super) async fn run_step(
    context: &DrillContext<'_>,
    number: usize,
    steps: usize,
    step: &Step,
    conclude: impl FnOnce(StepResult) -> StepResult,
) -> StepResult {
    let listener = &context.recorder.listener;
    let text = step.to_string();
    listener.step_began(number, steps, &text);
    context.record(Event::StepStarted { number, text });
    let started = Instant::now();
    context.outside.lock().is_step_failing = step.must_fail();
    let mut outcome = step.run(context).await;
    context.outside.lock().is_step_failing = false;
    context.record_versions().await;
    if step.must_fail() {
        outcome = match outcome {
            Ok(()) => Err(failed("it succeeded, but the servers have to reject it")),
            Err(StepError::Failed(reason)) => {
                context.note(format!("it failed as expected: {reason}"));
                Ok(())
            }
            Err(StepError::NotRun(reason)) => Err(StepError::NotRun(reason)),
        };
    }
    let result = conclude(match outcome {
        Ok(()) => StepResult::Done,
        Err(StepError::Failed(reason)) => StepResult::Failed { reason },
        Err(StepError::NotRun(reason)) => StepResult::NotRun { reason },
    });
    context.record(Event::StepFinished {
        number,
        result: result.clone(),
    });
    listener.step_ended(number, &result, started.elapsed());
    result
}

/// Heals the network after a failed step, so that all replicas can be read.
pub(super) async fn heal_network(context: &DrillContext<'_>) {
    let cluster = context.cluster();
    if cluster.reachable().len() < cluster.running().len() {
        context.note(String::from("healing the network to end the drill"));
    }
    cluster.heal().await;
}
