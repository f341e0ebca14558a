//! Adds the events of applications to the streams that they concern.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::events::{AckedMessage, Client, EventNumber, Key, UnknownPublish, events_before};
use super::service::Attempt;
use super::{HistoryIndex, parse_time_ns};
use crate::history::{AppEvent, AppPublish, Backlog, PublishOutcome};
use lifeboat_model::internal::{Digest, Fingerprint};

/// The events of all applications.
#[derive(Debug, Default)]
pub(crate) struct AppIndex<'a> {
    /// The events of each application, with their times.
    pub(crate) events: BTreeMap<&'a str, Vec<(u64, &'a AppEvent)>>,
    /// The subjects of all their publishes, whatever the outcome.
    pub(crate) subjects: BTreeSet<&'a str>,
    /// The number of their publishes without an outcome, by payload.
    pub(crate) unknown: BTreeMap<Digest, u64>,
    pub(crate) unknown_publishes: Vec<UnknownPublish<'a>>,
    /// Whether some of their traffic was not recorded.
    pub(crate) has_gaps: bool,
    /// The stream, sequence and id of each acknowledged message that has one.
    ids: BTreeSet<(&'a str, u64, &'a str)>,
    connections: BTreeMap<&'a str, Connections>,
}

#[derive(Debug, Default)]
struct Connections {
    open: u64,
    /// The times and events at which the last one was closed.
    all_closed: Vec<(u64, EventNumber)>,
}

impl Connections {
    fn close(&mut self, at_us: u64, event: EventNumber) {
        self.open = self.open.saturating_sub(1);
        (self.all_closed).extend((self.open == 0).then_some((at_us, event)));
    }

    /// Returns the event from which nothing that was sent at a time is on its way.
    fn end_after(&self, sent_at_us: u64) -> Option<EventNumber> {
        let next = (self.all_closed).partition_point(|(at_us, _)| *at_us < sent_at_us);
        self.all_closed.get(next).map(|(_, event)| *event)
    }
}

