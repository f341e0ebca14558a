//! The outcomes of publishes, acknowledgements and steps.

use serde::{Deserialize, Serialize};

/// The outcome of a publish.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PublishOutcome {
    /// The stream acknowledged the message.
    Acknowledged(PubAck),
    /// The stream rejected the message, or no stream listened on its subject. The message was not stored.
    Rejected {
        /// Error of the server or the client.
        reason: String,
    },
    /// No response arrived, so the message may or may not have been stored.
    Unknown {
        /// Error of the client, such as a timeout.
        reason: String,
    },
}

/// The acknowledgement of a published message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PubAck {
    /// Sequence of the message in the stream.
    pub sequence: u64,
    /// Name of the stream, if it is another one than the publisher's: a promoted mirror has its subjects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
    /// JetStream domain of the stream, if its servers have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain: Option<String>,
}

impl PublishOutcome {
    /// The acknowledgement of the publisher's own stream, without a domain.
    pub fn acknowledged(sequence: u64) -> Self {
        Self::Acknowledged(PubAck {
            sequence,
            stream: None,
            domain: None,
        })
    }
}

/// The outcome of acknowledging a delivered message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AckOutcome {
    /// The server confirmed the acknowledgement.
    Confirmed,
    /// No confirmation arrived, so the server may or may not have recorded the acknowledgement.
    Unknown,
}

/// The result of a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepResult {
    /// The step had the expected effect.
    Done,
    /// The expected effect did not occur in time, which violates the guarantee.
    Failed {
        /// What was expected, and the last observed state.
        reason: String,
    },
    /// The step could not run, so it shows nothing about the guarantee.
    NotRun {
        /// Why it could not run.
        reason: String,
    },
    /// The step of a lab or a random drill did not succeed, and the run continued. Checkers ignore the step.
    Withdrawn {
        /// Why it could not run.
        reason: String,
    },
}
