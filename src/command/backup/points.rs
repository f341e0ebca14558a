//! `backup account --repo` and `backup stream --repo`: add one point to a repository, or keep adding them.

use std::path::Path;
use std::time::Duration;

use lifeboat_repository::{Recipients, Repository, RepositoryError, Round, Scratch, Writer};
use lifeboat_wait::pause_for;
use tokio::sync::watch;

use crate::cli::{Connect, Output, ToRepo};
use crate::command::output::{print_result, report_missing, start_output};
use crate::command::repo_source::work_directory;
use crate::command::report_files::MetricsFile;
use crate::command::{Failure, Outcome, connect, interruption};
use crate::exit::Exit;
use crate::report::{WriterStatus, round_json, round_text, writer_as_metrics};
use crate::ui::{self, AccountBars};
use lifeboat_archive::model::NameFilter;
use lifeboat_engine::backup::{AccountOptions, BackupError};
use lifeboat_engine::jetstream::Connection;

/// How often the metrics are written while no round ends, so that the age in them grows.
const METRICS_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) async fn run(
    to: &ToRepo,
    mut account: AccountOptions,
    (connect, output): (&Connect, &Output),
) -> Outcome {
    let (can_draw, stop) = (start_output(output), interruption());
    let recipients = Recipients::parse(&to.recipient)?;
    let (location, work) = (
        to.repo.as_deref().unwrap_or_default(),
        work_directory(to.work_dir.as_deref()),
    );
    // Paths that can't be written are reported before anything is created.
    drop((
        MetricsFile::create(to.metrics.as_deref())?,
        Scratch::create_in(&work)?,
    ));
    if to.every.is_some() {
        // A stream that fails delays the others, and the next round tries it again.
        account.stream.retries = account.stream.retries.min(1);
    }
    let backup = async {
        let connection = connect::open(connect).await?;
        if account.names.has_patterns() && to.every.is_none() {
            require_match(&connection, &account).await?;
        }
        let repository = Repository::open_or_create(location, &recipients).await?;
        let mut writer = Writer::new(repository.clone(), account, work);
        configure(&mut writer, to);
        let mut status = WriterStatus::new(repository);
        if let Some(interval) = to.every {
            let (metrics, every) = (to.metrics.as_deref(), humantime::format_duration(interval));
            ui::status(&format!("reading the account every {every}"));
            return follow(
                (&mut writer, &connection),
                interval,
                status,
                (metrics, output.json),
            )
            .await;
        }
        let bars = AccountBars::new(can_draw);
        let round = writer.add_point(&connection, &bars).await;
        bars.clear();
        let round = round?;
        print_result(output.json, || round_json(&round), || round_text(&round))?;
        report_warnings(&round);
        let exit = report_missing(&round.missing);
        status.round = Some(round);
        write_metrics(to.metrics.as_deref(), &status)?;
        Ok(exit)
    };
    tokio::select! {
        outcome = Box::pin(backup) => outcome,
        // A signal is the usual way to end a continuous backup.
        () = stop => to.every.map(|_| Exit::Done).ok_or_else(|| BackupError::Interrupted.into()),
    }
}

fn configure(writer: &mut Writer, to: &ToRepo) {
    if to.adopt_account {
        writer.adopt_account();
    }
    if to.full {
        writer.request_full_backup();
    }
    if !to.allow_deletions.is_empty() {
        writer.allow_deletions(NameFilter {
            include: to.allow_deletions.clone(),
            exclude: Vec::new(),
        });
    }
}

/// A backup of streams that do not exist must not succeed, also if they were deleted.
async fn require_match(connection: &Connection, account: &AccountOptions) -> Result<(), Failure> {
    let all = connection.stream_names().await?;
    if all.iter().any(|name| account.names.matches(name)) {
        return Ok(());
    }
    let text = format!(
        "{}; no point was added",
        account.names.no_match_message(&all)
    );
    Err(Failure::new(Exit::Usage, text))
}

/// Adds points until the command is interrupted. It ends if a later release has changed the repository, or if it
/// begins with the wrong account.
async fn follow(
    (writer, connection): (&mut Writer, &Connection),
    interval: Duration,
    status: WriterStatus,
    (metrics, as_json): (Option<&Path>, bool),
) -> Outcome {
    let (status, mut statuses) = watch::channel(status);
    let rounds = async {
        loop {
            let round = writer.follow(connection, interval).await;
            let is_misdirected = status.borrow().round.is_none()
                && matches!(round, Err(RepositoryError::OtherAccount { .. }));
            match round.map_err(Failure::from) {
                Ok(round) => {
                    report_round(&round, as_json);
                    status.send_modify(|status| status.round = Some(round));
                }
                Err(failure) if failure.exit == Exit::Unsupported || is_misdirected => {
                    return Err(failure);
                }
                Err(failure) => {
                    ui::status(&format!("warning: no point was added: {failure}"));
                    status.send_modify(|status| status.failures += 1);
                }
            }
        }
    };
    let reports = async {
        loop {
            if let Err(failure) = write_metrics(metrics, &statuses.borrow_and_update()) {
                ui::status(&format!("warning: {failure}"));
            }
            tokio::select! {
                _ = statuses.changed() => {}
                () = pause_for(METRICS_INTERVAL) => {}
            }
        }
    };
    tokio::select! {
        outcome = rounds => outcome,
        outcome = reports => outcome,
    }
}

fn report_round(round: &Round, as_json: bool) {
    if round.is_new {
        let line = if as_json {
            round_json(round).to_string()
        } else {
            round_text(round)
        };
        // A full disk for the log must not end the backups.
        let _written = ui::print(&line);
        report_missing(&round.missing);
    }
    report_warnings(round);
}

fn report_warnings(round: &Round) {
    for warning in &round.warnings {
        ui::status(&format!("warning: {warning}"));
    }
}

fn write_metrics(path: Option<&Path>, status: &WriterStatus) -> Result<(), Failure> {
    MetricsFile::create(path)?.write(|| writer_as_metrics(status))
}
