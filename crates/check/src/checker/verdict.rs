//! Runs all checks on a history, and decides its result.
//!
//! A step that could not run makes the result inconclusive, unless a checker found lost or altered messages.
//!
//! Too few messages also make the result inconclusive. `min_acknowledged` applies to each stream to which the workload
//! publishes, and otherwise to all streams together. A mirror or source needs as many messages to compare, unless its
//! upstream is a queue or a bucket, which stores fewer.

use super::apps::AppMetrics;
use super::coverage::Coverage;
use super::delivery::DeliveryMetrics;
use super::draft::Draft;
use super::finding::{CheckReport, Finding, FindingKind, Part};
use super::index::HistoryIndex;
use super::metrics::RecoveryMetrics;
use super::rules::Rules;
use super::runbook::{self, RunbookFailure};
use super::state::{Model, StreamCheck};
use super::{apps, causes, checks, coverage, delivery, metrics};
use crate::compat::remarks::step_failure;
use crate::history::{Event, LossScope, StepResult, TimedEvent};
use crate::model::{Safety, TestResult};
use lifeboat_model::internal::count;

/// The fields of a [`Run`](super::Run) that follow from its history.
#[derive(Debug)]
pub struct CheckOutput {
    pub report: CheckReport,
    pub recovery: RecoveryMetrics,
    pub apps: Vec<AppMetrics>,
    pub delivery: Option<DeliveryMetrics>,
    pub coverage: Vec<Coverage>,
    pub cause: Option<RunbookFailure>,
    pub servers: Vec<String>,
}

/// Checks the history of a drill.
pub fn check(rules: &Rules, events: &[TimedEvent]) -> CheckReport {
    judge(&Model::new(rules, &HistoryIndex::new(events))).report
}

/// Checks and measures a drill.
pub fn judge(model: &Model<'_>) -> CheckOutput {
    let mut report = Draft::default();
    check_steps(model.index.events, &mut report);
    check_scope(model, &mut report);
    runbook::check_scope(model.index, &mut report);
    // Its findings name the mistakes of clients, so they precede others of their kind.
    let delivery = delivery::check(model, &mut report);
    checks::check(model, &mut report);
    let apps = apps::check(model, &mut report);
    let recovery = metrics::check(model, &mut report);
    if model.index.has_ended_early() {
        ignore_liveness(model.rules.lost, &mut report.findings);
    }
    ignore_lag(&model.index.not_awaited, &mut report.findings);
    let coverage = coverage::check(model, &mut report);
    if model.index.has_never_begun() {
        report
            .findings
            .retain(|finding| finding.kind != FindingKind::NotChecked);
    }
    report.sort();
    let cause = runbook::find_failure(model, &report);
    causes::put_first(model, &mut report);
    CheckOutput {
        report: report.finish(),
        recovery,
        apps,
        delivery,
        coverage,
        cause,
        servers: model.index.server_versions.clone(),
    }
}

/// Mentions what the drill does not judge. If that is all streams, it shows nothing.
fn check_scope(model: &Model<'_>, report: &mut Draft) {
    let (rules, index) = (model.rules, model.index);
    for text in &index.out_of_scope {
        report.drill().mention(FindingKind::OutOfScope, text);
    }
    if index.service.may_be_idle {
        return;
    }
    let is_unjudged = |name: &String| {
        model
            .stream(name)
            .is_some_and(|one| one.stream.settings.is_unjudged || one.is_unused_bucket())
    };
    let published: u64 = model.streams().map(|one| one.stream.published()).sum();
    let has_messages = published > 0 || !index.initial_ids.is_empty();
    let has_objects = |one: StreamCheck<'_>| one.stream.has_object_steps;
    if index.apps.events.is_empty() && rules.streams.is_empty() {
        report
            .drill()
            .not_checked("the scenario has no stream, so no loss can be detected");
    } else if !has_messages
        && index.service.expected.is_some()
        && index
            .service
            .attempts
            .iter()
            .any(|attempt| !attempt.asks_for_ack)
    {
        report.drill().not_checked("the clients published without asking for an acknowledgement; use the publish of JetStream");
    } else if !has_messages && rules.streams.keys().all(is_unjudged) {
        report
            .drill()
            .not_checked("the messages of no stream can be checked, so no loss can be detected");
    } else if published < rules.min_acknowledged
        && index.initial_ids.is_empty()
        && !model
            .streams()
            .any(|one| one.needs_messages() || has_objects(one))
        && !index.apps.events.is_empty()
    {
        report.drill().not_checked(&format!(
            "the streams acknowledged only {} in all; the drill needs at least {}",
            count(published, "message"),
            rules.min_acknowledged
        ));
    }
}

/// Makes findings that do not concern safety inconclusive. If a step did not run, the cluster may not have reached
/// the state that the scenario expects, but safety violations are still failures.
fn ignore_liveness(lost: LossScope, findings: &mut [Finding]) {
    for finding in findings {
        let is_safety = match finding.kind.safety() {
            Safety::Always => true,
            Safety::UnlessLossExpected => lost == LossScope::Nothing,
            Safety::No => false,
        };
        if !is_safety && finding.result == TestResult::Fail {
            finding.result = TestResult::Inconclusive;
        }
    }
}

/// Makes the lag of mirrors and consumers inconclusive if the drill has not waited for them.
fn ignore_lag(not_awaited: &[Part], findings: &mut [Finding]) {
    const LAGS: [FindingKind; 3] = [
        FindingKind::MirrorBehind,
        FindingKind::Undelivered,
        FindingKind::Position,
    ];
    for finding in findings {
        if LAGS.contains(&finding.kind)
            && finding.parts.iter().any(|part| not_awaited.contains(part))
        {
            finding.result = TestResult::Inconclusive;
            finding
                .text
                .push_str("; the drill did not wait, because a step had failed");
        }
    }
}

/// Adds findings for steps that failed or did not run, and for servers that panicked or hung.
fn check_steps(events: &[TimedEvent], report: &mut Draft) {
    let mut running = None;
    for timed in events {
        if let Event::StepStarted { text, .. } = &timed.event {
            running = Some(text.as_str());
        } else if let Event::StepFinished { result, .. } = &timed.event {
            let step = running.take().unwrap_or("a step");
            match result {
                StepResult::Done | StepResult::Withdrawn { .. } => {}
                StepResult::Failed { reason } => {
                    report
                        .drill()
                        .fail(FindingKind::StepFailed, &step_failure(step, reason));
                }
                StepResult::NotRun { reason } => {
                    report.drill().not_run(&format!("{step}: {reason}"))
                }
            }
        } else if let Event::ServerPanicked { node, text } = &timed.event {
            let text = format!("the server on {node} exited with a panic: {text}");
            report.drill().fail(FindingKind::ServerPanicked, &text);
        } else if let Event::ServerHung { node, seconds } = &timed.event {
            let text =
                format!("the server on {node} hung: a request waited {seconds} s for a lock");
            report.drill().fail(FindingKind::ServerHung, &text);
        } else if let Event::DrillAborted { reason } = &timed.event {
            report.drill().not_run(reason);
        }
    }
    if let Some(step) = running {
        report
            .drill()
            .not_run(&format!("{step}: the step did not finish"));
    }
}
