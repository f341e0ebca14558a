//! `backup system`: backs up all accounts to a directory or a repository.

use futures_util::future::OptionFuture;
use lifeboat_repository::{Recipients, Scratch, SystemRepository, SystemWriter};

use super::continuous::{Continuous, Listener};
use super::round_output::{report_warnings, write_metrics};
use super::stream::backup_options;
use crate::cli::{BackupSystem, ToRepo};
use crate::command::interrupt::supervise;
use crate::command::output::{
    print_result, report_missing, report_notes, start_output, with_notes,
};
use crate::command::repo_place::open_system;
use crate::command::repo_source::work_directory;
use crate::command::report_files::MetricsFile;
use crate::command::{Failure, Outcome, interruption};
use crate::exit::Exit;
use crate::report::{
    WriterStatus, system_backup_json, system_backup_text, system_round_json, system_round_text,
};
use crate::ui::{self, AccountBars};
use lifeboat_archive::model::NameFilter;
use lifeboat_archive::offline::read_notes;
use lifeboat_engine::backup::BackupError;
use lifeboat_engine::system::{SystemOptions, back_up_system};

pub(crate) async fn run(arguments: BackupSystem) -> Outcome {
    let (bars, stop) = (
        AccountBars::new(start_output(&arguments.output)),
        interruption(),
    );
    let outcome = tokio::select! {
        outcome = back_up(&arguments, &bars) => outcome,
        // A signal is the usual way to end a continuous backup.
        () = stop => arguments.to.every.map(|_| Exit::Done).ok_or_else(|| BackupError::Interrupted.into()),
    };
    bars.clear();
    outcome
}

async fn back_up(arguments: &BackupSystem, bars: &AccountBars) -> Outcome {
    let (to, as_json, mut options) = (
        &arguments.to,
        arguments.output.json,
        SystemOptions::default(),
    );
    (options.filter, options.jobs) = ((&arguments.names).into(), arguments.jobs.into());
    options.stream = backup_options(&arguments.backup);
    let (system, logins) = arguments.connect.open().await?;
    if let Some(directory) = &arguments.directory {
        let summary = supervise(
            system.connection(),
            back_up_system(&system, &logins, directory, &options, bars),
        )
        .await?;
        bars.clear();
        let notes = read_notes(directory);
        print_result(
            as_json,
            || with_notes(system_backup_json(&summary), &notes),
            || system_backup_text(&summary),
        )?;
        report_notes(&notes);
        if summary.accounts.values().all(|one| one.streams.is_empty()) {
            ui::status("note: the backup has no streams");
        }
        return Ok(report_missing(&summary.missing()));
    }
    let listener = OptionFuture::from(to.listen.map(Listener::bind))
        .await
        .transpose()?;
    let (mut writer, repository) = open_writer(to, options).await?;
    if let Some(interval) = to.every {
        drop(system);
        let continuous = Continuous {
            to,
            interval,
            as_json,
            listener,
        };
        return Box::pin(continuous.run_system(writer, &arguments.connect, &repository)).await;
    }
    let round = supervise(system.connection(), async {
        Ok(writer.add_point(&system, &logins, bars).await)
    })
    .await??;
    bars.clear();
    print_result(
        as_json,
        || system_round_json(&round),
        || system_round_text(&round),
    )?;
    report_notes(&round.notes());
    report_warnings(&round.warnings());
    let (exit, mut status) = (
        report_missing(&round.missing()),
        WriterStatus::new(repository),
    );
    status.record_round(round);
    write_metrics(to.metrics.as_deref(), &status)?;
    Ok(exit)
}

async fn open_writer(
    to: &ToRepo,
    mut options: SystemOptions,
) -> Result<(SystemWriter, SystemRepository), Failure> {
    let (location, recipients) = (
        to.repo.as_deref().unwrap_or_default(),
        Recipients::parse(&to.recipient)?,
    );
    let work_directory = work_directory(to.work_dir.as_deref());
    // Paths that can't be written are reported before anything is created.
    drop((
        MetricsFile::create(to.metrics.as_deref())?,
        Scratch::create_in(&work_directory)?,
    ));
    if to.change_recipients
        && open_system(location)
            .await?
            .change_recipients(&recipients)
            .await?
    {
        ui::status("the recipients were changed; earlier points still need the earlier keys");
    }
    if to.every.is_some() {
        options.stream.retries = options.stream.retries.min(1);
    }
    let repository = SystemRepository::open_or_create(location, &recipients).await?;
    let mut writer = SystemWriter::new(repository.clone(), options, work_directory);
    (writer.is_adopting, writer.is_full) = (to.adopt_account, to.full);
    let allowed = NameFilter {
        include: to.allow_deletions.clone(),
        exclude: Vec::new(),
    };
    writer.allowed_deletions = allowed.has_patterns().then(|| allowed.into());
    Ok((writer, repository))
}
