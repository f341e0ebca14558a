//! `backup account`: backs up every stream of an account to its own directory.

use bytesize::ByteSize;
use serde_json::{Map, Value, json};

use super::interrupt::supervise;
use super::output::{
    add_counts, print_result, report_missing, report_notes, start_output, with_notes,
};
use super::{Outcome, backup, connect, interruption, repo_backup};
use crate::cli::BackupAccount;
use crate::compat::backup_output::BACKUP_ACCOUNT;
use crate::ui::{self, AccountBars};
use lifeboat_archive::model::count;
use lifeboat_archive::offline::{StreamRecord, read_notes, resumable_path};
use lifeboat_engine::backup::{AccountOptions, AccountSummary, BackupError, back_up_account};

pub(super) async fn run(options: BackupAccount) -> Outcome {
    let account = AccountOptions {
        names: (&options.names).into(),
        jobs: usize::from(options.jobs),
        resume: options.resume,
        stream: backup::backup_options(&options.backup),
    };
    let Some(directory) = &options.directory else {
        return Box::pin(repo_backup::run(
            &options.to,
            account,
            (&options.connect, &options.output),
        ))
        .await;
    };
    let can_draw = start_output(&options.output);
    let connection = connect::open(&options.connect).await?;
    let bars = AccountBars::new(can_draw);
    let backup = back_up_account(&connection, directory, &account, &bars);
    let summary = tokio::select! {
        summary = supervise(&connection, backup) => summary,
        () = interruption() => {
            bars.clear();
            let partial = resumable_path(directory);
            if partial.exists() {
                ui::status(&format!(
                    "the streams that were saved are in {}; use --resume to continue",
                    partial.display()
                ));
            }
            Err(BackupError::Interrupted)
        }
    };
    bars.clear();
    let summary = summary?;
    let notes = read_notes(directory);
    print_result(
        options.output.json,
        || BACKUP_ACCOUNT.add_to(with_notes(summary_json(&summary), &notes)),
        || summary_text(&summary),
    )?;
    if summary.record.streams.is_empty() {
        ui::status("note: the account has no streams");
    }
    report_notes(&notes);
    Ok(report_missing(&summary.record.missing()))
}

fn summary_json(summary: &AccountSummary) -> Value {
    let streams = summary.streams.iter();
    let streams: Map<_, _> = streams
        .map(|(name, stream)| (name.clone(), backup::summary_json(stream)))
        .collect();
    json!({
        "directory": summary.directory,
        "elapsed_seconds": summary.elapsed.as_secs_f64(),
        "missing": summary.record.missing(),
        "kept": summary.kept,
        "streams": streams,
        "record": summary.record,
    })
}

fn summary_text(summary: &AccountSummary) -> String {
    let manifests = || summary.streams.values().map(|stream| &stream.manifest);
    let messages = manifests().map(|manifest| manifest.messages).sum();
    let bytes = manifests().map(|manifest| manifest.archive_bytes).sum();
    let mut text = format!(
        "{} saved, {}, {} in {:.1?}: {}",
        count(summary.streams.len() as u64, "stream"),
        count(messages, "message"),
        ByteSize::b(bytes),
        summary.elapsed,
        summary.directory.display()
    );
    let number = |has_outcome: fn(&StreamRecord) -> bool| {
        let records = summary.record.streams.values();
        records.filter(|record| has_outcome(record)).count()
    };
    let failed = number(|record| matches!(record, StreamRecord::Failed { .. }));
    let counts = [
        (summary.kept.len(), "saved by an earlier run"),
        (
            number(|record| *record == StreamRecord::Excluded),
            "excluded",
        ),
        (failed, "failed"),
        (
            number(|record| *record == StreamRecord::Deleted),
            "deleted during the backup",
        ),
        (
            number(|record| *record == StreamRecord::CreatedLater),
            "created during the backup",
        ),
    ];
    add_counts(&mut text, &counts);
    text
}
