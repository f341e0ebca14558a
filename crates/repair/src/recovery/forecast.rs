//! What a recovery is going to do with one stream.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use super::gap::Bounds;

#[derive(Debug, Clone, Default, Serialize)]
pub struct Forecast {
    /// `ACCOUNT/STREAM`.
    pub stream: String,
    pub change: Change,
    /// The messages that it lacks now, and has afterwards.
    pub comes_back: u64,
    /// How many of those only a copy has, by the label of that.
    pub from_copies: BTreeMap<String, u64>,
    /// The messages that it has lost, and that no source has.
    pub gone: Bounds,
    /// It can have received further messages after this time, of which no source knows. RFC 3339.
    pub unknown_since: Option<String>,
    /// The messages that a source has, and that do not fit into the stream.
    pub left_out: u64,
    /// The messages that a copy has twice, and keeps once.
    pub duplicates: u64,
    /// The messages that a copy takes from its upstream again.
    pub copied_again: u64,
    /// For each consumer, the most finished messages that it receives again.
    pub repeats: BTreeMap<String, u64>,
    pub returning_consumers: Vec<String>,
    /// The settings that change, with their new values.
    pub settings: BTreeMap<String, Value>,
    pub pauses_writes: bool,
    /// Whether it copies nothing from some sources until its replacement has ended.
    pub detaches_sources: bool,
    /// What it lacks afterwards, and which harms the user allows.
    pub warnings: Vec<String>,
    /// Why it is not repaired.
    pub obstacle: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// Nothing that a source has would change it.
    #[default]
    None,
    /// No server has it.
    Create,
    /// It is saved, and replaced by a stream that has its messages too.
    Replace,
    /// It has lost nothing, and is replaced so that it keeps following its upstream.
    Realign,
}

impl Forecast {
    /// Returns the messages that the stream still lacks afterwards.
    pub fn lost(&self) -> Bounds {
        Bounds {
            at_least: self.gone.at_least + self.left_out,
            at_most: self.gone.at_most + self.left_out,
        }
    }

    pub fn unchanged(stream: &str) -> Self {
        Self {
            stream: stream.to_owned(),
            ..Self::default()
        }
    }

    pub(super) fn refused(stream: &str, obstacle: String) -> Self {
        Self {
            obstacle: Some(obstacle),
            ..Self::unchanged(stream)
        }
    }
}
