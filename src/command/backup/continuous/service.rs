//! What runs beside the rounds of a continuous backup: its metrics, its health check and its prunes.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use lifeboat_wait::pause_for;
use tokio::sync::watch;

use super::listener::Listener;
use crate::cli::ToRepo;
use crate::command::backup::round_output::write_metrics;
use crate::command::conclusion::Conclusion;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{Target, WriterStatus};
use crate::ui;
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_model::internal::finding::{Allowances, Findings, Kind, topics};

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
    pub(crate) allowances: &'a Allowances,
    pub(crate) last_round: &'a LastRound,
}

/// The exit code of the last round, with which a signal ends a continuous backup.
#[derive(Default)]
pub(crate) struct LastRound(watch::Sender<Option<Exit>>);

impl LastRound {
    /// Without a round, the backup was interrupted like any other.
    pub(crate) fn outcome(&self) -> Outcome {
        self.0
            .borrow()
            .ok_or_else(|| BackupError::Interrupted.into())
    }

    fn record(&self, exit: Exit) {
        self.0.send_replace(Some(exit));
    }
}

/// What an automatic prune has to say.
pub(super) struct PruneReport {
    /// Not set if it has removed nothing.
    pub(super) text: Option<String>,
    pub(super) findings: Findings,
}

impl Continuous<'_> {
    /// Runs until the rounds fail.
    pub(super) async fn serve<T: Target>(
        &self,
        repository: T,
        rounds: impl AsyncFnOnce(&watch::Sender<WriterStatus<T>>) -> Failure,
        prune: impl AsyncFn(Duration) -> Result<PruneReport, Failure>,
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

    /// Prints the findings of a round, apart from those that earlier rounds have printed.
    pub(super) fn conclude_round(
        &self,
        mut findings: Findings,
        is_new: bool,
        noted: &mut BTreeSet<String>,
    ) {
        self.last_round
            .record(Conclusion::new(&findings, self.allowances).exit());
        if noted.len() > MAX_NOTES {
            noted.clear();
        }
        findings.retain(|finding| match finding.kind() {
            Kind::Information if finding.topic == topics::POINT_NOTE => {
                noted.insert(without_counts(&finding.text))
            }
            Kind::Incomplete => is_new,
            Kind::Information | Kind::Unchecked | Kind::Loss | Kind::Harm | Kind::Obstacle => true,
        });
        Conclusion::new(&findings, self.allowances).report();
    }

    /// Reports why no point was added. Returns the failure if it is time to give up.
    pub(super) fn record_failure(
        &self,
        failure: &Failure,
        status: &watch::Sender<WriterStatus<impl Target>>,
    ) -> Result<(), Failure> {
        self.last_round.record(failure.exit);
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
        prune: impl AsyncFn(Duration) -> Result<PruneReport, Failure>,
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
            let exit = match &pruned {
                Ok(report) => {
                    report.text.iter().for_each(|text| ui::status(text));
                    Conclusion::new(&report.findings, self.allowances).report()
                }
                Err(failure) => {
                    ui::status(&format!("warning: the prune has failed: {failure}"));
                    failure.exit
                }
            };
            status.send_modify(|status| {
                status.failed_prunes += u64::from(exit != Exit::Done);
                status.has_found_damage |= exit == Exit::Damaged;
            });
            pause_for((keep / PRUNES_PER_KEEP).min(MAX_PRUNE_INTERVAL)).await;
        }
    }
}

/// Whether a prune has found damage since the last call.
pub(super) fn take_damage(status: &watch::Sender<WriterStatus<impl Target>>) -> bool {
    status.send_if_modified(|status| std::mem::take(&mut status.has_found_damage))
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

/// Most notes return in every round, with other counts.
fn without_counts(note: &str) -> String {
    let words = note.split(' ').filter(|word| word.parse::<u64>().is_err());
    words.collect()
}
