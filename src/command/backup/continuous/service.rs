//! What runs beside the rounds of a continuous backup: its metrics, its health check and its prunes.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use lifeboat_wait::pause_for;
use tokio::sync::watch;

use super::listener::Listener;
use crate::cli::ToRepo;
use crate::command::backup::round_output::write_metrics;
use crate::command::output::report_notes;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{Target, WriterStatus};
use crate::ui;

/// How often the metrics are written while no round ends, so that the age in them grows.
const METRICS_INTERVAL: Duration = Duration::from_secs(5);
/// The number of prunes in the time of `--keep`, and the longest time between two. Each reads the newest point.
const PRUNES_PER_KEEP: u32 = 24;
const MAX_PRUNE_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The number of notes that are remembered, so that they are printed once.
const MAX_NOTES: usize = 10_000;

/// A continuous backup.
pub(crate) struct Continuous<'a> {
    pub(crate) to: &'a ToRepo,
    pub(crate) interval: Duration,
    pub(crate) as_json: bool,
    pub(crate) listener: Option<Listener>,
}

impl Continuous<'_> {
    /// Runs until the rounds fail. A prune returns its output, if it has removed something.
    pub(super) async fn serve<T: Target>(
        &self,
        repository: T,
        rounds: impl AsyncFnOnce(&watch::Sender<WriterStatus<T>>) -> Failure,
        prune: impl AsyncFn(Duration) -> Result<Option<String>, Failure>,
    ) -> Outcome {
        let (status, statuses) = watch::channel(WriterStatus::new(repository));
        let serving = async {
            match &self.listener {
                Some(listener) => listener.serve(&statuses, self.interval).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            failure = rounds(&status) => Err(failure),
            never = write_metrics_file(self.to.metrics.as_deref(), statuses.clone()) => never,
            never = self.prune(prune, &status) => never,
            never = serving => match never {},
        }
    }

    /// Reports why no point was added. Returns the failure if it is time to give up.
    pub(super) fn record_failure(
        &self,
        failure: &Failure,
        status: &watch::Sender<WriterStatus<impl Target>>,
    ) -> Result<(), Failure> {
        self.check_stall(&failure.to_string(), status)?;
        ui::status(&format!("warning: no point was added: {failure}"));
        status.send_modify(|status| status.record_failure(failure.to_string()));
        Ok(())
    }

    /// Fails if no stream has been saved for too long.
    pub(super) fn check_stall(
        &self,
        reason: &str,
        status: &watch::Sender<WriterStatus<impl Target>>,
    ) -> Result<(), Failure> {
        let stalled = status.borrow().progressed_at.elapsed();
        let Some(limit) = self.to.give_up_after.filter(|limit| stalled >= *limit) else {
            return Ok(());
        };
        let limit = humantime::format_duration(limit);
        let text = format!("giving up after {limit} without a point: {reason}");
        Err(Failure::new(Exit::NotReady, text))
    }

    /// Prunes beside the rounds, and only after one has succeeded.
    async fn prune(
        &self,
        prune: impl AsyncFn(Duration) -> Result<Option<String>, Failure>,
        status: &watch::Sender<WriterStatus<impl Target>>,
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
            let pruned = Box::pin(prune(keep)).await;
            match &pruned {
                Ok(text) => text.iter().for_each(|text| ui::status(text)),
                Err(error) => ui::status(&format!("warning: the prune has failed: {error}")),
            }
            status.send_modify(|status| status.failed_prunes += u64::from(pruned.is_err()));
            pause_for((keep / PRUNES_PER_KEEP).min(MAX_PRUNE_INTERVAL)).await;
        }
    }
}

async fn write_metrics_file(
    path: Option<&Path>,
    mut statuses: watch::Receiver<WriterStatus<impl Target>>,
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

/// Prints the notes that are not `noted` yet.
pub(super) fn report_new_notes(notes: &[String], noted: &mut BTreeSet<String>) {
    if noted.len() > MAX_NOTES {
        noted.clear();
    }
    // Most notes return in every round, with other counts.
    let without_counts = |note: &str| {
        let words = note.split(' ').filter(|word| word.parse::<u64>().is_err());
        words.collect::<String>()
    };
    let new = notes
        .iter()
        .filter(|note| noted.insert(without_counts(note)));
    report_notes(&new.cloned().collect::<Vec<_>>());
}
