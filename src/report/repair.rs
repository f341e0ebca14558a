//! Formats the results of `republish` and `restore consumer`.

use lifeboat_archive::model::count;
use lifeboat_engine::backup::{ConsumerAction, ConsumerPlan, RepublishSummary};

pub(crate) fn republish_text(summary: &RepublishSummary, is_dry_run: bool) -> String {
    format!(
        "{}: {} {}published; the stream had {} of the selected ones",
        summary.stream,
        count(summary.published, "message"),
        if is_dry_run { "would be " } else { "" },
        summary.present
    )
}

pub(crate) fn republish_notes(summary: &RepublishSummary) -> Vec<String> {
    let reasons = [
        (summary.outdated, "a key has a newer value"),
        (summary.expired, "max_age has passed"),
    ];
    let omitted = reasons.into_iter().filter(|(messages, _)| *messages > 0);
    let mut notes = Vec::from_iter(omitted.map(|(messages, reason)| {
        format!(
            "{} left out, because {reason}; --force publishes such messages",
            count(messages, "message")
        )
    }));
    if summary.published > 0 {
        notes.push(String::from(
            "consumers and subscribers receive the published messages as new ones; audits report the loss of their earlier sequences until you run `lifeboat accept`",
        ));
    }
    notes
}

pub(crate) fn republish_lacks(summary: &RepublishSummary) -> Vec<String> {
    let duplicates = (summary.duplicates > 0).then(|| {
        format!(
            "the server has not stored {}, because it still knows each Nats-Msg-Id; repeat the command when the duplicate window has passed",
            count(summary.duplicates, "message")
        )
    });
    summary.missing.iter().cloned().chain(duplicates).collect()
}

pub(crate) fn consumer_text(plan: &ConsumerPlan, is_dry_run: bool) -> String {
    let name = format!("{}/{}", plan.stream, plan.consumer);
    let change = match plan.action {
        ConsumerAction::Skip => return format!("{name}: skipped, because the consumer exists"),
        ConsumerAction::Move => "moved",
        ConsumerAction::Replace => "deleted and created again",
        ConsumerAction::Create | _ => "created",
    };
    let start = match plan.next_sequence {
        Some(next) => format!("it continues at sequence {next}"),
        None => String::from("it receives all jobs of the queue"),
    };
    format!(
        "{name}: {}{change}; {start}",
        if is_dry_run { "would be " } else { "" }
    )
}
