//! Lets only one restore at a time add and delete streams.
//!
//! A standalone server reads the list of the account's streams without a lock while it restores one, and crashes if a
//! stream is added or deleted at that moment (`scenarios/defects/parallel-restores.md`). A replacement keeps its turn to the end,
//! so that publishers wait for one stream only.
//!
//! The lock that excludes other processes takes three round trips. So a turn passes it on to the next one that is waiting here.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use tokio::sync::OwnedMutexGuard;

use super::name_lock::NameLock;
use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;
use crate::transport::turn_queue::{SharedLock, TurnQueue};

/// The name of the lock that processes share. No stream has a dot in its name.
const LOCK_NAME: &str = "all.streams";
/// How long another process may take to send a stream.
const OTHER_PROCESS_TIMEOUT: Duration = Duration::from_secs(3600);
/// The longest pause between two attempts. Pauses are random, because two processes that try at once both fail.
const MAX_PAUSE_MS: u64 = 100;
/// How long the lock is passed on, before other processes get a chance.
const MAX_TENURE: Duration = Duration::from_secs(2);

/// The right to add and delete streams.
#[derive(Debug)]
pub struct Turn {
    shared: Option<SharedLock>,
    queue: Arc<TurnQueue>,
    _local: OwnedMutexGuard<()>,
}

impl Turn {
    /// Also waits for the restores of other processes. Calls `on_wait` once if that takes more than a second.
    ///
    /// # Errors
    /// When the connection is lost, or another process has the turn for an hour.
    pub async fn exclude_other_processes(
        &mut self,
        connection: &Connection,
        on_wait: impl FnOnce(),
    ) -> Result<()> {
        let is_outdated = |shared: &mut SharedLock| {
            shared.since.elapsed() > MAX_TENURE
                || shared.api_prefix != connection.api_prefix()
                || shared.connect_count != connection.connect_count()
        };
        if let Some(outdated) = self.shared.take_if(is_outdated) {
            NameLock(outdated.liveness).release().await;
        } else if self.shared.is_some() {
            return Ok(());
        }

        let (began, mut on_wait) = (Instant::now(), Some(on_wait));
        while began.elapsed() < OTHER_PROCESS_TIMEOUT {
            let connect_count = connection.connect_count();
            if let Some(NameLock(liveness)) = connection.lock_name(LOCK_NAME).await? {
                self.shared = Some(SharedLock {
                    liveness,
                    since: Instant::now(),
                    api_prefix: connection.api_prefix().to_owned(),
                    connect_count,
                });
                return Ok(());
            }
            if let Some(on_wait) = on_wait.take_if(|_| began.elapsed() > Duration::from_secs(1)) {
                on_wait();
            }
            pause_for(Duration::from_millis(fastrand::u64(..MAX_PAUSE_MS))).await;
        }
        Err(RequestError::timed_out(LOCK_NAME, OTHER_PROCESS_TIMEOUT))
    }

    /// Ends the turn. After a drop, the next turn may have to wait a moment.
    pub async fn end(self) {
        if let Some(unwanted) = self.shared.and_then(|lock| self.queue.pass(lock)) {
            NameLock(unwanted.liveness).release().await;
        }
    }
}

impl Connection {
    /// Waits until no other restore on this connection has the turn.
    pub async fn take_turn(&self) -> Turn {
        let (local, shared) = self.turns().wait().await;
        Turn {
            shared,
            queue: Arc::clone(self.turns()),
            _local: local,
        }
    }
}
