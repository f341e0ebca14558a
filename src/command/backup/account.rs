//! `backup account`: backs up every stream of an account to its own directory.

use super::{points, stream};
use crate::cli::BackupAccount;
use crate::command::conclusion::Conclusion;
use crate::command::interrupt::supervise;
use crate::command::output::start_output;
use crate::command::{Outcome, connect, interruption};
use crate::report::{account_backup_json, account_backup_text};
use crate::ui::{self, AccountBars};
use lifeboat_archive::internal::offline::{StreamRecord, read_notes, resumable_path};
use lifeboat_engine::internal::backup::{
    AccountOptions, AccountSummary, BackupError, back_up_account,
};
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::{Findings, Kind, topics};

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
            &options.connect,
            &options.output,
            &options.backup.allow.allowances(),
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
    let findings = findings_of_account(&summary, &account.names);
    let json = || {
        let mut json = account_backup_json(&summary);
        json["notes"] = findings.texts(Kind::Information).into();
        json
    };
    Conclusion::new(&findings, &options.backup.allow.allowances()).print(
        &options.output,
        json,
        || account_backup_text(&summary),
    )
}

fn findings_of_account(summary: &AccountSummary, selection: &NameFilter) -> Findings {
    let record = &summary.record;
    let mut findings = record.unexplained.clone();
    for (name, stream) in &record.streams {
        match stream {
            StreamRecord::Saved { missing, .. } => {
                // Only the notes of an earlier run have to be read from their files.
                let notes = summary.streams.get(name).map_or_else(
                    || read_notes(&summary.directory.join(name)),
                    |saved| saved.notes.clone(),
                );
                findings.extend(notes.of_stream(name).prefixed(name));
                findings.extend(missing.clone().about_stream(name));
            }
            StreamRecord::Failed { reason } => {
                findings.push(StreamRecord::describe_failure(name, reason));
            }
            StreamRecord::Excluded | StreamRecord::Deleted | StreamRecord::CreatedLater => {}
        }
    }
    let streams: Vec<_> = record.streams.keys().collect();
    if streams.is_empty() {
        findings.add(
            topics::NO_STREAMS,
            "the account has no streams; check the login, or accept that with --allow no-streams",
        );
    } else {
        findings.extend(selection.find_unmatched(&streams));
    }
    findings
}
