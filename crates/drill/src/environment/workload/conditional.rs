//! Clients that compete with compare-and-set: each reads the last revision, and publishes on the condition that it still is.
//!
//! The revision of a subject comes from any replica if the stream has `allow_direct`. All other reads go to the leader.

use futures_util::future::join_all;

use super::outcome::publish_outcome;
use super::publisher::Publisher;
use super::recorder::ANSWER_WITHIN;
use crate::history::ClientEvent;
use lifeboat_client::internal::{Connection, RequestError};

impl Publisher {
    /// Lets two clients update the same subject at once. Returns how many succeeded.
    pub(super) async fn compete(&self, client: &Connection) -> u64 {
        let (round, clients) = (self.next_round(), self.clients().publishing());
        let rival = usize::try_from(round)
            .unwrap_or(0)
            .checked_rem(clients.len());
        let subject = self.customization.subject(&self.stream, round);
        let both = std::iter::once(client).chain(rival.map(|rival| &clients[rival]));
        let updates = both.map(|client| self.compare_and_set(client, &subject));
        join_all(updates).await.into_iter().map(u64::from).sum()
    }

    async fn compare_and_set(&self, client: &Connection, subject: &str) -> bool {
        let per_subject = self.stream.keys.is_some() || self.stream.retention.per_subject.is_some();
        let Ok(revision) = self.revision(client, per_subject.then_some(subject)).await else {
            return false;
        };
        let (id, payload, mut message) = self.message(self.next_number());
        subject.clone_into(&mut message.subject);
        let header = match per_subject {
            true => "Nats-Expected-Last-Subject-Sequence",
            false => "Nats-Expected-Last-Sequence",
        };
        self.record(ClientEvent::Condition {
            id: id.clone(),
            revision,
            per_subject,
        });
        self.add_headers(&id, &mut message, [(header, revision.to_string())]);
        let region = self.begin(client, &id, payload, &message);
        let response = client.publish(&message, ANSWER_WITHIN).await;
        self.finish(id, region, publish_outcome(response, &self.stream.name))
    }

    /// Reads the last sequence of a subject or of the stream. Like clients of buckets, it asks any replica if it may.
    async fn revision(
        &self,
        client: &Connection,
        subject: Option<&str>,
    ) -> Result<u64, RequestError> {
        let name = &self.stream.name;
        let Some(subject) = subject.map(|one| self.stream.details.routing.stored(one)) else {
            return Ok(client.stream_info(name).await?.state.last_seq);
        };
        if self.stream.config.get("allow_direct") == Some(&true.into()) {
            return (client.last_sequence_of_any_replica(name, &subject, ANSWER_WITHIN)).await;
        }
        let last = client.last_message(name, &subject).await?;
        Ok(last.map_or(0, |message| message.sequence))
    }
}
