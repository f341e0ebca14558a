//! `backup system --repo`: adds one point to the repository of a system, or keeps adding them.

use futures_util::future::OptionFuture;
use lifeboat_repository::internal::{Recipients, Scratch, SystemRepository, SystemWriter};

use super::continuous::{Continuous, LastRound, Listener};
use super::round_output::{add_no_streams, write_metrics};
use crate::cli::{BackupSystem, ToRepo};
use crate::command::conclusion::Conclusion;
use crate::command::interrupt::supervise;
use crate::command::repo_place::open_system;
use crate::command::repo_source::work_directory;
use crate::command::report_files::MetricsFile;
use crate::command::{Failure, Outcome};
use crate::report::{WriterStatus, system_round_json, system_round_text};
use crate::ui::{self, AccountBars};
use lifeboat_engine::internal::system::SystemOptions;
use lifeboat_model::internal::NameFilter;

pub(super) async fn run(
    arguments: &BackupSystem,
    options: SystemOptions,
    bars: &AccountBars,
    last_round: &LastRound,
) -> Outcome {
    let (to, allowances) = (&arguments.to, arguments.backup.allow.allowances());
    let (system, logins) = arguments.connect.open().await?;
    let listener = OptionFuture::from(to.listen.map(Listener::bind))
        .await
        .transpose()?;
    let (mut writer, repository) = open_writer(to, options).await?;
    if let Some(interval) = to.every {
        drop(system);
        let continuous = Continuous {
            to,
            interval,
            as_json: arguments.output.json,
            listener,
            allowances: &allowances,
            last_round,
        };
        return Box::pin(continuous.run_system(writer, &arguments.connect, &repository)).await;
    }
    let round = supervise(system.connection(), async {
        Ok(writer.add_point(&system, &logins, bars).await)
    })
    .await??;
    bars.clear();
    let mut findings = round.findings();
    let mut accounts = round.accounts.values();
    if accounts.all(|(_, account)| account.point.streams().next().is_none()) {
        add_no_streams(&mut findings);
    }
    let exit = Conclusion::new(&findings, &allowances).print(
        &arguments.output,
        || system_round_json(&round),
        || system_round_text(&round),
    )?;
    let mut status = WriterStatus::new(repository);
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
