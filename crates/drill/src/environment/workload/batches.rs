//! A client that publishes atomic batches.

use semver::Version;

use super::outcome::publish_outcome;
use super::publisher::Publisher;
use super::recorder::ANSWER_WITHIN;
use crate::history::{ClientEvent, PublishOutcome};
use lifeboat_client::internal::{Connection, RequestError};

/// Earlier servers have no batches, or reject those whose messages have ids.
const BATCHES_SINCE: Version = Version::new(2, 12, 1);

impl Publisher {
    /// Checks that the servers know batches. Older ones would store their messages one by one.
    pub(crate) fn check_batch_support(&self) -> Result<(), String> {
        let clients = self.clients().publishing();
        let versions = clients.iter().filter_map(Connection::server_version);
        match versions.min().filter(|oldest| *oldest < BATCHES_SINCE) {
            Some(oldest) => Err(format!(
                "atomic batches need nats-server {BATCHES_SINCE} or later, not {oldest}"
            )),
            None => Ok(()),
        }
    }

    /// Publishes a batch, and records its outcome for each message. Returns how many were acknowledged.
    pub(super) async fn publish_batch(&self, client: &Connection, size: u64) -> u64 {
        self.set_batched();
        let batch = format!("{:x}-{}", self.recorder.seed, self.next_round());
        let (mut ids, mut messages, mut region) = (Vec::new(), Vec::new(), None);
        for position in 1..=size {
            let (id, payload, mut message) = self.message(self.next_number());
            let commit = (position == size).then(|| ("Nats-Batch-Commit", String::from("1")));
            let headers = [
                ("Nats-Batch-Id", batch.clone()),
                ("Nats-Batch-Sequence", position.to_string()),
            ];
            self.add_headers(&id, &mut message, headers.into_iter().chain(commit));
            region = self.begin(client, &id, payload, &message);
            ids.push(id);
            messages.push(message);
        }
        self.record(ClientEvent::Batch { ids: ids.clone() });
        let Some((commit, staged)) = messages.split_last() else {
            return 0;
        };
        let outcome = match client.stage_batch(staged, ANSWER_WITHIN).await {
            Ok(()) => publish_outcome(client.publish(commit, ANSWER_WITHIN).await, self.stream()),
            // The server has taken the first message for an ordinary one.
            Err(error @ RequestError::Unreadable { .. }) => PublishOutcome::Unknown {
                reason: error.to_string(),
            },
            Err(error) => PublishOutcome::Rejected {
                reason: format!("its batch was not committed: {error}"),
            },
        };
        let mut acknowledged = 0;
        for (id, later) in ids.into_iter().zip((0..size).rev()) {
            let mut outcome = outcome.clone();
            // The acknowledgement has the sequence of the last message.
            if let PublishOutcome::Acknowledged(ack) = &mut outcome {
                ack.sequence = ack.sequence.saturating_sub(later);
            }
            acknowledged += u64::from(self.finish(id, region.clone(), outcome));
        }
        acknowledged
    }
}
