//! `--every`: adds points until the command is interrupted, and says why if it can't.

mod link;
mod listener;
mod scout;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use lifeboat_repository::{PruneOptions, Repository, RepositoryError, Round, Writer};
use lifeboat_wait::pause_for;
use tokio::sync::watch;

use super::round_output::{report_warnings, write_metrics};
use crate::cli::ToRepo;
use crate::command::output::{report_missing, report_notes};
use crate::command::repo::cut_off;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{WriterStatus, prune_text, round_json, round_text};
use crate::ui;
use lifeboat_engine::backup::BackupError;
pub(super) use link::Link;
pub(super) use listener::Listener;

/// How often the metrics are written while no round ends, so that the age in them grows.
const METRICS_INTERVAL: Duration = Duration::from_secs(5);
/// The number of prunes in the time of `--keep`, and the longest time between two. Each reads the newest point.
const PRUNES_PER_KEEP: u32 = 24;
const MAX_PRUNE_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The number of notes that are remembered, so that they are printed once.
const MAX_NOTES: usize = 10_000;

/// A continuous backup.
pub(super) struct Continuous<'a> {
    pub(super) to: &'a ToRepo,
    pub(super) interval: Duration,
    pub(super) as_json: bool,
    pub(super) listener: Option<Listener>,
}

impl Continuous<'_> {
    /// Ends if a later release has changed the repository, if it begins with the wrong account, or if it gives up.
    pub(super) async fn run(
        self,
        writer: Writer,
        link: Link<'_>,
        repository: Repository,
    ) -> Outcome {
        let every = humantime::format_duration(self.interval);
        ui::status(&format!("reading the account every {every}"));
        let (status, statuses) = watch::channel(WriterStatus::new(repository.clone()));
        let serving = async {
            match &self.listener {
                Some(listener) => listener.serve(&statuses, self.interval).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            failure = self.add_points(writer, link, &status) => Err(failure),
            never = write_metrics_file(self.to.metrics.as_deref(), statuses.clone()) => never,
            never = self.prune(&repository, &status) => never,
            never = serving => match never {},
        }
    }

    async fn add_points(
        &self,
        mut writer: Writer,
        mut link: Link<'_>,
        status: &watch::Sender<WriterStatus>,
    ) -> Failure {
        let mut noted = BTreeSet::new();
        loop {
            let connection = link.connection().clone();
            let failed = |failure| self.record_failure(&failure, status);
            let interval = self.interval / (1 + u32::from(link.is_alternating()));
            let round_at = writer.next_round().max(Instant::now());
            let round = tokio::select! {
                round = writer.follow(&connection, interval) => round,
                restored = link.wait_replaced(round_at, failed) => match restored {
                    Ok(()) => continue,
                    Err(failure) => return failure,
                },
            };
            let is_misdirected = status.borrow().round.is_none()
                && matches!(round, Err(RepositoryError::OtherAccount { .. }));
            let may_be_server = matches!(&round, Err(RepositoryError::Backup(error))
                if !matches!(error, BackupError::Io { .. } | BackupError::InvalidInput(_)));
            match round.map_err(Failure::from) {
                Ok(round) => {
                    self.report_round(&round, &mut noted);
                    let stall = (!round.has_progress).then(|| round.missing.join("; "));
                    status.send_modify(|status| status.record_round(round));
                    if let Some(Err(failure)) =
                        stall.map(|reason| self.check_stall(&reason, status))
                    {
                        return failure;
                    }
                }
                Err(failure) if failure.exit == Exit::Unsupported || is_misdirected => {
                    return failure;
                }
                // The attempts to connect have the reason.
                Err(_) if !connection.is_connected() => {}
                Err(failure) => {
                    if let Err(failure) = failed(failure) {
                        return failure;
                    }
                }
            }
            link.end_round(may_be_server);
        }
    }

    /// Reports why no point was added. Returns the failure if it is time to give up.
    fn record_failure(
        &self,
        failure: &Failure,
        status: &watch::Sender<WriterStatus>,
    ) -> Result<(), Failure> {
        self.check_stall(&failure.to_string(), status)?;
        ui::status(&format!("warning: no point was added: {failure}"));
        status.send_modify(|status| status.record_failure(failure.to_string()));
        Ok(())
    }

    /// Fails if no stream has been saved for too long.
    fn check_stall(
        &self,
        reason: &str,
        status: &watch::Sender<WriterStatus>,
    ) -> Result<(), Failure> {
        let stalled = status.borrow().progressed_at.elapsed();
        let Some(limit) = self.to.give_up_after.filter(|limit| stalled >= *limit) else {
            return Ok(());
        };
        let limit = humantime::format_duration(limit);
        let text = format!("giving up after {limit} without a point: {reason}");
        Err(Failure::new(Exit::NotReady, text))
    }

    fn report_round(&self, round: &Round, noted: &mut BTreeSet<String>) {
        if round.is_new {
            let line = match self.as_json {
                true => round_json(round).to_string(),
                false => round_text(round),
            };
            // A full disk for the log must not end the backups.
            let _written = ui::print(&line);
            report_missing(&round.missing);
        }
        if noted.len() > MAX_NOTES {
            noted.clear();
        }
        // Most notes return in every round, with other counts.
        let without_counts = |note: &str| {
            let words = note.split(' ').filter(|word| word.parse::<u64>().is_err());
            words.collect::<String>()
        };
        let new = (round.notes.iter()).filter(|note| noted.insert(without_counts(note)));
        report_notes(&new.cloned().collect::<Vec<_>>());
        report_warnings(round);
    }

    /// Prunes beside the rounds, and only after one has succeeded.
    async fn prune(
        &self,
        repository: &Repository,
        status: &watch::Sender<WriterStatus>,
    ) -> Outcome {
        let Some(keep) = self.to.keep else {
            return std::future::pending().await;
        };
        let mut statuses = status.subscribe();
        loop {
            let earlier = statuses.borrow().succeeded_at;
            let _later = (statuses
                .wait_for(|status| status.succeeded_at > earlier)
                .await)
                .is_ok();
            let pruning = async {
                let mut options = PruneOptions::default();
                options.keep_since = cut_off(repository, keep).await?;
                Ok::<_, RepositoryError>((repository.prune(&options).await?, options))
            };
            let pruned = Box::pin(pruning).await;
            match &pruned {
                Ok((summary, _)) if summary.removed.is_empty() => {}
                Ok((summary, options)) => ui::status(&prune_text(summary, options)),
                Err(error) => ui::status(&format!("warning: the prune has failed: {error}")),
            }
            status.send_modify(|status| status.failed_prunes += u64::from(pruned.is_err()));
            pause_for((keep / PRUNES_PER_KEEP).min(MAX_PRUNE_INTERVAL)).await;
        }
    }
}

async fn write_metrics_file(
    path: Option<&Path>,
    mut statuses: watch::Receiver<WriterStatus>,
) -> Outcome {
    loop {
        if let Err(failure) = write_metrics(path, &statuses.borrow_and_update()) {
            ui::status(&format!("warning: {failure}"));
        }
        tokio::select! {
            _ = statuses.changed() => {}
            () = pause_for(METRICS_INTERVAL) => {}
        }
    }
}
