//! What the checkers need to know of a scenario. Its history has the rest.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::history::LossScope;
use crate::model::StreamSource;
use lifeboat_model::internal::Retention;

/// The expectations of a scenario.
#[derive(Debug, Clone)]
pub struct Rules {
    /// The acknowledged messages that are expected to be lost.
    pub lost: LossScope,
    /// Maximum recovery time.
    pub recovery_time: Option<Duration>,
    /// Maximum write outage.
    pub write_outage: Option<Duration>,
    /// Minimum number of acknowledged messages per stream. With fewer, the drill is inconclusive.
    pub min_acknowledged: u64,
    /// Expectations of each stream, by name. A stream of another account than that of the drill is `ACCOUNT/NAME`, here and in
    /// the history.
    pub streams: BTreeMap<String, StreamRules>,
}

/// The expectations of a stream.
#[derive(Debug, Clone)]
pub struct StreamRules {
    /// Number of replicas.
    pub replicas: usize,
    /// Names of the consumers.
    pub consumers: Vec<String>,
    /// When the stream evicts messages.
    pub retention: Retention,
    /// How the stream receives its messages.
    pub source: StreamSource,
}
