//! The state of a backup to a repository, for its metrics and its health check.

use std::time::{Duration, Instant};

use lifeboat_repository::{Repository, Round};

/// A backup is healthy while its last round has ended within this time, or within three intervals.
const HEALTHY_FOR: Duration = Duration::from_secs(60);

pub(crate) struct WriterStatus {
    pub(super) repository: Repository,
    /// The last round that succeeded.
    pub(crate) round: Option<Round>,
    /// The end of that round, or the start of the command.
    pub(crate) succeeded_at: Instant,
    /// The same for the last round that has read a stream.
    pub(crate) progressed_at: Instant,
    /// Why the last attempt has failed, unless a round has succeeded since.
    failure: Option<String>,
    pub(super) failures: u64,
    pub(crate) failed_prunes: u64,
}

impl WriterStatus {
    pub(crate) fn new(repository: Repository) -> Self {
        Self {
            repository,
            round: None,
            succeeded_at: Instant::now(),
            progressed_at: Instant::now(),
            failure: None,
            failures: 0,
            failed_prunes: 0,
        }
    }

    pub(crate) fn record_round(&mut self, round: Round) {
        if round.has_progress {
            self.progressed_at = Instant::now();
        }
        (self.round, self.succeeded_at, self.failure) = (Some(round), Instant::now(), None);
    }

    pub(crate) fn record_failure(&mut self, reason: String) {
        self.failure = Some(reason);
        self.failures += 1;
    }

    /// Says why the newest point may not be the current account, in sentences.
    pub(crate) fn problems(&self, interval: Duration) -> Vec<String> {
        let age = self.succeeded_at.elapsed();
        let mut problems = match &self.round {
            None => vec![String::from("the first round has not ended")],
            Some(_) if age > interval.saturating_mul(3).max(HEALTHY_FOR) => {
                vec![format!("no round has ended for {} s", age.as_secs())]
            }
            Some(round) => round.point.missing.clone(),
        };
        problems
            .extend((self.failure.iter()).map(|reason| format!("no point was added: {reason}")));
        problems
    }
}
