//! Backups and restores that run while other steps run.

use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio::time::timeout;

use super::step_error::{Outcome, failed, not_run};
use lifeboat_engine::internal::backup::{BackupError, BackupSummary, Progress, RestoreSummary};

/// How long the first chunk may take. A restore request that a cluster ignores is repeated, which takes more than a
/// minute.
const CONTENT_WITHIN: Duration = Duration::from_secs(180);

/// A transfer in the background. Dropping it cancels the transfer.
pub(crate) struct Transfer {
    task: JoinSet<Result<TransferResult, BackupError>>,
}

pub(crate) enum TransferResult {
    BackedUp(Box<BackupSummary>),
    Restored(Box<RestoreSummary>),
}

/// Reports the first chunk of a phase.
pub(crate) struct TransferStart {
    phase: &'static str,
    is_in_phase: AtomicBool,
    has_started: watch::Sender<bool>,
}

impl Progress for TransferStart {
    fn phase(&self, name: &'static str, _total: Option<u64>) {
        self.is_in_phase
            .store(name == self.phase, Ordering::Relaxed);
    }

    fn done(&self, steps: u64) {
        if steps > 0 && self.is_in_phase.load(Ordering::Relaxed) {
            self.has_started.send_replace(true);
        }
    }
}

impl Transfer {
    /// Starts a transfer, and returns once the first chunk of `phase` was transferred.
    pub(crate) async fn start<F>(
        phase: &'static str,
        transfer: impl FnOnce(TransferStart) -> F,
    ) -> Outcome<Self>
    where
        F: Future<Output = Result<TransferResult, BackupError>> + Send + 'static,
    {
        let (has_started, mut started) = watch::channel(false);
        let mut task = JoinSet::new();
        task.spawn(transfer(TransferStart {
            phase,
            is_in_phase: AtomicBool::new(false),
            has_started,
        }));
        match timeout(CONTENT_WITHIN, started.wait_for(|started| *started)).await {
            Ok(Ok(_)) => {}
            Ok(Err(_)) => {
                joined(task.join_next().await)?;
                return Err(not_run("the transfer ended before its first chunk"));
            }
            Err(_) => {
                return Err(not_run(format!(
                    "no chunk was transferred within {CONTENT_WITHIN:?}"
                )));
            }
        }
        Ok(Self { task })
    }

    pub(crate) async fn finish(mut self, within: Duration) -> Outcome<TransferResult> {
        match timeout(within, self.task.join_next()).await {
            Ok(result) => joined(result),
            Err(_) => Err(failed(format!(
                "the transfer did not end within {within:?}"
            ))),
        }
    }

    /// Cancels the transfer.
    ///
    /// # Errors
    /// If it had ended before.
    pub(crate) async fn cancel(mut self) -> Outcome {
        match self.task.try_join_next() {
            None => {
                self.task.shutdown().await;
                Ok(())
            }
            ended => {
                joined(ended)?;
                Err(not_run("the transfer had ended before"))
            }
        }
    }
}

fn joined(
    result: Option<Result<Result<TransferResult, BackupError>, JoinError>>,
) -> Outcome<TransferResult> {
    match result {
        Some(Ok(result)) => Ok(result?),
        Some(Err(error)) => Err(not_run(error)),
        None => Err(not_run("the transfer never ran")),
    }
}
