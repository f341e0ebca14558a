//! The consumers of a backup. Those that the server left out of the archive were saved in a file beside it.

use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::disk::staging::Staging;
use super::document::{DocumentError, read_document};
use crate::{CONSUMERS_FILE, Consumer, ConsumerState, Defect, DefectKind, Scan, compat};
use lifeboat_model::internal::config::{ConsumerConfig, StreamConfig};
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_model::internal::{SequencePair, count, is_short_lived};

/// The newest version of the file. Version 1 is a list. Version 2 is an object, and added [`SaveReason::Advanced`].
const VERSION: u32 = 2;

/// Why a consumer was saved beside the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SaveReason {
    /// The archive does not contain the consumer. Servers up to 2.14 leave out consumers with memory storage, and
    /// those without a replica on the stream's leader.
    NotInArchive,
    /// The archive has the consumer at its ack floor. Clusters of 2.15 drop the delivery state while
    /// acknowledgements are outstanding.
    ResetToAckFloor,
    /// The consumer acknowledged messages during the backup of its account. What it published for them can be missing from
    /// a stream that was saved earlier, so a restore uses the position from before the backup.
    Advanced,
}

/// A consumer as its leader reported it before the messages were saved.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SavedConsumer {
    /// Name of the consumer.
    pub name: String,
    /// Why it was saved beside the archive.
    pub reason: SaveReason,
    /// Creation time, RFC 3339.
    pub created: Option<String>,
    /// Its configuration, as reported by the server.
    pub config: Map<String, Value>,
    /// The last delivered message.
    pub delivered: SequencePair,
    /// The ack floor: all messages up to this one were acknowledged.
    pub ack_floor: SequencePair,
    /// Number of messages with an outstanding acknowledgement. The server does not report which ones.
    pub num_ack_pending: u64,
}

impl SavedConsumer {
    /// Returns the consumer as it is restored into a stream that ends at `last_sequence`. If acknowledgements were
    /// outstanding, it starts at the ack floor: delivering a message twice is better than never.
    pub fn to_consumer(&self, last_sequence: u64) -> Consumer {
        let mut position = if self.num_ack_pending == 0 {
            self.delivered
        } else {
            self.ack_floor
        };
        position.stream = position.stream.min(last_sequence);
        Consumer {
            name: self.name.clone(),
            config: self.config.clone(),
            created: self.created.clone(),
            state: ConsumerState {
                delivered: position,
                ack_floor: position,
                ..ConsumerState::default()
            },
        }
    }

    /// Describes the unacknowledged messages that lie before the ack floor, where a restored consumer does not look for them.
    ///
    /// Suppose that messages 1 to 3 are pending, a purge removes 2, and a client acknowledges 3. The server then reports an ack floor
    /// of 3, and one outstanding acknowledgement. Nothing shows that it is message 1.
    ///
    /// The leader of a replicated consumer reports the replicated position, but also counts the deliveries after it. These can
    /// reach up to the last sequence of the stream.
    pub fn describe_skipped(&self, stream: StreamConfig<'_>, last_sequence: u64) -> Option<String> {
        let replicas = ConsumerConfig::of(&self.config).stated_replicas();
        let last_pending = if stream.replicas() > 1 && replicas != Some(1) {
            last_sequence.max(self.delivered.stream)
        } else {
            self.delivered.stream
        };
        let after_floor = last_pending.saturating_sub(self.ack_floor.stream);
        let skipped = self.num_ack_pending.saturating_sub(after_floor);
        (skipped > 0 && !is_short_lived(&self.config)).then(|| {
            format!(
                "consumer {} skips at least {} before sequence {} that it had not acknowledged; `lifeboat restore consumer` with \
                 --if-exists replace and --sequence moves it back",
                self.name,
                count(skipped, "message"),
                self.ack_floor.stream
            )
        })
    }

