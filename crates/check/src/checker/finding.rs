//! What the checkers return: findings and metrics.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use crate::model::FindingKind;
use crate::model::TestResult;

/// A violated expectation, or a check that could not run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// Kind of the finding.
    pub kind: FindingKind,
    /// `fail` for a violated expectation, `inconclusive` for a check that could not run, `pass` for a mention.
    pub result: TestResult,
    /// What was violated and where, with numbers and an example.
    pub text: String,
    /// What the finding concerns. Empty for the whole drill, and in a result that was read from a file.
    #[serde(skip)]
    pub(crate) parts: Vec<Part>,
}

impl Finding {
    /// Creates a finding about the whole drill.
    pub fn new(kind: FindingKind, result: TestResult, text: &str) -> Self {
        Self {
            kind,
            result,
            text: text.to_owned(),
            parts: Vec::new(),
        }
    }

    /// Begins the text with the first part, or with all parts if they are streams.
    pub(super) fn name_parts(&mut self) {
        if let [Part::Stream(_), Part::Stream(_), ..] = &*self.parts {
            let names: Vec<_> = self.parts.iter().filter_map(Part::stream).collect();
            self.text = format!("streams {}: {}", names.join(", "), self.text);
        } else if let Some(part) = self.parts.first() {
            self.text = format!("{part}: {}", self.text);
        }
    }
}

/// What a finding or a line of the coverage is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    Stream(String),
    Consumer { stream: String, name: String },
    App(String),
}

impl Part {
    pub(crate) fn consumer(stream: &str, name: &str) -> Self {
        Self::Consumer {
            stream: stream.to_owned(),
            name: name.to_owned(),
        }
    }

    /// The stream that it is or belongs to.
    pub(crate) fn stream(&self) -> Option<&str> {
        match self {
            Self::Stream(stream) | Self::Consumer { stream, .. } => Some(stream),
            Self::App(_) => None,
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stream(name) => write!(f, "stream {name}"),
            Self::Consumer { stream, name } => write!(f, "consumer {name} of {stream}"),
            Self::App(name) => write!(f, "app {name}"),
        }
    }
}

/// The metrics of a drill.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Metrics {
    /// Acknowledged messages.
    pub acknowledged: u64,
    /// Rejected messages.
    pub rejected: u64,
    /// Messages that were published without a response.
    pub unknown: u64,
    /// Acknowledged messages that no replica stores.
    pub lost: u64,
    /// Acknowledged messages that a step purged or deleted.
    pub removed: u64,
    /// Acknowledged messages that the stream evicted, as its configuration says: by its limits, by their age, or
    /// because they were consumed.
    pub evicted: u64,
    /// Acknowledged messages that a mirror still stores and its upstream lost.
    pub ahead: u64,
    /// Acknowledged messages that an upstream stores and its mirror does not.
    pub behind: u64,
    /// Messages that a replica stores more than once.
    pub duplicated: u64,
    /// Messages that are stored at another sequence than the acknowledged one.
    pub reordered: u64,
    /// Messages that differ from the published ones.
    pub altered: u64,
    /// Messages that should not be stored.
    pub unexpected: u64,
    /// Deliveries of messages whose acknowledgement had been confirmed.
    pub redelivered: u64,
    /// Streams without a readable replica. Their losses are unknown.
    pub unread_streams: u64,
    /// Recovery time: from the first fault until streams, consumers and applications worked again.
    pub recovery_seconds: Option<f64>,
    /// Write outage: the longest time without an acknowledged publish.
    pub write_outage_seconds: Option<f64>,
    /// The same for the clients that were connected to each region, if there are several.
    #[serde(default)]
    pub write_outage_by_region: BTreeMap<String, f64>,
}

/// The result of checking the history of a drill.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CheckReport {
    /// Result of the drill.
    pub result: TestResult,
    /// All findings. Failures come first.
    pub findings: Vec<Finding>,
    /// Metrics of the drill.
    pub metrics: Metrics,
}
