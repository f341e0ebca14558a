//! Lets only one restore at a time add and delete streams.
//!
//! A standalone server reads the list of the account's streams without a lock while it restores one, and crashes if a
//! stream is added or deleted at that moment (`scenarios/defects/parallel-restores.md`). A replacement keeps its turn to the end,
//! so that publishers wait for one stream only.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use tokio::sync::OwnedMutexGuard;

use super::connection::Connection;
use super::error::{RequestError, Result};
use super::name_lock::NameLock;

/// The name of the lock that processes share. No stream has a dot in its name.
const LOCK_NAME: &str = "all.streams";
/// How long another process may take to send a stream.
const OTHER_PROCESS_TIMEOUT: Duration = Duration::from_secs(3600);
/// The longest pause between two attempts. Pauses are random, because two processes that try at once both fail.
const MAX_PAUSE_MS: u64 = 100;

/// The right to add and delete streams.
#[derive(Debug)]
pub(crate) struct Turn {
    shared: Option<NameLock>,
    _local: OwnedMutexGuard<()>,
}

impl Turn {
    /// Also waits for the restores of other processes. Calls `on_wait` once if that takes more than a second.
    ///
    /// # Errors
    /// When the connection is lost, or another process has the turn for an hour.
    pub(crate) async fn exclude_other_processes(
        &mut self,
        connection: &Connection,
        on_wait: impl FnOnce(),
    ) -> Result<()> {
        let (began, mut on_wait) = (Instant::now(), Some(on_wait));
        while began.elapsed() < OTHER_PROCESS_TIMEOUT {
            self.shared = connection.lock_name(LOCK_NAME).await?;
            if self.shared.is_some() {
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
    pub(crate) async fn end(self) {
        if let Some(lock) = self.shared {
            lock.release().await;
        }
    }
}

impl Connection {
    /// Waits until no other restore on this connection has the turn.
    pub(crate) async fn take_turn(&self) -> Turn {
        Turn {
            shared: None,
            _local: Arc::clone(self.turns()).lock_owned().await,
        }
    }
}
