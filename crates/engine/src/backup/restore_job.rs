//! The restore of one stream: its inputs, and the signal that stops it.

use std::path::Path;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use tokio::sync::Mutex;

use super::Progress;
use super::error::{BackupError, Result};
use super::options::RestoreOptions;
use super::plan::existing::kept_stream::MergedRestore;
use super::plan::restore_plan::RestorePlan;
use super::reservations::Reservations;
use super::stream_backup::StreamBackup;
use lifeboat_client::internal::{Connection, Turn};

/// Is ready when the user stops a restore.
pub type Stop<'a> = Shared<BoxFuture<'a, ()>>;

/// A stream to restore.
pub struct RestoreJob<'a> {
    pub connection: &'a Connection,
    pub backup: &'a StreamBackup,
    pub plan: &'a RestorePlan,
    pub options: &'a RestoreOptions,
    pub progress: &'a dyn Progress,
    pub stop: Stop<'a>,
    pub(super) turn: &'a JobTurn,
    /// The size limits of the streams that the same restore has created.
    pub(super) reservations: &'a Reservations,
    /// What its comparison could not check.
    pub unchecked: &'a std::sync::OnceLock<String>,
    /// What a restored mirror skips of its upstream.
    pub gap: &'a std::sync::OnceLock<String>,
    /// What the replicas of the restored stream disagree on.
    pub(super) disagreement: &'a std::sync::OnceLock<String>,
    /// The upstreams of the sources that keep their temporary start.
    pub(super) waiting_sources: &'a std::sync::OnceLock<Vec<String>>,
}

/// The turn of a job to add and delete streams.
pub(super) struct JobTurn {
    held: Mutex<Option<Turn>>,
    /// Whether the permissions of the user allow to wait for other processes too.
    is_shared: bool,
    /// Whether the job keeps the turn during the comparison, because a placeholder rejects messages until its end.
    is_kept: bool,
}

impl JobTurn {
    pub(super) fn new(is_shared: bool, is_kept: bool) -> Self {
        Self {
            held: Mutex::default(),
            is_shared,
            is_kept,
        }
    }

    pub(super) async fn end(&self) {
        if let Some(turn) = self.held.lock().await.take() {
            turn.end().await;
        }
    }
}

impl RestoreJob<'_> {
    /// Returns the same job with another plan.
    pub(super) fn with_plan<'a>(&'a self, plan: &'a RestorePlan) -> RestoreJob<'a> {
        RestoreJob {
            plan,
            stop: self.stop.clone().boxed().shared(),
            ..*self
        }
    }

    /// Merges the backup with the stream that it replaces: see [`RestorePlan::merge`].
    pub(super) async fn merge_newer(&self, saved: Option<&Path>) -> Result<Option<MergedRestore>> {
        if self.plan.newer.keeps_stream {
            self.progress.phase("reading", None);
        }
        let overrides = &self.options.overrides;
        self.plan
            .merge(self.connection, self.backup, saved, overrides)
            .await
    }

    /// Returns the job that uploads a merged restore, or the same job without one.
    pub(super) fn with_merged<'a>(&'a self, merged: Option<&'a MergedRestore>) -> RestoreJob<'a> {
        RestoreJob {
            backup: merged.map_or(self.backup, |merged| &merged.backup),
            ..self.with_plan(merged.map_or(self.plan, |merged| &merged.plan))
        }
    }

    /// Waits until this job may add and delete streams. It does nothing if the job has the turn.
    pub(super) async fn take_turn(&self) -> Result<()> {
        let mut held = self.turn.held.lock().await;
        if held.is_some() {
            return Ok(());
        }
        self.progress.phase("waiting", None);
        let waiting = async {
            let mut turn = self.connection.take_turn().await;
            if self.turn.is_shared {
                let on_wait = || {
                    self.progress
                        .note("waiting for the restore of another process")
                };
                let excluded = turn.exclude_other_processes(self.connection, on_wait).await;
                excluded.map_err(BackupError::request("waiting for other restores"))?;
            }
            Ok(turn)
        };
        *held = Some(self.run(waiting).await?);
        Ok(())
    }

    /// Like [`Self::take_turn`], for a rollback: it is not stopped, and does not wait for other processes.
    pub(super) async fn take_turn_to_roll_back(&self) {
        let mut held = self.turn.held.lock().await;
        if held.is_none() {
            *held = Some(self.connection.take_turn().await);
        }
    }

    /// Lets other jobs continue during the comparison.
    pub(super) async fn pass_turn(&self) {
        if !self.turn.is_kept {
            self.turn.end().await;
        }
    }

    /// Runs an operation until it ends or the restore is stopped.
    pub fn run<T>(
        &self,
        operation: impl Future<Output = Result<T>>,
    ) -> impl Future<Output = Result<T>> {
        run_until(&self.stop, operation)
    }
}

/// Runs an operation until it ends or `stop` is ready.
pub fn run_until<T>(
    stop: &Stop<'_>,
    operation: impl Future<Output = Result<T>>,
) -> impl Future<Output = Result<T>> {
    // Each caller would hold copies of it on its stack. In a debug build, those of a replacement fill the 2 MiB of a thread.
    let operation = Box::pin(operation);
    async move {
        tokio::select! {
            biased;
            () = stop.clone() => Err(BackupError::Interrupted),
            result = operation => result,
        }
    }
}
