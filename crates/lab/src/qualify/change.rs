//! A changed answer, with the streams of the team that it concerns.

use std::collections::BTreeSet;

use lifeboat_compare::{Difference, Features, Improvement, Mismatch, Regression};
use semver::Version;

use super::usage::Usage;

/// What shows that one of the versions is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Evidence {
    Regression(Regression),
    Improvement(Improvement),
}

#[derive(Debug, Clone)]
pub struct Change {
    /// The number of its files.
    pub number: usize,
    pub mismatch: Mismatch,
    pub evidence: Option<Evidence>,
    pub features: Features,
    pub is_replicated: bool,
    pub has_restart: bool,
    /// Empty if no stream is known to be used with all its features.
    pub streams: BTreeSet<String>,
    /// Whether the time has ended its shrinking, so that it may need fewer features.
    pub is_cut_short: bool,
    /// The nearest later release that gives the old answer.
    pub gone_in: Option<Version>,
    /// The command that repeats it.
    pub repeat: String,
}

impl Change {
    pub fn new(number: usize, difference: &Difference, usage: &Usage, repeat: String) -> Self {
        let features = difference.features();
        // With this evidence, a single server has the difference too.
        let is_general = matches!(difference.regression, Some(Regression::RevertedIn(_)));
        let regression = difference.regression.clone().map(Evidence::Regression);
        Self {
            number,
            mismatch: difference.mismatch.clone(),
            evidence: regression.or(difference.improvement.map(Evidence::Improvement)),
            streams: usage.streams_with(&features, difference.is_replicated() && !is_general),
            features,
            is_replicated: difference.is_replicated(),
            has_restart: difference.has_restart(),
            is_cut_short: difference.is_cut_short,
            gone_in: None,
            repeat,
        }
    }

    pub fn is_regression(&self) -> bool {
        matches!(self.evidence, Some(Evidence::Regression(_)))
    }

    pub fn concerns_team(&self) -> bool {
        !self.streams.is_empty()
    }
}
