//! Decides whether and how a failed snapshot is retried.

use std::time::{Duration, Instant};

use tracing::debug;

use crate::backup::Progress;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::BackupOptions;
use lifeboat_client::internal::Connection;

/// The pause before the first retry. It doubles each time. The default number of retries lasts longer than an
/// election, which takes up to nine seconds.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// A consumer without a leader for this long is not waiting for an election: a node that restarts is back by then.
const UNAVAILABLE_FOR: Duration = Duration::from_secs(30);
/// A stream that is edited during this many attempts is saved as the last one has read it.
const MAX_EDITS: u32 = 3;

pub(super) struct RetryState {
    /// The current options. Chunks become smaller after failed transfers.
    pub(crate) options: BackupOptions,
    /// Whether the archive has no consumers, and those that respond are saved in a separate file. Servers of 2.15 fail
    /// every snapshot with consumers if one of them has no leader.
    pub(super) separate_consumers: bool,
    /// Number of attempts, including the current one.
    pub(crate) attempts: u32,
    /// Whether the stream existed in any attempt.
    pub(super) has_existed: bool,
    /// Whether a snapshot was repeated because it had the names of consumers.
    pub(super) has_found_consumers: bool,
    /// How often the stream was read again because it was edited meanwhile.
    edits: u32,
    retries_left: u32,
    pause: Duration,
    /// When the server first failed because of a consumer, without another failure since then.
    unavailable_since: Option<Instant>,
}

impl RetryState {
    pub(crate) fn new(options: BackupOptions) -> Self {
        Self {
            options,
            separate_consumers: false,
            attempts: 0,
            has_existed: false,
            has_found_consumers: false,
            edits: 0,
            retries_left: options.retries,
            pause: FIRST_PAUSE,
            unavailable_since: None,
        }
    }

    /// Returns the pause before the next attempt after a transient failure.
    ///
    /// # Errors
    /// The failure, when no retries are left.
    pub(super) fn pause_after(
        &mut self,
        error: BackupError,
        connection: &Connection,
        stream: &str,
        progress: &dyn Progress,
    ) -> Result<Duration> {
        if !error.is_consumer_unavailable() {
            self.unavailable_since = None;
        } else if self.is_permanently_unavailable() && !self.separate_consumers {
            progress.note(&format!(
                "{stream}: {error}; requesting the archive without consumers, and saving the available ones \
                 separately"
            ));
            // This does not count as a retry, because the next request is a different one.
            self.separate_consumers = true;
            (self.retries_left, self.pause) = (self.options.retries, FIRST_PAUSE);
            return Ok(Duration::ZERO);
        }
        if self.retries_left == 0 {
            return Err(match self.attempts {
                1 => error,
                attempts => BackupError::RetriesExhausted {
                    attempts,
                    failure: Box::new(error),
                },
            });
        }
        self.retries_left -= 1;
        progress.note(&format!("{stream}: {error}; retrying"));
        if error.is_transfer_failure() && !error.is_consumer_unavailable() {
            self.options.snapshot = self.options.snapshot.with_smaller_chunks(connection);
        }
        let pause = self.pause;
        debug!(stream, %error, ?pause, options = ?self.options.snapshot, "retrying the snapshot");
        self.pause = (pause * 2).min(MAX_PAUSE);
        Ok(pause)
    }

    /// Records that the stream was edited while it was read. Returns whether to read it again.
    pub(super) fn repeats_after_edit(&mut self) -> bool {
        self.edits += 1;
        self.edits <= MAX_EDITS
    }

    fn is_permanently_unavailable(&mut self) -> bool {
        let since = self.unavailable_since.get_or_insert_with(Instant::now);
        self.retries_left == 0 || since.elapsed() > UNAVAILABLE_FOR
    }
}
