//! `backup account --repo` and `backup stream --repo`: add one point to a repository, or keep adding them.

use futures_util::future::OptionFuture;
use lifeboat_repository::{Recipients, Repository, Scratch, Writer};

use super::continuous::{Continuous, Link, Listener};
use super::round_output::{report_warnings, write_metrics};
use crate::cli::{Connect, Output, ToRepo};
use crate::command::output::{print_result, report_missing, report_notes, start_output};
use crate::command::repo_source::work_directory;
use crate::command::report_files::MetricsFile;
use crate::command::{Failure, Outcome, connect, interruption};
use crate::exit::Exit;
use crate::report::{WriterStatus, round_json, round_text};
use crate::ui::{self, AccountBars};
use lifeboat_archive::model::NameFilter;
use lifeboat_engine::backup::{AccountOptions, BackupError};
use lifeboat_engine::jetstream::Connection;

pub(crate) async fn run(
    to: &ToRepo,
    mut account: AccountOptions,
    (connect, output): (&Connect, &Output),
) -> Outcome {
    let (can_draw, stop) = (start_output(output), interruption());
    let recipients = Recipients::parse(&to.recipient)?;
    // Paths that can't be written are reported before anything is created.
    drop((
        MetricsFile::create(to.metrics.as_deref())?,
        Scratch::create_in(&work_directory(to.work_dir.as_deref()))?,
    ));
    if to.every.is_some() {
        // A stream that fails delays the others, and the next round tries it again.
        account.stream.retries = account.stream.retries.min(1);
    }
    let backup = async {
        if let Some(interval) = to.every {
            let listener = OptionFuture::from(to.listen.map(Listener::bind))
                .await
                .transpose()?;
            let link = Link::open(connect, account.names.clone()).await?;
            let (writer, repository) =
                open_writer(to, (&recipients, link.connection()), account).await?;
            let continuous = Continuous {
                to,
                interval,
                as_json: output.json,
                listener,
            };
            return Box::pin(continuous.run(writer, link, repository)).await;
        }
        let connection = connect::open(connect).await?;
        if account.names.has_patterns() {
            require_match(&connection, &account).await?;
        }
        let (mut writer, repository) = open_writer(to, (&recipients, &connection), account).await?;
        let bars = AccountBars::new(can_draw);
        let round = writer.add_point(&connection, &bars).await;
        bars.clear();
        let round = round?;
        print_result(output.json, || round_json(&round), || round_text(&round))?;
        report_notes(&round.notes);
        report_warnings(&round.warnings);
        let exit = report_missing(&round.missing);
        let mut status = WriterStatus::new(repository);
        status.record_round(round);
        write_metrics(to.metrics.as_deref(), &status)?;
        Ok(exit)
    };
    tokio::select! {
        outcome = Box::pin(backup) => outcome,
        // A signal is the usual way to end a continuous backup.
        () = stop => to.every.map(|_| Exit::Done).ok_or_else(|| BackupError::Interrupted.into()),
    }
}

async fn open_writer(
    to: &ToRepo,
    (recipients, connection): (&Recipients, &Connection),
    account: AccountOptions,
) -> Result<(Writer, Repository), Failure> {
    let location = to.repo.as_deref().unwrap_or_default();
    if to.change_recipients {
        let mut repository = Repository::open(location).await?;
        if !to.adopt_account {
            repository.check_account(connection).await?;
        }
        if repository.change_recipients(recipients).await? {
            ui::status("the recipients were changed; earlier points still need the earlier keys");
        }
    }
    let repository = Repository::open_or_create(location, recipients).await?;
    let mut writer = Writer::new(
        repository.clone(),
        account,
        work_directory(to.work_dir.as_deref()),
    );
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
    Ok((writer, repository))
}

/// A backup of streams that do not exist must not succeed, also if they were deleted.
async fn require_match(connection: &Connection, account: &AccountOptions) -> Result<(), Failure> {
    // Without a meta leader, the round asks the streams themselves.
    let Some(all) = connection.for_backup().reach_stream_names().await? else {
        return Ok(());
    };
    if all.iter().any(|name| account.names.matches(name)) {
        report_warnings(&account.names.describe_unmatched(&all));
        return Ok(());
    }
    let text = format!(
        "{}; no point was added",
        account.names.no_match_message(&all)
    );
    Err(Failure::new(Exit::Usage, text))
}
