//! The first sentence of a report: whether the drills have passed, and what went wrong.

use super::findings::in_order;
use crate::checker::Run;
use crate::model::{FindingKind, TestResult};
use lifeboat_model::internal::{count, list_names};

const LOSSES: [FindingKind; 3] = [
    FindingKind::LostPrefix,
    FindingKind::LostMiddle,
    FindingKind::LostSuffix,
];

pub(super) fn answer(runs: &[Run]) -> String {
    match runs {
        [] => String::from("No drill has run."),
        [run] => answer_of_run(run),
        _ => answer_of_runs(runs),
    }
}

fn answer_of_run(run: &Run) -> String {
    let drill = format!("The drill {}", run.scenario);
    let server = format!("on nats-server {}", run.versions());
    match (run.result(), run.is_as_expected()) {
        (TestResult::Pass, true) => format!("{drill} passed {server}."),
        (TestResult::Pass, false) => {
            format!("{drill} passed {server}, but its scenario expects another result.")
        }
        (TestResult::Fail, true) => format!(
            "{drill} failed {server}, as its scenario expects: {}.",
            trouble(run)
        ),
        (TestResult::Fail, false) => format!("{drill} failed {server}: {}.", trouble(run)),
        (TestResult::Inconclusive, _) => {
            format!("{drill} is inconclusive {server}: {}.", trouble(run))
        }
    }
}

fn answer_of_runs(runs: &[Run]) -> String {
    let total = runs.len();
    let unexpected: Vec<_> = runs.iter().filter(|run| !run.is_as_expected()).collect();
    let passed = runs
        .iter()
        .filter(|run| run.result() == TestResult::Pass)
        .count();
    if !unexpected.is_empty() {
        let mut names: Vec<_> = unexpected.iter().map(|run| run.scenario.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        format!(
            "{} of {total} drills did not end as expected: {}.",
            unexpected.len(),
            list_names(&names)
        )
    } else if passed == total {
        format!("All {total} drills passed.")
    } else {
        format!("All {total} drills ended as expected, and {passed} of them passed.")
    }
}

fn trouble(run: &Run) -> String {
    if let Some(cause) = &run.cause {
        return format!("step {} {}", cause.step, cause.summary);
    }
    let findings = in_order(run);
    let Some(worst) = findings.first() else {
        return String::from("nothing was checked");
    };
    let metrics = &run.report.metrics;
    if LOSSES.contains(&worst.kind) && metrics.unread_streams == 0 && metrics.lost > 0 {
        format!("it lost {}", count(metrics.lost, "acknowledged message"))
    } else if worst.kind == FindingKind::NotChecked {
        // The kind alone would not say what to change.
        worst.text.clone()
    } else {
        describe(worst.kind).to_owned()
    }
}

fn describe(kind: FindingKind) -> &'static str {
    match kind {
        FindingKind::LostPrefix | FindingKind::LostMiddle | FindingKind::LostSuffix => {
            "it lost acknowledged messages"
        }
        FindingKind::AppLost => "messages of an application were lost",
        FindingKind::ReplicaIncomplete => "a replica lacks messages",
        FindingKind::ReplicaDivergence => "replicas have different messages",
        FindingKind::ReplicaCount => "replicas are missing",
        FindingKind::MirrorBehind => "a mirror or source lacks messages",
        FindingKind::Damaged => "the files of a replica are damaged",
        FindingKind::Duplicated => "messages were stored twice",
        FindingKind::Reordered => "messages are out of order",
        FindingKind::Altered => "messages were altered",
        FindingKind::Unexpected => "data exists that should not",
        FindingKind::WrongRead => "a client read an old value",
        FindingKind::Redelivered => "messages were delivered again",
        FindingKind::Undelivered | FindingKind::MissedDelivery => "messages were never processed",
        FindingKind::Position => "a consumer has a wrong position",
        FindingKind::TooSlow => "the recovery took too long",
        FindingKind::ServerPanicked => "a server panicked",
        FindingKind::ServerHung => "a server hung",
        FindingKind::StepFailed => "a step failed",
        FindingKind::NotRun => "a step could not run",
        FindingKind::NotChecked | FindingKind::OutOfScope => "a check could not decide",
        FindingKind::ConsumerMissing => "a consumer is gone",
        FindingKind::Misconfigured => "a stream or consumer has the wrong settings",
        FindingKind::Unusable => "a stream or server does not work",
        FindingKind::SequenceReused => "a stream used a sequence twice",
        FindingKind::Undeclared => "the account has undeclared streams",
        FindingKind::Destroyed => "the recovery destroyed messages",
        FindingKind::AppStalled => "an application stopped working",
        FindingKind::AppExited => "an application exited",
        FindingKind::LostUpdate => "an update was lost",
        FindingKind::TornBatch => "only a part of a batch was stored",
    }
}
