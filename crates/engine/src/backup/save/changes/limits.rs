//! Keeps a round of a continuous backup short, by leaving out the streams that would delay the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lifeboat_wait::pause_for;
use parking_lot::Mutex;

use crate::backup::error::{BackupError, Result};

/// A transfer of this size delays nothing.
const SMALL_BYTES: u64 = 4 << 20;
/// The bytes that a round is expected to read and upload in a second.
const BYTES_PER_SECOND: u64 = 16 << 20;

/// The limits of one round. A stream that exceeds them counts as failed.
#[derive(Debug)]
pub struct RoundLimits {
    /// The streams that are not read at all, with the reason.
    pub skipped: BTreeMap<String, String>,
    /// The streams that are saved even if they exceed the limits.
    pub awaited: BTreeSet<String>,
    time: Duration,
    usage: Mutex<Usage>,
}

/// The limit that a stream has exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Excess {
    Size,
    Time,
}

#[derive(Debug, Default)]
struct Usage {
    bytes: BTreeMap<String, u64>,
    excesses: BTreeMap<String, Excess>,
}

impl RoundLimits {
    /// Each stream gets this time. All together get the bytes that fit into it.
    pub fn new(time: Duration) -> Self {
        Self {
            skipped: BTreeMap::new(),
            awaited: BTreeSet::new(),
            time,
            usage: Mutex::default(),
        }
    }

    /// Returns the streams that have exceeded a limit, including those that were awaited.
    pub fn excesses(&self) -> BTreeMap<String, Excess> {
        self.usage.lock().excesses.clone()
    }

    pub(crate) fn has_left_out(&self) -> bool {
        let usage = self.usage.lock();
        !self.skipped.is_empty() || usage.excesses.keys().any(|one| !self.awaited.contains(one))
    }

    pub(crate) fn is_late(&self, stream: &str) -> bool {
        self.usage.lock().excesses.get(stream) == Some(&Excess::Time)
    }

    fn exceed(&self, stream: &str, excess: Excess) -> Result<()> {
        self.usage.lock().excesses.insert(stream.to_owned(), excess);
        if self.awaited.contains(stream) {
            return Ok(());
        }
        Err(BackupError::InvalidInput(match excess {
            Excess::Size => String::from("it is large, and will be saved in the background"),
            Excess::Time => format!("it took longer than {:.0?}", self.time),
        }))
    }

    /// Fails if the round has no room for a transfer.
    pub(super) fn admit(&self, stream: &str, bytes: u64) -> Result<()> {
        if bytes <= SMALL_BYTES {
            return Ok(());
        }
        let mut usage = self.usage.lock();
        usage.bytes.remove(stream);
        let all = bytes.saturating_add(usage.bytes.values().sum());
        if all > BYTES_PER_SECOND.saturating_mul(self.time.as_secs()) {
            drop(usage);
            return self.exceed(stream, Excess::Size);
        }
        usage.bytes.insert(stream.to_owned(), bytes);
        Ok(())
    }

    /// Runs the backup of a stream, unless it is skipped or takes too long.
    pub async fn run<T>(
        &self,
        stream: &str,
        is_losing_quorum: bool,
        backup: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        if let Some(reason) = self.skipped.get(stream) {
            return Err(BackupError::InvalidInput(reason.clone()));
        }
        let deadline = async {
            if is_losing_quorum {
                pause_for(self.time / 3).await;
                return Err(BackupError::NoLeader(stream.to_owned()));
            }
            pause_for(self.time).await;
            self.exceed(stream, Excess::Time)
        };
        tokio::select! {
            biased;
            saved = backup => saved,
            Err(error) = deadline => Err(error),
        }
    }
}
