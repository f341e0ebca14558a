//! `backup system`: backs up all accounts to a directory or a repository.

use super::continuous::LastRound;
use super::stream::backup_options;
use super::system_points;
use crate::cli::BackupSystem;
use crate::command::conclusion::Conclusion;
use crate::command::interrupt::supervise;
use crate::command::output::{start_output, with_notes};
use crate::command::{Outcome, interruption};
use crate::report::{system_backup_json, system_backup_text};
use crate::ui::AccountBars;
use lifeboat_archive::internal::offline::read_notes;
use lifeboat_engine::internal::system::{SystemOptions, back_up_system};
use lifeboat_model::internal::finding::topics;

pub(crate) async fn run(arguments: BackupSystem) -> Outcome {
    let (bars, stop) = (
        AccountBars::new(start_output(&arguments.output)),
        interruption(),
    );
    let last_round = LastRound::default();
    let outcome = tokio::select! {
        outcome = back_up(&arguments, &bars, &last_round) => outcome,
        // A signal is the usual way to end a continuous backup.
        () = stop => last_round.outcome(),
    };
    bars.clear();
    outcome
}

async fn back_up(arguments: &BackupSystem, bars: &AccountBars, last_round: &LastRound) -> Outcome {
    let mut options = SystemOptions::default();
    (options.filter, options.jobs) = ((&arguments.names).into(), arguments.jobs.into());
    options.stream = backup_options(&arguments.backup);
    let allowances = arguments.backup.allow.allowances();
    options.accepts_unlisted_jwts = allowances.covers_topic(topics::UNLISTED_JWTS);
    let Some(directory) = &arguments.directory else {
        return Box::pin(system_points::run(arguments, options, bars, last_round)).await;
    };
    let (system, logins) = arguments.connect.open().await?;
    let summary = supervise(
        system.connection(),
        back_up_system(&system, &logins, directory, &options, bars),
    )
    .await?;
    bars.clear();
    let notes = read_notes(directory);
    let mut findings = notes.clone();
    findings.extend(summary.missing());
    if summary
        .accounts
        .values()
        .all(|account| account.streams.is_empty())
    {
        findings.add(
            topics::NO_STREAMS,
            "the backup has no streams; check the logins, or accept that with --allow no-streams",
        );
    }
    Conclusion::new(&findings, &allowances).print(
        &arguments.output,
        || with_notes(system_backup_json(&summary), &notes.sentences()),
        || system_backup_text(&summary),
    )
}