impl<'a> HistoryIndex<'a> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events concern no stream"
    )]
    pub(super) fn add_app_event(&mut self, event: EventNumber, app: &'a str, what: &'a AppEvent) {
        let at_us = self.events[event].at_us;
        self.apps.events.entry(app).or_default().push((at_us, what));
        if let AppEvent::Published(publish) | AppEvent::Sent(publish) = what {
            self.service.attempts.push(Attempt {
                app,
                publish,
                event,
                ended_us: at_us,
                asks_for_ack: matches!(what, AppEvent::Published(_)),
            });
        }
        let consumer = match what {
            AppEvent::Delivered(delivery) | AppEvent::DeliveryDropped(delivery) => {
                &delivery.consumer
            }
            AppEvent::Acked(ack) | AppEvent::Terminated(ack) => &ack.consumer,
            AppEvent::ConsumerReset(reset) => &reset.consumer,
            AppEvent::ConsumerFound(name, _)
            | AppEvent::ConsumerDeleted(name)
            | AppEvent::Backlog(name, Backlog::Missing)
            | AppEvent::AckFloor(name, ..) => name,
            AppEvent::DeletionRejected(consumer) => {
                return self
                    .stream(&consumer.stream)
                    .take_back_deletion(app, &consumer.name);
            }
            AppEvent::Published(publish) => {
                return self.add_app_publish(event, at_us, app, publish);
            }
            AppEvent::Removed(removal) => {
                return self.stream(&removal.stream).removals.add(event, removal);
            }
            AppEvent::StreamConfigured { stream, config } => {
                let stream = self.stream(stream);
                stream.is_deleted_by_app = config.is_none();
                if let Some(config) = config {
                    return stream.requests.push((event, config));
                }
                return stream.delete_events.push(event);
            }
            AppEvent::StreamFound { stream, config } => {
                let stream = self.stream(stream);
                stream.app_config = Some(config);
                return stream.set_routing(config);
            }
            AppEvent::Connected { .. } => {
                return self.apps.connections.entry(app).or_default().open += 1;
            }
            AppEvent::Disconnected => {
                return (self.apps.connections.entry(app).or_default()).close(at_us, event);
            }
            AppEvent::Unrecorded { .. } => return self.apps.has_gaps = true,
            _ => return,
        };
        (self.stream(&consumer.stream).app_events).push((event, app, &consumer.name, what));
    }

    fn add_app_publish(
        &mut self,
        event: EventNumber,
        at_us: u64,
        app: &'a str,
        publish: &'a AppPublish,
    ) {
        self.apps.subjects.insert(&publish.subject);
        let ack = match &publish.outcome {
            PublishOutcome::Acknowledged(ack) => ack,
            PublishOutcome::Rejected { .. } => return,
            PublishOutcome::Unknown { .. } => {
                // It is recorded late, because its response could have come through a later connection.
                let closed = (self.apps.connections.get(app))
                    .and_then(|own| own.end_after(publish.sent_at_us));
                self.apps.unknown_publishes.push(UnknownPublish {
                    id: None,
                    payload: (!publish.is_counter).then_some(publish.payload),
                    sent_at_us: publish.sent_at_us,
                    ended_event: closed.unwrap_or(event),
                });
                return *self.apps.unknown.entry(publish.payload).or_default() += 1;
            }
        };
        let (Some(stream), id) = (&ack.stream, publish.id.as_deref().unwrap_or_default()) else {
            return;
        };
        let is_new = id.is_empty() || self.apps.ids.insert((stream, ack.sequence, id));
        if publish.is_duplicate && !is_new {
            return;
        }
        // The original of a duplicate was sent at an unknown time.
        let sent_at_us = if publish.is_duplicate {
            0
        } else {
            publish.sent_at_us
        };
        let earlier = events_before(&self.events[..event], sent_at_us);
        if let Some(bytes) = publish.bytes {
            self.stream(stream).sizes.add(1, 1, bytes);
        }
        self.stream(stream).acknowledged.push(AckedMessage {
            key: Key::Recorded(event),
            client: Client::App(app, publish),
            domain: ack.domain.as_deref(),
            sent_event: earlier.saturating_sub(1),
            sent_at_us,
            ..AckedMessage::at(event, at_us, id, &publish.subject, ack.sequence)
        });
    }

    /// Whether a stored message with its sequence and content has to be this one. An equal message without a response can have
    /// got the same sequence.
    pub(crate) fn is_unmistakable(&self, message: &AckedMessage<'_>) -> bool {
        message.app().is_none_or(|(_, own)| {
            !own.is_duplicate && !own.is_counter && !self.apps.unknown.contains_key(&own.payload)
        })
    }

    /// How long after its acknowledgement a message was stored, by the clock of its server.
    pub(crate) fn delay_ns(&self, sent: &AckedMessage<'_>, stored: &Fingerprint) -> Option<i64> {
        stored
            .time_ns
            .checked_sub(self.wall_time_ns(sent.acked_at_us)?)
    }

    /// The age at which a stream removes a message because of its header `Nats-TTL` or its schedule.
    pub(crate) fn lifetime_us(&self, message: &AckedMessage<'_>) -> Option<u64> {
        let (ttl, due) = match message.client {
            Client::Workload => (self.ttl_of(message.id), None),
            Client::App(_, publish) => (publish.ttl.as_deref(), publish.due.as_deref()),
            Client::Initial { ttl, .. } => (ttl, None),
        };
        let of_ttl = ttl.filter(|ttl| *ttl != "never").map(|ttl| {
            let seconds = ttl.parse().ok().map(Duration::from_secs);
            let ttl = seconds.or_else(|| humantime::parse_duration(ttl).ok());
            ttl.map_or(0, |ttl| ttl.as_micros().try_into().unwrap_or(u64::MAX))
        });
        let of_schedule = due.map(|due| {
            let times = parse_time_ns(due).zip(self.wall_time_ns(message.sent_at_us));
            times.map_or(0, |(due, sent)| {
                u64::try_from(due.saturating_sub(sent) / 1000).unwrap_or(0)
            })
        });
        of_ttl.into_iter().chain(of_schedule).min()
    }
}
