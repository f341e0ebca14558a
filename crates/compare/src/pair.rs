//! Runs a sequence on both sides, and decides whether they really disagree.

use std::time::{Duration, Instant};

use crate::Result;
use crate::answer::{Answer, Mismatch, mismatches};
use crate::difference::Difference;
use crate::intended::Intended;
use crate::operation::Operation;
use crate::server::{Pace, Server};
use crate::side::{Conditions, Interruption, Side};

const CONFIRMATIONS: usize = 5;
/// A sequence that waits for timeouts is repeated less often, so that the search ends near its time limit.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(20);

pub(crate) const LIKE_A_RESTART: &str = "A restored stream can answer like a restarted one, which has lost the ids of deleted messages, for example.";

pub(crate) struct Pair {
    servers: [Server; 2],
    pub(crate) sides: [Side; 2],
    /// The side that restores, if that is all in which the sides differ.
    restorer: Option<usize>,
    /// The answers of the last run.
    answers: [Vec<Answer>; 2],
}

impl Pair {
    pub(crate) fn new(sides: &[Side; 2]) -> Self {
        let only_restores = |index: &usize| {
            let (side, other) = (&sides[*index], &sides[1 - index]);
            matches!(side.conditions.interruption, Some(Interruption::Restore(_)))
                && side.server.sha256 == other.server.sha256
                && other.conditions
                    == Conditions {
                        interruption: None,
                        ..side.conditions
                    }
        };
        let settles = Intended::between(sides).settles();
        let mut settled_sides = sides.clone();
        for side in &mut settled_sides {
            side.conditions.settles = settles;
        }

        Self {
            servers: sides
                .each_ref()
                .map(|side| Server::new(side.server.clone())),
            sides: settled_sides,
            restorer: (0..2).find(only_restores),
            answers: Default::default(),
        }
    }

    pub(crate) fn has_restorer(&self) -> bool {
        self.restorer.is_some()
    }

    /// Returns the answers of the last run.
    pub(crate) fn answers(&self) -> &[Vec<Answer>; 2] {
        &self.answers
    }

    /// Runs a sequence once.
    pub(crate) async fn mismatches(
        &mut self,
        sequence: &[Operation],
        pace: Pace,
    ) -> Result<Vec<Mismatch>> {
        let [left, right] = &mut self.servers;
        let answers = tokio::try_join!(
            Box::pin(left.run(sequence, self.sides[0].conditions, pace)),
            Box::pin(right.run(sequence, self.sides[1].conditions, pace))
        )?;
        self.answers = answers.into();
        Ok(mismatches(sequence, &self.answers[0], &self.answers[1]))
    }

    /// Returns the most serious mismatch of those that are wanted.
    pub(crate) async fn compare(
        &mut self,
        sequence: &[Operation],
        pace: Pace,
        is_wanted: impl Fn(&Mismatch) -> bool,
    ) -> Result<Option<Mismatch>> {
        let mut found = self.mismatches(sequence, pace).await?;
        found.retain(is_wanted);
        self.excuse_by_restart(sequence, &mut found).await?;
        Ok(found.into_iter().min_by_key(|mismatch| mismatch.rank))
    }

    /// Whether neither side has reached the end of the last run. Equal failures are no evidence of equal answers.
    pub(crate) fn have_both_failed(&self) -> bool {
        self.answers
            .iter()
            .all(|answers| answers.last().is_some_and(Answer::has_failed))
    }

    /// A server forgets some things whenever it loads a stream, such as the ids of deleted messages. No backup has them,
    /// so a restored stream may also answer like a restarted one. Returns whether that has removed a mismatch.
    pub(crate) async fn excuse_by_restart(
        &mut self,
        sequence: &[Operation],
        found: &mut Vec<Mismatch>,
    ) -> Result<bool> {
        let Some(side) = self.restorer.filter(|_| !found.is_empty()) else {
            return Ok(false);
        };

        let restart = Conditions {
            interruption: Some(Interruption::Restart),
            in_memory: false,
            ..self.sides[side].conditions
        };
        let mut on_disk = sequence.to_vec();
        for operation in &mut on_disk {
            operation
                .fields
                .retain(|field, _| field != "storage" && field != "mem_storage");
        }

        let control = Box::pin(self.servers[side].run(&on_disk, restart, Pace::Careful)).await?;
        let before = found.len();
        found.retain(|mismatch| {
            control
                .get(mismatch.place)
                .is_none_or(|answer| !answer.equals_side(mismatch, side))
        });
        Ok(found.len() < before)
    }

    /// Whether both sides give the same two answers in each of several more runs.
    pub(crate) async fn repeats(
        &mut self,
        sequence: &[Operation],
        mismatch: &Mismatch,
        runs: usize,
    ) -> Result<bool> {
        for _ in 0..runs {
            if self
                .compare(sequence, Pace::Careful, |other| other.repeats(mismatch))
                .await?
                .is_none()
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether a mismatch is more than a delay of one side, such as a work queue that removes a message a little later.
    pub(crate) async fn lasts(
        &mut self,
        sequence: &[Operation],
        mismatch: &Mismatch,
    ) -> Result<bool> {
        let is_same = |other: &Mismatch| other.repeats(mismatch);
        Ok(self
            .compare(sequence, Pace::Patient, is_same)
            .await?
            .is_some())
    }

    /// Returns the difference, unless it was chance.
    pub(crate) async fn confirm(
        &mut self,
        operations: Vec<Operation>,
        mismatch: Mismatch,
    ) -> Result<Option<Difference>> {
        let started = Instant::now();
        for _ in 0..CONFIRMATIONS {
            if started.elapsed() < CONFIRMED_WITHIN
                && !self.repeats(&operations, &mismatch, 1).await?
            {
                return Ok(None);
            }
        }
        if !self.lasts(&operations, &mismatch).await? {
            return Ok(None);
        }

        // One side can have sent more, such as a read for each of its messages.
        let answers = self.answers[0].iter().zip(&self.answers[1]);
        let requests = answers.map(|(left, right)| {
            std::cmp::max_by_key(&left.requests, &right.requests, |requests| requests.len()).clone()
        });
        Ok(Some(Difference {
            requests: requests.collect(),
            operations,
            mismatch,
            sides: self.sides.clone(),
            is_cut_short: false,
            changed_in: None,
            regression: None,
            improvement: None,
        }))
    }
}
