//! Formats the plans and the results of restores.

use std::collections::BTreeMap;

use bytesize::ByteSize;
use serde_json::{Map, Value, json};

use super::saved::add_counts;
use crate::report::layout::{Detail, elapsed_text};
use lifeboat_engine::internal::backup::{
    AccountPlan, AccountRestoreSummary, Action, BackupError, ExistingStream, RestorePlan,
    RestoreSummary,
};
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::{Findings, Kind};

pub(crate) fn restore_json(summary: &RestoreSummary) -> Value {
    json!({
        "stream": summary.stream,
        "skipped": summary.skipped,
        "messages": summary.lasting_messages(),
        "expired": summary.missing_messages.expired,
        "last_sequence": summary.last_sequence,
        "consumers": summary.consumers,
        "replicas": summary.replicas,
        "sealed": summary.sealed,
        "missing": summary.findings.texts(Kind::Incomplete),
    "notes": summary.findings.texts(Kind::Information),
        "replaced_backup": summary.replaced_backup,
        "elapsed_seconds": summary.elapsed.as_secs_f64(),
    })
}

pub(crate) fn restore_text(summary: &RestoreSummary) -> String {
    if summary.skipped {
        return format!("{}: skipped, because the stream exists", summary.stream);
    }
    let replicas = match summary.replicas.len() {
        0 | 1 => String::new(),
        replicas => format!(" on {replicas} replicas"),
    };
    let compared = if summary.is_compared() {
        " and compared"
    } else {
        ""
    };
    let mut text = format!(
        "{}: {} up to sequence {} and {} restored{compared}{replicas} in {}",
        summary.stream,
        count(summary.lasting_messages(), "message"),
        summary.last_sequence,
        count(summary.consumers as u64, "consumer"),
        elapsed_text(summary.elapsed)
    );
    if let Some(directory) = &summary.replaced_backup {
        text.push_str("; the replaced stream is saved in ");
        text.push_str(&directory.display().to_string());
    }
    text
}

pub(crate) fn plan_text(plan: &RestorePlan, detail: Detail) -> String {
    let action = match plan.action {
        Action::Create => "will be restored:",
        Action::NameInUse => {
            "exists already (use --if-exists skip to keep it, or --if-exists replace to replace it); the backup has"
        }
        Action::Skip => "exists and is kept; the backup has",
        Action::Replace => "exists and will be saved, deleted and replaced; the backup has",
        Action::DeleteLeftover => "exists, empty, and will be deleted and restored; the backup has",
        Action::VerifyExisting => "was restored before and will be compared; the backup has",
    };
    let expired = match plan.expired {
        0 => String::new(),
        expired => format!(" ({expired} more have expired)"),
    };
    let mut lines = vec![format!(
        "{}: {action} {}{expired}, {}, {}, {}",
        plan.stream,
        count(plan.lasting_messages(), "message"),
        ByteSize::b(plan.bytes),
        count(plan.consumers.len() as u64, "consumer"),
        count(plan.replicas(), "replica"),
    )];
    if let Some(existing) = &plan.existing {
        lines.push(format!("  {}", existing_text(existing, plan)));
    }
    if detail == Detail::Full && plan.action != Action::Skip {
        lines.push(format!("  it is sent as a {}", plan.format));
        let reason = plan.rewrite_reason.iter();
        lines.extend(reason.map(|reason| format!("  the archive is rewritten: {reason}")));
    }
    lines.extend(
        plan.refusals()
            .iter()
            .map(|text| format!("  obstacle: {text}")),
    );
    let allowed = plan.allowed_harms().into_iter();
    lines.extend(allowed.map(|text| format!("  allowed: {text}")));
    lines.extend(
        finding_lines(&plan.findings)
            .iter()
            .map(|line| format!("  {line}")),
    );
    lines.extend(plan.warning.iter().map(|text| format!("  warning: {text}")));
    lines.join("\n")
}

/// Words the findings that let a restore start, the most serious first.
fn finding_lines(findings: &Findings) -> Vec<String> {
    let labels = [
        (Kind::Incomplete, "incomplete"),
        (Kind::Loss, "lost"),
        (Kind::Unchecked, "not checked"),
        (Kind::Information, "note"),
    ];
    let mut lines = Vec::new();
    for (kind, label) in labels {
        lines.extend(
            findings
                .texts(kind)
                .iter()
                .map(|text| format!("{label}: {text}")),
        );
    }
    lines
}

/// Describes the stream on the server and how it differs from the backup.
fn existing_text(existing: &ExistingStream, plan: &RestorePlan) -> String {
    let mut text = format!(
        "the stream on the server has {} up to sequence {}; the backup has {} up to {}",
        count(existing.messages, "message"),
        existing.last_sequence,
        plan.messages,
        plan.last_sequence
    );
    if !existing.changed_fields.is_empty() {
        text.push_str("; other settings: ");
        text.push_str(&existing.changed_fields.join(", "));
    }
    text
}

