//! Asks further servers about a difference: to find the release that brought it, and the side that is wrong.

use lifeboat_harness::ServerBinary;
use semver::Version;

use crate::Result;
use crate::answer::{FAILED, Rank};
use crate::difference::{Difference, Improvement, Regression};
use crate::server::{Pace, Server};
use crate::side::{Conditions, Side};

const RUNS: usize = 3;

impl Difference {
    /// Bisects the releases after the older side. The last of them is known to differ.
    pub async fn find_release(&self, mut releases: &[ServerBinary]) -> Result<Option<Version>> {
        let older = usize::from(self.sides[1].server.version < self.sides[0].server.version);
        while releases.len() > 1 {
            let middle = (releases.len() - 1) / 2;
            let release = self.side_with(&releases[middle]);
            releases = if self.answers_like(&release, older).await? {
                &releases[middle + 1..]
            } else {
                &releases[..=middle]
            };
        }
        Ok(releases.first().map(|release| release.version.clone()))
    }

    /// Whether it loses, adds or changes messages, takes a side down, or fails only on the second side. Other errors and
    /// counters are not serious.
    pub fn is_serious(&self) -> bool {
        self.mismatch.rank == Rank::Messages
            || self.mismatch.values.contains(&FAILED.into())
            || self.is_new_error()
    }

    fn is_new_error(&self) -> bool {
        self.mismatch.rank == Rank::Errors && self.mismatch.values[0].is_null()
    }

    /// A read also fails after a fix that removes a message. And releases tighten their checks of settings, which says
    /// nothing about the settings that a team has.
    fn rejects_change(&self) -> bool {
        let operation = self.operations.get(self.mismatch.place);
        self.is_new_error() && operation.is_some_and(|operation| operation.kind.changes_messages())
    }

    /// Looks for evidence that one side is wrong. Both sides have the same conditions.
    ///
    /// Suppose that 2.12.6 finds a message after a restart, and 2.12.7 does not. That is a regression if 2.12.7 finds the
    /// message without the restart, or if a `later` release finds it again. It is a fix if 2.12.6 finds it only after a restart.
    pub async fn find_wrong_side(&mut self, later: Option<&ServerBinary>) -> Result<()> {
        if self.mismatch.values[1] == FAILED {
            self.regression = Some(Regression::StopsResponding);
        } else if self.mismatch.values[0] == FAILED {
            self.improvement = Some(Improvement::StoppedResponding);
        } else if self.contradicts_itself(1).await? {
            self.regression = Some(Regression::ContradictsItself);
        } else if self.contradicts_itself(0).await? {
            self.improvement = Some(Improvement::ContradictedItself);
        } else if let Some(later) = later
            && self.is_gone_in(later).await?
        {
            self.regression = Some(Regression::RevertedIn(later.version.clone()));
        } else if self.rejects_change() {
            self.regression = Some(Regression::RejectsRequest);
        }
        Ok(())
    }

    /// Whether a release answers like the first side.
    pub async fn is_gone_in(&self, release: &ServerBinary) -> Result<bool> {
        self.answers_like(&self.side_with(release), 0).await
    }

    /// Whether the side with this index answers like the other one if it is a single server without an interruption.
    async fn contradicts_itself(&self, index: usize) -> Result<bool> {
        let side = &self.sides[index];
        let plain = Side {
            conditions: Conditions::default(),
            ..side.clone()
        };
        Ok(plain.conditions != side.conditions && self.answers_like(&plain, 1 - index).await?)
    }

    fn side_with(&self, release: &ServerBinary) -> Side {
        Side {
            name: release.version.to_string(),
            server: release.clone(),
            conditions: self.sides[0].conditions,
        }
    }

    /// Whether a witness gives the answer of the side with this index, in each of several runs.
    async fn answers_like(&self, witness: &Side, index: usize) -> Result<bool> {
        let mut server = Server::new(witness.server.clone());
        for _ in 0..RUNS {
            let run = server.run(&self.operations, witness.conditions, Pace::Careful);
            let answers = Box::pin(run).await?;
            let answer = answers.get(self.mismatch.place);
            if !answer.is_some_and(|answer| answer.equals_side(&self.mismatch, index)) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
