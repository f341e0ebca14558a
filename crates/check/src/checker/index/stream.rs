//! The events of one stream, as the index of a history keeps them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::account::AccountIndex;
use super::clients::ClientIndex;
use super::events::{
    AckedMessage, Backup, Client, Config, Delivery, EventNumber, FinalPosition, Key, Recovered,
    RegionalPublish, Replica, Restore, SentMessage, Sizes, UnknownPublish,
};
use super::removals::Removals;
use super::settings::SettingsIndex;
use super::timeline::Timeline;
use crate::history::{AckOutcome, AppEvent, Presence, PublishOutcome};
use crate::model::{Routing, StreamId};
use lifeboat_model::internal::{ConsumerPosition, Digest, Fingerprint, RemovalRules};

/// The events of one stream.
#[derive(Debug, Default)]
pub struct StreamIndex<'a> {
    /// Its account and name: see `StreamId`.
    pub name: &'a str,
    /// The messages that the workload sent, by id.
    pub(crate) sent: BTreeMap<&'a str, SentMessage<'a>>,
    /// Reasons of rejected publishes by message id.
    pub(crate) rejected: BTreeMap<&'a str, &'a str>,
    /// Ids of the messages without a response.
    pub(crate) unknown: BTreeSet<&'a str>,
    pub(crate) unknown_publishes: Vec<UnknownPublish<'a>>,
    /// The acknowledged messages of all clients, in the order of their acknowledgements.
    pub acknowledged: Vec<AckedMessage<'a>>,
    /// The number of further messages that were left out of the history, because they are flawless.
    pub thinned: u64,
    pub(crate) sizes: Sizes,
    /// Publishes by the region of the client, in the order in which they ended.
    pub(crate) regions: BTreeMap<&'a str, Vec<RegionalPublish>>,
    pub(crate) deliveries: Vec<Delivery<'a>>,
    /// The acknowledgements of the workload, each with its consumer and message id.
    pub acks: Vec<(EventNumber, &'a str, &'a str, AckOutcome)>,
    /// What applications did with its consumers, each event after the names of the application and the consumer.
    pub(crate) app_events: Vec<(EventNumber, &'a str, &'a str, &'a AppEvent)>,
    /// What applications asked it to remove, and the rollups and filtered purges of steps.
    pub(crate) removals: Removals<'a>,
    /// The configurations that applications gave it.
    pub(crate) requests: Vec<(EventNumber, &'a Config)>,
    /// Its final configuration, if the scenario does not declare it.
    pub(crate) app_config: Option<&'a Config>,
    /// Whether an application deleted it, and did not create it again.
    pub(crate) is_deleted_by_app: bool,
    /// Final positions by consumer.
    pub(crate) positions: BTreeMap<&'a str, FinalPosition<'a>>,
    /// Replicas by node.
    pub replicas: BTreeMap<&'a str, Replica<'a>>,
    /// Backups by name.
    pub(crate) backups: BTreeMap<&'a str, Backup<'a>>,
    /// When the servers announced a second backup.
    pub(crate) other_backup: Option<EventNumber>,
    /// Its deletions by steps and applications.
    pub(crate) delete_events: Vec<EventNumber>,
    /// The last deletion by another program. Unlike that of a step, it excuses nothing.
    pub(crate) outside_deletion: Option<EventNumber>,
    pub(crate) restores: Vec<Restore<'a>>,
    /// Whether another program has sent a backup of it to the servers.
    pub(crate) is_uploaded: bool,
    pub(crate) timeline: Timeline<'a>,
    pub(crate) recovered: Vec<Recovered<'a>>,
    /// The purges and deletions of messages during commands, also those of applications.
    pub(crate) outside_removals: Vec<EventNumber>,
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
    /// The last sequence that it had received as a mirror, if it was promoted.
    pub(crate) promotion: Option<u64>,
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
    pub(crate) account: AccountIndex<'a>,
    pub(crate) settings: SettingsIndex<'a>,
    pub(crate) clients: ClientIndex<'a>,
    /// Whether a step put or read objects.
    pub(crate) has_object_steps: bool,
}

impl<'a> StreamIndex<'a> {
    /// Whether the stream was deleted on purpose, so that its messages are no loss. If a promoted mirror replaces it, that
    /// has to store them.
    pub(crate) fn is_deleted(&self) -> bool {
        let presence = self.account.intended.map(|stream| stream.presence);
        let is_deleted = match presence {
            Some(Presence::Deleted) => true,
            Some(Presence::Either) => self.is_missing,
            Some(Presence::Present) => false,
            None => {
                (self.is_deleted_by_app || self.is_deleted_after_last_request()) && self.is_missing
            }
        };
        is_deleted && self.successor.is_none()
    }

    /// Whether an application has created the stream, and nothing was meant to bring it back after a step had deleted it.
    fn is_deleted_after_last_request(&self) -> bool {
        let created = self.requests.last().map(|(event, _)| *event);
        let restored = self.restores.last().map(|restore| restore.start);
        created.is_some() && created.max(restored) < self.delete_events.last().copied()
    }

    /// The configuration that it has or should have in the end.
    pub(crate) fn config(&self) -> Option<&'a Config> {
        let intended = self.account.intended.map(|stream| &stream.config);
        (intended.or(self.app_config)).or_else(|| Some(self.requests.last()?.1))
    }

    /// The subjects that it listens on in the end.
    pub(crate) fn subject_filters(&self) -> impl Iterator<Item = &'a str> {
        let filters = self
            .config()
            .and_then(|config| config.get("subjects")?.as_array());
        filters
            .into_iter()
            .flatten()
            .filter_map(|filter| filter.as_str())
    }

    /// Whether it has or had a subject transform, or its configuration is unknown.
    pub(crate) fn can_rename(&self) -> bool {
        let mut configs = (self.requests.iter().map(|(_, config)| *config)).chain(self.config());
        self.config().is_none()
            || self.settings.routing.renames()
            || configs.any(|config| Routing::of(config).renames())
    }

    /// Whether the server marks expired messages, and raises shorter TTLs to that of its markers.
    pub(crate) fn has_markers(&self) -> bool {
        self.config()
            .is_none_or(|config| RemovalRules::of(config).has_expiring_markers)
    }

    pub(super) fn set_routing(&mut self, config: &Config) {
        self.settings.routing = Routing::of(config).beside(StreamId::parse(self.name));
    }

    /// Returns the replicas that were read completely, by node.
    pub(crate) fn complete_replicas(&self) -> BTreeMap<&'a str, &Replica<'a>> {
        let replicas = self.replicas.iter();
        let complete = replicas.filter(|(_, replica)| replica.is_complete);
        complete.map(|(node, replica)| (*node, replica)).collect()
    }

    /// The messages of all replicas, one replica after the other.
    pub(crate) fn stored(&self) -> impl Iterator<Item = &'a Fingerprint> {
        (self.replicas.values()).flat_map(|replica| replica.messages.iter().copied())
    }

    /// Whether the stored messages are unknown, because no replica was read completely.
    pub fn is_unread(&self) -> bool {
        !self.is_missing && !self.replicas.values().any(|replica| replica.is_complete)
    }

    /// The acknowledged messages of the workload.
    pub fn of_workload(&self) -> impl DoubleEndedIterator<Item = &AckedMessage<'a>> + Clone {
        self.acknowledged.iter().filter(|one| one.is_of_workload())
    }

    /// The number of messages that it acknowledged during the drill.
    pub(crate) fn published(&self) -> u64 {
        (self
            .acknowledged
            .len()
            .saturating_sub(self.settings.initial.len())) as u64
            + self.thinned
    }

    /// Returns the message of an application or of the initial backup that has a key.
    pub(crate) fn recorded(&self, key: Key<'_>) -> Option<&AckedMessage<'a>> {
        let Key::Recorded(event) = key else {
            return None;
        };
        let found = (self.acknowledged).binary_search_by_key(&event, |one| one.acked_event);
        self.acknowledged.get(found.ok()?)
    }

    /// The subject under which it stores one of its messages.
    pub(crate) fn subject_of(&self, message: &AckedMessage<'a>) -> Cow<'a, str> {
        match message.client {
            Client::App(..) => Cow::Owned(self.settings.routing.stored(message.subject)),
            Client::Workload | Client::Initial { .. } => Cow::Borrowed(message.subject),
        }
    }

    /// The payload with which it stores one of its messages, if that is known.
    pub(crate) fn payload_of(&self, message: &AckedMessage<'_>) -> Option<Digest> {
        match message.client {
            Client::Workload => Some(self.sent.get(message.id)?.payload),
            Client::App(_, own) => (!own.is_counter && !own.is_duplicate).then_some(own.payload),
            Client::Initial { message, .. } => Some(message.payload),
        }
    }

    /// Whether a step or an application purged the stream or deleted messages, tried to, or let them expire.
    pub(crate) fn has_deletions(&self) -> bool {
        let is_confirmed = !self.purges.is_empty() || !self.deletions.is_empty();
        is_confirmed
            || !self.uncertain_deletions.is_empty()
            || !self.removals.is_empty()
            || !self.clients.ttls.is_empty()
    }

    /// Returns the backup from which the stream was restored last.
    pub(crate) fn restored_backup(&self) -> Option<&Backup<'a>> {
        self.backups.get(self.restores.last()?.backup)
    }

    /// Forgets the last request of an application to delete a consumer.
    pub(super) fn take_back_deletion(&mut self, app: &str, consumer: &str) {
        let request = self.app_events.iter().rposition(|(_, sender, name, what)| {
            *sender == app && *name == consumer && matches!(what, AppEvent::ConsumerDeleted(_))
        });
        if let Some(position) = request {
            self.app_events.remove(position);
        }
    }

    pub(super) fn add_initial(
        &mut self,
        event: EventNumber,
        at_us: u64,
        message: &'a Fingerprint,
        age_us: u64,
        ttl: Option<&'a str>,
    ) {
        (self.settings.initial).insert((message.sequence, message.time_ns));
        self.acknowledged.push(AckedMessage {
            key: Key::Recorded(event),
            client: Client::Initial {
                message,
                age_us,
                ttl,
            },
            ..AckedMessage::at(
                event,
                at_us,
                &message.id,
                &message.subject,
                message.sequence,
            )
        });
    }

    /// Whether the message at a sequence can be a copy: see [`StreamIndex::copied_after`].
    pub(crate) fn is_after_promotion(&self, sequence: u64) -> bool {
        self.copied_after.is_some_and(|after| sequence > after)
    }

    pub(crate) fn add_publish(
        &mut self,
        number: EventNumber,
        at_us: u64,
        id: &'a str,
        outcome: &'a PublishOutcome,
    ) {
        match outcome {
            PublishOutcome::Acknowledged(ack) => {
                let sent = self.sent.get(id);
                let subject = sent.map_or("", |sent| sent.subject);
                self.acknowledged.push(AckedMessage {
                    acked_by: ack.stream.as_deref(),
                    domain: ack.domain.as_deref(),
                    sent_event: sent.map_or(number, |sent| sent.event),
                    sent_at_us: sent.map_or(0, |sent| sent.at_us),
                    ..AckedMessage::at(number, at_us, id, subject, ack.sequence)
                });
            }
            PublishOutcome::Rejected { reason } => {
                self.rejected.insert(id, reason);
            }
            PublishOutcome::Unknown { .. } => {
                let sent = self.sent.get(id);
                self.unknown_publishes.push(UnknownPublish {
                    id: Some(id),
                    payload: sent.map(|sent| sent.payload),
                    sent_at_us: sent.map_or(0, |sent| sent.at_us),
                    ended_event: number,
                });
                self.unknown.insert(id);
            }
        }
    }

    pub(crate) fn add_regional_publish(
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
