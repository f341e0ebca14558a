//! What a test expects of the user's service, and what the test and the drill report about the service's work.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::app::AppConsumer;
use lifeboat_archive::model::Digest;

/// How often a service has to store and process each message that it sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DeliveryGuarantee {
    /// Each message is stored, and each worker acknowledges it.
    AtLeastOnce,
    /// In addition, no message is stored or processed twice.
    ExactlyOnce,
}

/// A fact about all applications together. An item is the digest of a payload or of a message ID.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
#[doc(hidden)]
pub enum ServiceFact {
    Expected(DeliveryGuarantee),
    /// The drill may pass without any message.
    IdleAllowed,
    /// The service has reported these messages to its callers as accepted.
    Accepted {
        items: Vec<Digest>,
    },
    /// The service has done the work of these messages, once for each item.
    Processed {
        consumer: Option<String>,
        items: Vec<Digest>,
    },
    /// A fault has closed the connections of all applications.
    Disconnected,
    /// A fault met no traffic.
    FaultMissed {
        reason: String,
    },
    /// The drill has stopped waiting for the workers, because they made no progress.
    WorkStalled {
        /// The consumers that no longer exist.
        missing: Vec<AppConsumer>,
    },
    /// The last step has ended. Later messages need not be finished.
    StepsEnded,
}
