//! The conditional publishes, atomic batches and returned jobs of one stream.

use std::collections::BTreeMap;

use super::events::EventNumber;
use crate::history::ClientEvent;
use lifeboat_model::internal::{Digest, Fingerprint};

#[derive(Debug, Default)]
pub(crate) struct ClientIndex<'a> {
    /// By message id.
    pub(crate) conditions: BTreeMap<&'a str, Condition>,
    /// The ids of each batch.
    pub(crate) batches: Vec<&'a [String]>,
    /// The ids and sequences of the batched messages in each backup.
    pub(crate) backups: Vec<(&'a str, &'a [(String, u64)])>,
    /// By consumer.
    pub(crate) returned: BTreeMap<&'a str, Vec<ReturnedJob<'a>>>,
    /// The purges of a stream with sources, by the id of each message.
    pub(crate) purged: BTreeMap<&'a str, EventNumber>,
    /// The headers `Nats-TTL`, by message id.
    pub(crate) ttls: BTreeMap<&'a str, &'a str>,
    mirrored_headers: BTreeMap<&'a str, Digest>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) revision: u64,
    pub(crate) per_subject: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct ReturnedJob<'a> {
    pub(crate) event: EventNumber,
    pub(crate) id: &'a str,
    pub(crate) attempt: u64,
    pub(crate) delay_us: Option<u64>,
}

impl<'a> ClientIndex<'a> {
    pub(crate) fn add(&mut self, event: EventNumber, what: &'a ClientEvent) {
        match what {
            ClientEvent::Condition {
                id,
                revision,
                per_subject,
            } => {
                let condition = Condition {
                    revision: *revision,
                    per_subject: *per_subject,
                };
                self.conditions.insert(id, condition);
            }
            ClientEvent::Batch { ids } => self.batches.push(ids),
            ClientEvent::MirroredHeaders { id, headers } => {
                self.mirrored_headers.insert(id, *headers);
            }
            ClientEvent::BackupRead { backup, messages } => self.backups.push((backup, messages)),
            ClientEvent::CopiesPurged { ids } => self
                .purged
                .extend(ids.iter().map(|id| (id.as_str(), event))),
            ClientEvent::Lifetime { id, ttl } => {
                self.ttls.insert(id, ttl);
            }
            ClientEvent::PointExported { .. } | ClientEvent::Removed(_) => {}
            ClientEvent::JobReturned {
                consumer,
                id,
                attempt,
                delay_us,
            } => self
                .returned
                .entry(consumer)
                .or_default()
                .push(ReturnedJob {
                    event,
                    id,
                    attempt: *attempt,
                    delay_us: *delay_us,
                }),
        }
    }

    /// Whether a message has the headers that a mirror keeps of it.
    pub(crate) fn has_mirrored_headers(&self, message: &Fingerprint) -> bool {
        self.mirrored_headers.get(message.id.as_str()) == Some(&message.headers)
    }
}
