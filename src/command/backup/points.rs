//! `backup account --repo` and `backup stream --repo`: add one point to a repository, or keep adding them.

use futures_util::future::OptionFuture;
use lifeboat_repository::internal::{Recipients, Repository, Scratch, Writer};

use super::continuous::{Continuous, LastRound, Link, Listener};
use super::round_output::{add_no_streams, write_metrics};
use crate::cli::{Connect, Output, ToRepo};
use crate::command::conclusion::Conclusion;
use crate::command::output::start_output;
use crate::command::repo_source::work_directory;
use crate::command::report_files::MetricsFile;
use crate::command::{Failure, Outcome, connect, interruption};
use crate::exit::Exit;
use crate::report::{WriterStatus, round_json, round_text};
use crate::ui::{self, AccountBars};
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::AccountOptions;
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::{Allowances, Findings};

pub(crate) async fn run(
    to: &ToRepo,
    mut account: AccountOptions,
    connect: &Connect,
    output: &Output,
    allowances: &Allowances,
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
    let last_round = LastRound::default();
    let backup = async {
        if let Some(interval) = to.every {
            let listener = OptionFuture::from(to.listen.map(Listener::bind))
                .await
                .transpose()?;
            let link = Link::open(connect, account.names.clone()).await?;
            let (writer, repository) =
                open_writer(to, &recipients, link.connection(), account).await?;
            let continuous = Continuous {
                to,
                interval,
                as_json: output.json,
                listener,
                allowances,
                last_round: &last_round,
            };
            return Box::pin(continuous.run(writer, link, repository)).await;
        }
        let connection = connect::open(connect).await?;
        let mut findings = check_selection(&connection, &account.names).await?;
        let (mut writer, repository) = open_writer(to, &recipients, &connection, account).await?;
        let bars = AccountBars::new(can_draw);
        let round = writer.add_point(&connection, &bars).await;
        bars.clear();
        let round = round?;
        findings.extend(round.findings());
        if round.point.streams().next().is_none() {
            add_no_streams(&mut findings);
        }
        let conclusion = Conclusion::new(&findings, allowances);
        let exit = conclusion.print(output, || round_json(&round), || round_text(&round))?;
        let mut status = WriterStatus::new(repository);
        status.record_round(round);
        write_metrics(to.metrics.as_deref(), &status)?;
        Ok(exit)
    };
    tokio::select! {
        outcome = Box::pin(backup) => outcome,
        // A signal is the usual way to end a continuous backup.
        () = stop => last_round.outcome(),
    }
}

async fn open_writer(
    to: &ToRepo,
    recipients: &Recipients,
    connection: &Connection,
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
async fn check_selection(connection: &Connection, names: &NameFilter) -> Result<Findings, Failure> {
    if !names.has_patterns() {
        return Ok(Findings::default());
    }
    // Without a meta leader, the round asks the streams themselves.
    let Some(all) = connection.for_backup().reach_stream_names().await? else {
        return Ok(Findings::default());
    };
    if !all.iter().any(|name| names.matches(name)) {
        let text = format!("{}; no point was added", names.no_match_message(&all));
        return Err(Failure::new(Exit::Usage, text));
    }
    Ok(names.find_unmatched(&all))
}
