//! The state of a backup to a repository, for its metrics and its health check.

use std::time::{Duration, Instant};

use lifeboat_repository::internal::{Repository, Round, SystemRepository, SystemRound};

use lifeboat_model::internal::finding::Kind;

/// A backup is healthy while its last round has ended within this time, or within three intervals.
const HEALTHY_FOR: Duration = Duration::from_secs(60);

/// The repository of an account or of a system.
pub(crate) trait Target {
    type Round;
    /// Returns its location, and the number of its requests.
    fn usage(&self) -> (&str, u64);
    /// Whether a round has read a stream, or none has failed.
    fn has_progress(round: &Self::Round) -> bool;
    fn missing(round: &Self::Round) -> Vec<String>;
    /// Returns the location and the round of each account.
    fn accounts<'a>(&'a self, round: &'a Self::Round) -> Vec<(&'a str, &'a Round)>;
}

impl Target for Repository {
    type Round = Round;

    fn usage(&self) -> (&str, u64) {
        (self.location(), self.requests())
    }

    fn has_progress(round: &Round) -> bool {
        round.has_progress
    }

    fn missing(round: &Round) -> Vec<String> {
        round.point.missing.sentences()
    }

    fn accounts<'a>(&'a self, round: &'a Round) -> Vec<(&'a str, &'a Round)> {
        vec![(self.location(), round)]
    }
}

impl Target for SystemRepository {
    type Round = SystemRound;

    fn usage(&self) -> (&str, u64) {
        (self.location(), self.requests())
    }

    fn has_progress(round: &SystemRound) -> bool {
        round.accounts.values().any(|(_, one)| one.has_progress) || round.missing().is_empty()
    }

    fn missing(round: &SystemRound) -> Vec<String> {
        round.missing().texts(Kind::Incomplete)
    }

    fn accounts<'a>(&'a self, round: &'a SystemRound) -> Vec<(&'a str, &'a Round)> {
        round
            .accounts
            .values()
            .map(|(repository, one)| (repository.location(), one))
            .collect()
    }
}

pub(crate) struct WriterStatus<T: Target = Repository> {
    pub(super) repository: T,
    /// The last round that succeeded.
    pub(crate) round: Option<T::Round>,
    /// The end of that round, or the start of the command.
    pub(crate) succeeded_at: Instant,
    /// The same for the last round that has read a stream.
    pub(crate) progressed_at: Instant,
    /// Why the last attempt has failed, unless a round has succeeded since.
    failure: Option<String>,
    pub(super) failures: u64,
    pub(crate) failed_prunes: u64,
    /// Whether a prune has found damage that the writer has not looked for yet.
    pub(crate) has_found_damage: bool,
}

impl<T: Target> WriterStatus<T> {
    pub(crate) fn new(repository: T) -> Self {
        Self {
            repository,
            round: None,
            succeeded_at: Instant::now(),
            progressed_at: Instant::now(),
            failure: None,
            failures: 0,
            failed_prunes: 0,
            has_found_damage: false,
        }
    }

    pub(crate) fn record_round(&mut self, round: T::Round) {
        if T::has_progress(&round) {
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
            Some(round) => T::missing(round),
        };
        problems
            .extend((self.failure.iter()).map(|reason| format!("no point was added: {reason}")));
        problems
    }
}