pub(crate) fn plan_json(plan: &RestorePlan) -> Value {
    let consumers = plan.consumers.iter();
    json!({
        "stream": plan.stream,
        "action": plan.action,
        "config": plan.named_config(),
        "format": plan.format,
        "rewrite_reason": plan.rewrite_reason,
        "messages": plan.lasting_messages(),
        "expired": plan.expired,
        "bytes": plan.bytes,
        "consumers": consumers.map(|consumer| &consumer.name).collect::<Vec<_>>(),
        "warning": plan.warning,
        "existing": plan.existing,
        "obstacles": plan.refusals(),
    "missing": plan.findings.texts(Kind::Incomplete),
    "notes": plan.findings.texts(Kind::Information),
    })
}

pub(crate) fn account_plan_text(plan: &AccountPlan, detail: Detail) -> String {
    let mut lines = vec![account_plan_answer(plan)];
    lines.extend(plan.streams().map(|stream| plan_text(stream, detail)));
    let not_restorable = plan.not_restorable.iter();
    lines.extend(not_restorable.map(|(name, error)| format!("{name}: can't be restored: {error}")));
    lines.extend(finding_lines(&plan.findings));
    lines.join("\n")
}

fn account_plan_answer(plan: &AccountPlan) -> String {
    let is_restored = |stream: &&RestorePlan| {
        stream.refusals().is_empty() && !matches!(stream.action, Action::Skip | Action::NameInUse)
    };
    let restored: Vec<_> = plan.streams().filter(is_restored).collect();
    let sum = |figure: fn(&RestorePlan) -> u64| {
        let figures = restored.iter().map(|stream| figure(stream));
        figures.fold(0, u64::saturating_add)
    };
    let all = plan.streams().count() + plan.not_restorable.len();
    format!(
        "{} of {} can be restored: {}, {} on all replicas, {}.",
        restored.len(),
        count(all as u64, "stream"),
        count(sum(RestorePlan::lasting_messages), "message"),
        ByteSize::b(sum(|stream| stream.bytes.saturating_mul(stream.replicas()))),
        count(sum(|stream| stream.consumers.len() as u64), "consumer"),
    )
}

pub(crate) fn errors_json(errors: &BTreeMap<String, BackupError>) -> Map<String, Value> {
    let errors = errors.iter();
    let errors = errors.map(|(name, error)| (name.clone(), Value::from(error.to_string())));
    errors.collect()
}

pub(crate) fn account_restore_json(summary: &AccountRestoreSummary) -> Value {
    let restored = summary.restored.iter();
    let restored: Map<_, _> = restored
        .map(|(name, stream)| (name.clone(), restore_json(stream)))
        .collect();
    json!({
        "elapsed_seconds": summary.elapsed.as_secs_f64(),
        "restored": restored,
        "not_restorable": errors_json(&summary.not_restorable),
        "failed": errors_json(&summary.failed),
        "missing": summary.findings.texts(Kind::Incomplete),
    })
}

pub(crate) fn account_restore_text(summary: &AccountRestoreSummary) -> String {
    let streams = summary.restored.values();
    let (skipped, restored): (Vec<_>, Vec<_>) = streams.partition(|stream| stream.skipped);
    let messages = restored
        .iter()
        .map(|stream| stream.lasting_messages())
        .sum();
    let compared = restored
        .iter()
        .filter(|stream| stream.is_compared())
        .count();
    let mut text = format!(
        "{} restored and compared, {} in {}",
        count(compared as u64, "stream"),
        count(messages, "message"),
        elapsed_text(summary.elapsed)
    );
    let errors = summary.failed.values();
    let uncompared = errors
        .filter(|error| error.is_comparison_incomplete())
        .count();
    let failed = summary.failed.len() + summary.not_restorable.len() - uncompared;
    let counts = [
        (
            uncompared + restored.len() - compared,
            "restored and not completely compared",
        ),
        (skipped.len(), "skipped because they exist"),
        (failed, "not restored"),
    ];
    add_counts(&mut text, &counts);
    text
}

pub(crate) fn account_plan_json(plan: &AccountPlan) -> Value {
    json!({
        "streams": plan.streams().map(plan_json).collect::<Vec<_>>(),
        "not_restorable": errors_json(&plan.not_restorable),
        "exceeded_limits": plan.exceeded_limits,
        "missing": plan.findings.texts(Kind::Incomplete),
    "notes": plan.findings.texts(Kind::Information),
    })
}
