//! `restore stream`: restores a backup to a server.

use bytesize::ByteSize;
use futures_util::FutureExt as _;
use serde_json::{Value, json};

use super::interrupt::supervise;
use super::offline::read_stream_config;
use super::output::{print_result, report_missing, start_output};
use super::repo_source::Source;
use super::{Failure, Outcome, connect, interruption};
use crate::cli::{OverrideArgs, RestoreArgs, RestoreStream};
use crate::compat::backup_output::{RESTORE_STREAM, STREAM_PLAN};
use crate::exit::Exit;
use crate::ui::{self, TransferProgress};
use lifeboat_archive::model::count;
use lifeboat_engine::backup::{
    Action, BackupError, ExistingStream, IfExists, Overrides, RestoreOptions, RestorePlan,
    RestoreSummary, parse_setting, plan_restore, restore_stream,
};
use lifeboat_engine::jetstream::{Connection, RestoreTuning};

pub(super) async fn run(options: RestoreStream) -> Outcome {
    let can_draw = start_output(&options.output);
    let config = read_stream_config(options.config.as_deref())?;
    // Signals count from here on, before the restore changes anything.
    let stop = interruption().shared();
    let connection = connect::open(&options.connect).await?;
    let mut restore_options = restore_options(&connection, &options.restore)?;
    restore_options.overrides.config = config;
    restore_options.overrides.rename = options.rename;
    let source = tokio::select! {
        source = Source::of_stream(&options.directory, &options.source) => source?,
        () = stop.clone() => return Err(BackupError::Interrupted.into()),
    };
    restore_options.keep_old = source.keep_old(&options.restore);
    source.announce(options.restore.dry_run && !options.output.json)?;
    let directory = &source.path;
    if options.restore.dry_run {
        let (_, plan) = tokio::select! {
            planned = plan_restore(&connection, directory, &restore_options) => planned?,
            () = stop => return Err(BackupError::Interrupted.into()),
        };
        print_result(
            options.output.json,
            || source.add_to(STREAM_PLAN.add_to(plan_json(&plan))),
            || plan_text(&plan),
        )?;
        return Ok(plan_exit(&plan));
    }
    let progress = TransferProgress::new(can_draw);
    let restore = restore_stream(&connection, directory, &restore_options, &progress, stop);
    let summary = supervise(&connection, restore).await;
    progress.clear();
    let summary = summary?;
    print_result(
        options.output.json,
        || source.add_to(RESTORE_STREAM.add_to(summary_json(&summary))),
        || summary_text(&summary),
    )?;
    if !summary.sealed {
        ui::status("warning: the backup has no manifest, so it may be incomplete");
    }
    for note in &summary.notes {
        ui::status(&format!("note: {}: {note}", summary.stream));
    }
    Ok(report_missing(&summary.missing))
}

pub(super) fn restore_options(
    connection: &Connection,
    args: &RestoreArgs,
) -> Result<RestoreOptions, Failure> {
    Ok(RestoreOptions {
        overrides: Overrides {
            cluster: args.cluster.clone(),
            tags: args.tag.clone(),
            ..overrides(&args.overrides)?
        },
        if_exists: match &*args.if_exists {
            "skip" => IfExists::Skip,
            "replace" => IfExists::Replace,
            _ => IfExists::Fail,
        },
        every_replica: !args.overrides.compare_leader,
        keep_old: args.keep_old.clone(),
        tuning: args.chunk_size.map(|chunk_bytes| RestoreTuning {
            chunk_bytes,
            ..RestoreTuning::for_connection(connection)
        }),
    })
}

/// Converts the changes of the stream configuration to options of the engine.
pub(super) fn overrides(args: &OverrideArgs) -> Result<Overrides, Failure> {
    let settings = args.set.iter().map(|text| {
        parse_setting(text)
            .map_err(|reason| Failure::new(Exit::Usage, format!("--set {text}: {reason}")))
    });
    Ok(Overrides {
        replicas: args.replicas.map(usize::from),
        set: settings.collect::<Result<_, _>>()?,
        ..Overrides::default()
    })
}

pub(super) fn summary_json(summary: &RestoreSummary) -> Value {
    json!({
        "stream": summary.stream,
        "skipped": summary.skipped,
        "messages": summary.messages,
        "last_sequence": summary.last_sequence,
        "consumers": summary.consumers,
        "replicas": summary.replicas,
        "sealed": summary.sealed,
        "missing": summary.missing,
        "notes": summary.notes,
        "replaced_backup": summary.replaced_backup,
        "elapsed_seconds": summary.elapsed.as_secs_f64(),
    })
}

fn summary_text(summary: &RestoreSummary) -> String {
    if summary.skipped {
        return format!("{}: skipped, because the stream exists", summary.stream);
    }
    let replicas = match summary.replicas.len() {
        0 | 1 => String::new(),
        replicas => format!(" on {replicas} replicas"),
    };
    let mut text = format!(
        "{}: {} up to sequence {} and {} restored and compared{replicas} in {:.1?}",
        summary.stream,
        count(summary.messages, "message"),
        summary.last_sequence,
        count(summary.consumers as u64, "consumer"),
        summary.elapsed
    );
    if let Some(directory) = &summary.replaced_backup {
        text.push_str("; the replaced stream is saved in ");
        text.push_str(&directory.display().to_string());
    }
    text
}

pub(super) fn plan_text(plan: &RestorePlan) -> String {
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
    let mut lines = vec![format!(
        "{}: {action} {}, {}, {}, {}, as a {}",
        plan.stream,
        count(plan.messages, "message"),
        ByteSize::b(plan.bytes),
        count(plan.consumers.len() as u64, "consumer"),
        count(plan.replicas(), "replica"),
        plan.format
    )];
    if let Some(existing) = &plan.existing {
        lines.push(format!("  {}", existing_text(existing, plan)));
    }
    if let (Some(reason), false) = (plan.rewrite_reason, plan.action == Action::Skip) {
        lines.push(format!("  the archive is rewritten: {reason}"));
    }
    for (label, texts) in [
        ("obstacle", &plan.obstacles),
        ("incomplete", &plan.missing),
        ("note", &plan.notes),
    ] {
        lines.extend(texts.iter().map(|text| format!("  {label}: {text}")));
    }
    lines.extend(plan.warning.iter().map(|text| format!("  warning: {text}")));
    lines.join("\n")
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

pub(super) fn plan_json(plan: &RestorePlan) -> Value {
    let consumers = plan.consumers.iter();
    json!({
        "stream": plan.stream,
        "action": plan.action,
        "config": plan.named_config(),
        "format": plan.format,
        "rewrite_reason": plan.rewrite_reason,
        "messages": plan.messages,
        "bytes": plan.bytes,
        "consumers": consumers.map(|consumer| &consumer.name).collect::<Vec<_>>(),
        "warning": plan.warning,
        "existing": plan.existing,
        "obstacles": plan.obstacles,
        "missing": plan.missing,
        "notes": plan.notes,
    })
}

/// Returns the exit code that the restore would have.
fn plan_exit(plan: &RestorePlan) -> Exit {
    if plan.check().is_err() {
        Exit::Refused
    } else if plan.missing.is_empty() {
        Exit::Done
    } else {
        Exit::Incomplete
    }
}