    /// Adds consumers to a new backup, in the oldest version that can express them. Returns the SHA-256 of the file.
    ///
    /// # Errors
    /// Fails if the file can't be written.
    pub fn write_all(saved: &[Self], staging: &Staging) -> super::Result<String> {
        match saved.iter().any(|one| one.reason == SaveReason::Advanced) {
            true => staging.write_json(
                CONSUMERS_FILE,
                &json!({ "version": VERSION, "consumers": saved }),
            ),
            false => staging.write_json(CONSUMERS_FILE, &saved),
        }
    }
}

/// Reads the consumers that were saved beside an archive, and the text of their file.
pub(super) fn read(path: &Path) -> Result<(Vec<SavedConsumer>, Vec<u8>), DocumentError> {
    read_document(path, VERSION, |document| {
        compat::upgrade_consumers(document);
        if document["version"] == VERSION {
            *document = document["consumers"].take();
        }
    })
}

/// Returns the consumers that a restore of the backup creates, and their defects.
///
/// Consumers that were saved later than the messages are reset to the end of the stream. Otherwise they would skip
/// the messages published next.
pub(super) fn resolve_consumers(
    scan: &Scan,
    saved: &[SavedConsumer],
) -> (Vec<Consumer>, Vec<Defect>) {
    let last = scan.last_sequence;
    let mut consumers = scan.consumers.clone();
    for saved in saved {
        let consumer = saved.to_consumer(last);
        match consumers.iter_mut().find(|other| other.name == saved.name) {
            Some(archived) if saved.reason == SaveReason::Advanced => {
                archived.state = consumer.state
            }
            None if !consumer.is_short_lived() => consumers.push(consumer),
            Some(_) | None => {}
        }
    }
    let mut defects = Vec::new();
    for consumer in &mut consumers {
        consumer.lower_ack_floor();
        defects.extend(consumer.check());
        let position = consumer.last_sequence();
        if position <= last {
            continue;
        }
        // In a store, both are written continuously, so the stream has lost its last messages.
        let (kind, reason) = if scan.is_store {
            let reason = "the stream lost its last messages";
            (DefectKind::ConsumerAhead, reason)
        } else {
            let reason = "the consumer was saved after the messages";
            (DefectKind::ConsumerSavedLater, reason)
        };
        let detail = format!(
            "its position is {position}, but the stream ends at {last}: {reason}; a restore resets it to \
             the end of the stream"
        );
        defects.push(kind.at(format!("consumer {}", consumer.name), detail));
        consumer.reset_to_end(last);
    }
    (consumers, defects)
}

/// Describes the missing consumers that were not saved beside the archive either.
pub(super) fn describe_missing(missing: &[String], saved: &[SavedConsumer]) -> Findings {
    let is_saved = |name: &String| saved.iter().any(|consumer| consumer.name == *name);
    let lost = missing.iter().filter(|name| !is_saved(name));
    lost.map(|name| {
        let text = format!("consumer {name} had no leader and could not be saved");
        Finding::new(topics::INCOMPLETE_BACKUP, text).of_consumer(name)
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The consumer reports position 10 and two outstanding acknowledgements.
    fn is_skipping(stream_replicas: u64, consumer_replicas: u64, last_sequence: u64) -> bool {
        let replicas = |number| Map::from_iter([(String::from("num_replicas"), json!(number))]);
        let position = SequencePair {
            consumer: 10,
            stream: 10,
        };
        let mut config = replicas(consumer_replicas);
        config.insert(String::from("durable_name"), json!("worker"));
        let consumer = SavedConsumer {
            name: String::from("worker"),
            reason: SaveReason::Advanced,
            created: None,
            config,
            delivered: position,
            ack_floor: position,
            num_ack_pending: 2,
        };
        let stream = replicas(stream_replicas);
        let skipped = consumer.describe_skipped(StreamConfig::of(&stream), last_sequence);
        skipped.is_some()
    }

    #[test]
    fn deliveries_that_were_not_replicated_yet_are_not_skipped() {
        assert!(!is_skipping(3, 0, 12));
        assert!(is_skipping(3, 0, 11));
        assert!(is_skipping(3, 1, 12));
        assert!(is_skipping(1, 0, 12));
    }
}
