//! The events of one stream, as the index of a history keeps them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::account_index::AccountIndex;
use super::client_index::ClientIndex;
use super::settings_index::SettingsIndex;
use super::stream_events::{
    AckedMessage, Backup, Delivery, EventNumber, FinalPosition, Promotion, RegionalPublish,
    Replica, Restore, SentMessage,
};
use crate::history::{Presence, PublishOutcome};
use lifeboat_archive::model::ConsumerPosition;

/// The events of one stream.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct StreamIndex<'a> {
    pub name: &'a str,
    /// Sent messages by id.
    pub(crate) sent: BTreeMap<&'a str, SentMessage<'a>>,
    /// Reasons of rejected publishes by message id.
    pub(crate) rejected: BTreeMap<&'a str, &'a str>,
    /// Ids of the messages without a response.
    pub(crate) unknown: BTreeSet<&'a str>,
    /// Acknowledged messages in the order of their acknowledgements.
    pub acknowledged: Vec<AckedMessage<'a>>,
    /// Publishes by the region of the client, in the order in which they ended.
    pub(crate) regions: BTreeMap<&'a str, Vec<RegionalPublish>>,
    pub(crate) deliveries: Vec<Delivery<'a>>,
    /// Confirmed acknowledgements by consumer and message id.
    pub acks: BTreeMap<(&'a str, &'a str), Vec<EventNumber>>,
    /// Acknowledgements without a confirmation, by consumer and message id.
    pub(crate) unconfirmed_acks: BTreeSet<(&'a str, &'a str)>,
    /// Final positions by consumer.
    pub(crate) positions: BTreeMap<&'a str, FinalPosition<'a>>,
    /// Replicas by node.
    pub replicas: BTreeMap<&'a str, Replica<'a>>,
    /// Backups by name.
    pub(crate) backups: BTreeMap<&'a str, Backup<'a>>,
    pub(crate) delete_event: Option<EventNumber>,
    /// The last deletion by another program. Unlike that of a step, it excuses nothing.
    pub(super) outside_deletion: Option<EventNumber>,
    pub(crate) restores: Vec<Restore<'a>>,
    /// Consumers that were created again, each with the sequence after which it starts.
    pub(crate) recreated_consumers: Vec<(EventNumber, ConsumerPosition)>,
    /// Purges, each with the first sequence that it kept.
    pub(crate) purges: Vec<(EventNumber, u64)>,
    /// Deletions of individual messages, each with their sequences.
    pub(crate) deletions: Vec<(EventNumber, &'a [u64])>,
    /// Purges and deletions without a response, each with the range of sequences.
    pub(crate) uncertain_deletions: Vec<(EventNumber, RangeInclusive<u64>)>,
    /// Final first and last sequence, as reported by the leader.
    pub(crate) bounds: Option<(u64, u64)>,
    /// Final size of the messages, as reported by the leader.
    pub(crate) bytes: Option<u64>,
    /// Whether the servers reported at the end that the stream does not exist.
    pub(crate) is_missing: bool,
    /// The promotion, if it was a mirror.
    pub(crate) promotion: Option<Promotion>,
    /// Later sequences can belong to copies of messages that the promoted mirror had lacked. Set for the mirror and, if it
    /// failed back, for its upstream.
    pub(crate) copied_after: Option<u64>,
    /// When the stream replaced its promoted mirror again.
    pub(crate) failed_back: Option<EventNumber>,
    /// Whether it received the later messages of its upstream after it was promoted, as a mirror or a standby.
    pub(crate) has_tail: bool,
    /// The newest message in the first cluster, if that runs again after a failover.
    pub(crate) newest_in_first_cluster: Option<&'a str>,
    /// The promoted mirror that replaced the stream.
    pub(crate) successor: Option<&'a str>,
    pub(super) account: AccountIndex<'a>,
    pub(super) settings: SettingsIndex<'a>,
    pub(super) clients: ClientIndex<'a>,
    /// Whether a step put or read objects.
    pub(super) has_object_steps: bool,
}

impl<'a> StreamIndex<'a> {
    /// Whether the stream was deleted on purpose, so that its messages are no loss. If a promoted mirror replaces it, that
    /// has to store them.
    pub(super) fn is_deleted(&self) -> bool {
        let presence = self.account.intended.map(|stream| stream.presence);
        let is_deleted = match presence {
            Some(Presence::Deleted) => true,
            Some(Presence::Either) => self.is_missing,
            Some(Presence::Present) | None => false,
        };
        is_deleted && self.successor.is_none()
    }

    /// Whether it is a defined object bucket that no step uses. It has to be an object bucket.
    pub(super) fn is_unused_bucket(&self) -> bool {
        self.settings.created.is_some() && !self.has_object_steps
    }

    /// Whether the message at a sequence can be a copy: see [`StreamIndex::copied_after`].
    pub(super) fn may_be_copied(&self, sequence: u64) -> bool {
        self.copied_after.is_some_and(|after| sequence > after)
    }

    pub(super) fn add_publish(
        &mut self,
        number: EventNumber,
        at_us: u64,
        id: &'a str,
        outcome: &'a PublishOutcome,
    ) {
        match outcome {
            PublishOutcome::Acknowledged(ack) => {
                let sent = self.sent.get(id);
                self.acknowledged.push(AckedMessage {
                    id,
                    ack,
                    sequence: ack.sequence,
                    sent_event: sent.map_or(number, |sent| sent.event),
                    sent_at_us: sent.map_or(0, |sent| sent.at_us),
                    acked_event: number,
                    acked_at_us: at_us,
                });
            }
            PublishOutcome::Rejected { reason } => {
                self.rejected.insert(id, reason);
            }
            PublishOutcome::Unknown { .. } => {
                self.unknown.insert(id);
            }
        }
    }

    pub(super) fn add_regional_publish(
        &mut self,
        region: &'a str,
        at_us: u64,
        id: &str,
        outcome: &PublishOutcome,
    ) {
        let sent = self.sent.get(id);
        self.regions
            .entry(region)
            .or_default()
            .push(RegionalPublish {
                sent_at_us: sent.map_or(at_us, |sent| sent.at_us),
                ended_at_us: at_us,
                is_acknowledged: matches!(outcome, PublishOutcome::Acknowledged(_)),
            });
    }
}
