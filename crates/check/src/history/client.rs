//! What the clients of the workload do besides appending and acknowledging.

use serde::{Deserialize, Serialize};

use super::app::AppRemoval;
use lifeboat_model::internal::Digest;

/// An event of conditional publishes, atomic batches or workers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ClientEvent {
    /// A message is about to be sent with a condition.
    Condition {
        /// Message id.
        id: String,
        /// The last sequence that the client has read, and expects. It can be outdated.
        revision: u64,
        /// Whether that is the last sequence of the subject, and not that of the stream.
        per_subject: bool,
    },
    /// Messages are about to be sent as one atomic batch.
    Batch {
        /// Their ids, in order.
        ids: Vec<String>,
    },
    /// Mirrors remove the headers of conditions and batches.
    MirroredHeaders {
        /// Message id.
        id: String,
        /// Digest of the other headers.
        headers: Digest,
    },
    /// The messages of batches that a backup contains.
    BackupRead {
        /// Name of the backup in the scenario.
        backup: String,
        /// Their ids and sequences.
        messages: Vec<(String, u64)>,
    },
    /// The backup that was just recorded is an earlier point of a repository.
    PointExported {
        /// Name of the backup in the scenario.
        backup: String,
        /// Microseconds since the point began. Not set if it has the stream from an earlier point.
        began_us_ago: Option<u64>,
        /// Microseconds since the stream was last read for it.
        ended_us_ago: u64,
    },
    /// A stream with sources is about to be purged. Its sequences are not those of the acknowledgements.
    CopiesPurged {
        /// The ids of the messages that the purge removes.
        ids: Vec<String>,
    },
    /// A rollup or the purge of a subject may have removed messages.
    Removed(AppRemoval),
    /// A message is about to be sent with the header `Nats-TTL`.
    Lifetime {
        /// Message id.
        id: String,
        /// The value of the header.
        ttl: String,
    },
    /// A worker is about to give up a job, which the server has to deliver again.
    JobReturned {
        /// Name of the consumer.
        consumer: String,
        /// Message id.
        id: String,
        /// Number of deliveries so far, as counted by the server.
        attempt: u64,
        /// The delay that the worker asks for, in microseconds. Not set if it does not respond at all.
        delay_us: Option<u64>,
    },
}
