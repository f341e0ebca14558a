//! `backup account`: backs up every stream of an account to its own directory.

use super::round_output::report_warnings;
use super::{points, stream};
use crate::cli::BackupAccount;
use crate::command::interrupt::supervise;
use crate::command::output::{
    print_result, report_missing, report_notes, start_output, with_notes,
};
use crate::command::{Outcome, connect, interruption};
use crate::compat::backup_output::BACKUP_ACCOUNT;
use crate::report::{account_backup_json, account_backup_text};
use crate::ui::{self, AccountBars};
use lifeboat_archive::offline::{read_notes, resumable_path};
use lifeboat_engine::backup::{AccountOptions, AccountSummary, BackupError, back_up_account};

pub(crate) async fn run(options: BackupAccount) -> Outcome {
    let account = AccountOptions {
        names: (&options.names).into(),
        jobs: usize::from(options.jobs),
        resume: options.resume,
        stream: stream::backup_options(&options.backup),
    };
    let Some(directory) = &options.directory else {
        return Box::pin(points::run(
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
    let notes = notes_of(&summary);
    print_result(
        options.output.json,
        || BACKUP_ACCOUNT.add_to(with_notes(account_backup_json(&summary), &notes)),
        || account_backup_text(&summary),
    )?;
    let streams: Vec<_> = summary.record.streams.keys().collect();
    report_warnings(&account.names.describe_unmatched(&streams));
    if summary.record.streams.is_empty() {
        ui::status("note: the account has no streams");
    }
    report_notes(&notes);
    Ok(report_missing(&summary.record.missing()))
}

/// Returns the notes of all saved streams. Only those of an earlier run have to be read from their files.
fn notes_of(summary: &AccountSummary) -> Vec<String> {
    let mut all = Vec::new();
    for name in summary.record.saved() {
        let notes = match summary.streams.get(name) {
            Some(saved) => saved.notes.clone(),
            None => read_notes(&summary.directory.join(name)),
        };
        all.extend(notes.iter().map(|note| format!("{name}: {note}")));
    }
    all
}
