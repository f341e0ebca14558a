//! Runs the rounds of a writer: once, or one after another.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use lifeboat_wait::pause_for;

use super::pace::Pace;
use super::round::Round;
use super::stages::Writer;
use crate::error::{RepositoryError, Result};
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{AccountProgress, BackupError};

/// How often a point is tried if other writers are faster.
const MAX_ATTEMPTS: usize = 5;

impl Writer {
    /// Adds a point, even if nothing has changed. A stream that fails keeps its earlier state: callers should check
    /// [`Round::missing`].
    ///
    /// # Errors
    /// If the account can't be read, or the store can't be written. The writer can be used again.
    pub async fn add_point(
        &mut self,
        connection: &Connection,
        progress: &dyn AccountProgress,
    ) -> Result<Round> {
        for _ in 1..MAX_ATTEMPTS {
            match self.round(connection, None, progress).await {
                Err(RepositoryError::Conflict(_)) => {
                    pause_for(Duration::from_millis(fastrand::u64(..500))).await
                }
                other => return other,
            }
        }
        self.round(connection, None, progress).await
    }

    /// Waits for the next round, and adds a point if the account has changed or the last one is five minutes old. Rounds begin
    /// an `interval` apart, and less often after failures and snapshots. A stream that would delay the others is saved by a
    /// task in the background, and counts as missing until then.
    ///
    /// # Errors
    /// See [`Writer::add_point`].
    pub async fn follow(&mut self, connection: &Connection, interval: Duration) -> Result<Round> {
        tokio::select! {
            () = pause_for(self.next_round.saturating_duration_since(Instant::now())) => {}
            () = self.background.wait_uploaded() => {}
        }
        let pace = Pace::begin_round();
        let known = self
            .state
            .iter()
            .flat_map(|state| state.baselines.keys().cloned());
        let known: Vec<String> = known.collect();
        // A request to a dead server fails with a better reason.
        let limit = interval.max(
            connection
                .request_timeout()
                .saturating_add(Duration::from_secs(1)),
        );
        let round = self.round(connection, Some(limit), &pace).await;
        let are_first = |round: &Round| {
            round.missing.is_empty() && round.snapshots.iter().all(|stream| !known.contains(stream))
        };
        self.next_round = pace.next_round(
            interval,
            self.failures,
            !round.as_ref().is_ok_and(are_first),
        );
        round
    }

    /// Returns when [`Writer::follow`] begins its next round, unless a stream from the background is ready earlier.
    pub fn next_round(&self) -> Instant {
        self.next_round
    }

    /// A continuous backup has a `limit` for the time of each stream.
    fn round<'a>(
        &'a mut self,
        connection: &'a Connection,
        limit: Option<Duration>,
        progress: &'a dyn AccountProgress,
    ) -> BoxFuture<'a, Result<Round>> {
        Box::pin(async move {
            let connection = &match limit {
                None => connection.for_backup(),
                Some(_) => connection.for_continuous_backup(),
            };
            let round = tokio::select! {
                round = self.write(connection, limit, progress) => round,
                source = connection.wait_unreachable() => {
                    Err(BackupError::Request { doing: String::from("connection lost"), source }.into())
                }
            };
            self.failures = if round.is_ok() {
                0
            } else {
                self.failures.saturating_add(1)
            };
            round
        })
    }
}
