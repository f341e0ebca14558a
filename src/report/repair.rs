//! Formats the results of `republish`, and of the restores of keys, objects and consumers.

use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::{Findings, Kind, topics};
use lifeboat_repair::internal::{
    BucketKind, ConsumerAction, ConsumerPlan, RepublishOptions, RepublishSummary, ValueCounts,
};
use serde_json::{Value, json};

pub(crate) fn republish_text(summary: &RepublishSummary, options: &RepublishOptions) -> String {
    let tense = if options.is_dry_run { "would be " } else { "" };
    let Some(values) = summary.values else {
        return format!(
            "{}: {} {tense}published; the stream had {} of the selected ones",
            summary.stream,
            count(summary.published, "message"),
            summary.present
        );
    };

    let mut parts = vec![format!(
        "{} {tense}brought back",
        count(values.restored, noun_of(options))
    )];
    let others = [
        (values.overwritten, format!("{tense}overwritten")),
        (values.unchanged, String::from("unchanged")),
        (values.deleted_before, String::from("deleted before")),
        (
            values.written_since,
            String::from("written since and left alone"),
        ),
        (
            values.deleted_since,
            String::from("deleted since and left alone"),
        ),
    ];
    let others = others.into_iter().filter(|(number, _)| *number > 0);
    parts.extend(others.map(|(number, fate)| format!("{number} {fate}")));
    let saved = summary.replaced_backup.as_ref();
    let saved =
        saved.map(|directory| format!("; the bucket was saved to {} before", directory.display()));
    format!(
        "{}: {}{}",
        summary.stream,
        parts.join(", "),
        saved.unwrap_or_default()
    )
}

fn noun_of(options: &RepublishOptions) -> &'static str {
    let kind = options.undo.as_ref().map(|undo| undo.kind);
    kind.unwrap_or(BucketKind::Objects).noun()
}

pub(crate) fn republish_json(summary: &RepublishSummary) -> Value {
    let mut result = json!(summary);
    result["missing"] = summary.findings.texts(Kind::Incomplete).into();
    result["notes"] = summary.findings.texts(Kind::Information).into();
    result
}

/// Returns the findings of a summary, with those that its counts show.
pub(crate) fn republish_findings(
    summary: &RepublishSummary,
    options: &RepublishOptions,
) -> Findings {
    let mut findings = summary.findings.clone();
    findings.add_all(topics::REPAIR_NOTE, republish_notes(summary, options));
    let unknown = summary
        .values
        .and_then(|values| describe_unknown_values(values, options));
    findings.add_all(topics::UNKNOWN_VALUE, unknown);
    findings.extend(find_left_out(summary));
    findings.of_stream(&summary.stream)
}

fn republish_notes(summary: &RepublishSummary, options: &RepublishOptions) -> Vec<String> {
    if let Some(values) = summary.values {
        return value_notes(values, summary.expired, options);
    }

    let reasons = [
        (
            summary.outdated,
            "a key has a newer value or was deleted; `lifeboat restore keys` undoes that in a bucket, and --force publishes such messages",
        ),
        (
            summary.expired,
            "max_age or Nats-TTL has passed; --force publishes such messages",
        ),
    ];
    let reasons = reasons.into_iter();
    let mut notes: Vec<String> = reasons
        .filter_map(|(messages, reason)| describe_left_out(messages, reason))
        .collect();
    if summary.published > 0 {
        notes.push(String::from(
            "consumers and subscribers receive the published messages as new ones; audits report the loss of their earlier sequences until you run `lifeboat accept`",
        ));
    }
    notes
}

fn value_notes(values: ValueCounts, expired: u64, options: &RepublishOptions) -> Vec<String> {
    let noun = noun_of(options);
    let is_undo = options.undo.is_some();
    let overwrites = options.undo.as_ref().is_some_and(|undo| undo.overwrites);
    let mut notes = Vec::new();
    if !is_undo && values.written_since + values.deleted_since > 0 {
        notes.push(String::from(
            "`lifeboat restore objects` undoes what clients have done to objects",
        ));
    } else if values.written_since > 0 && !overwrites {
        notes.push(format!("--overwrite also sets back the {noun}s that were written since, if they had a value before"));
    }
    if expired > 0 {
        notes.push(format!(
            "{} left out, because the saved value has expired",
            count(expired, noun)
        ));
    }
    notes
}

fn find_left_out(summary: &RepublishSummary) -> Findings {
    let reasons = [
        (
            topics::NOT_REPUBLISHED,
            summary.duplicates,
            "the server still knows each Nats-Msg-Id; repeat the command when the duplicate window has passed",
        ),
        (
            topics::LEFT_OUT_BY_LIMITS,
            summary.no_room,
            "they would replace a current message of their subject, or its limit has no room; repeat the command when that has changed",
        ),
        (
            topics::UNCLAIMED_JOBS,
            summary.without_consumer,
            "the interest stream has no consumer for them, and would drop them; run `lifeboat restore consumer` first",
        ),
        (
            topics::NOT_REPUBLISHED,
            summary.rejected,
            "the stream would reject their size or a header; `restore stream --if-exists replace --keep-newer` needs no publish",
        ),
        (
            topics::NOT_REPUBLISHED,
            summary.overtaken,
            "a client has just published to their subject; repeat the command to look again",
        ),
    ];
    let mut findings = Findings::default();
    for (topic, messages, reason) in reasons {
        findings.add_all(topic, describe_left_out(messages, reason));
    }
    findings
}

/// A backup from after the loss has only the deletions, which must not look like a success.
fn describe_unknown_values(values: ValueCounts, options: &RepublishOptions) -> Option<String> {
    let noun = options.undo.as_ref()?.kind.noun();
    let has_values = values.restored + values.overwritten + values.unchanged > 0;
    let unknown = values.without_value + if has_values { 0 } else { values.deleted_before };
    (unknown > 0).then(|| {
        format!(
            "no value is known for {}; if the deletion was not intended, choose a backup and a --since from just before it",
            count(unknown, &format!("deleted {noun}"))
        )
    })
}

fn describe_left_out(messages: u64, reason: &str) -> Option<String> {
    (messages > 0).then(|| format!("{} left out, because {reason}", count(messages, "message")))
}

pub(crate) fn consumer_json(plan: &ConsumerPlan) -> Value {
    json!({
        "stream": plan.stream,
        "consumer": plan.consumer,
        "action": plan.action,
        "next_sequence": plan.next_sequence,
        "obstacles": plan.findings.texts(Kind::Obstacle),
        "missing": plan.findings.texts(Kind::Incomplete),
        "notes": plan.findings.texts(Kind::Information),
    })
}

pub(crate) fn consumer_text(plan: &ConsumerPlan, is_dry_run: bool) -> String {
    let name = format!("{}/{}", plan.stream, plan.consumer);
    let change = match plan.action {
        ConsumerAction::Skip => return format!("{name}: skipped, because the consumer exists"),
        ConsumerAction::Move => "moved",
        ConsumerAction::Replace => "deleted and created again",
        ConsumerAction::Reload => "restored together with its stream",
        ConsumerAction::Create => "created",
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
