//! What an application has done so far. The drill waits by it, and the checker decides by it.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{
    AppConsumer, AppEvent, AppPublish, Backlog, ConsumerRules, PublishOutcome, Roles,
};

/// An application publishes regularly to a stream if it has sent that many messages, over at least that time.
const REGULAR_MESSAGES: u64 = 10;
const REGULAR_US: u64 = 1_000_000;

#[derive(Debug, Default)]
pub struct Activity {
    /// Not set for guests.
    roles: Option<Roles>,
    pub is_running: bool,
    /// Whether it does not run, although the drill has not stopped it.
    pub has_exited: bool,
    /// Accepted connections, and how many of them are open.
    pub connections: u64,
    pub open_connections: u64,
    last_connection_us: Option<u64>,
    pub acknowledged: u64,
    pub messages_with_ttl: u64,
    pub delivered: u64,
    /// The streams that it has created, or that acknowledged or delivered its messages.
    pub streams: BTreeSet<String>,
    /// When the newest acknowledged message was sent.
    pub(crate) last_publish_us: Option<u64>,
    pub(crate) last_delivery_us: Option<u64>,
    /// When the last step ended.
    pub(crate) awaited_us: Option<u64>,
    consumers: BTreeMap<AppConsumer, ConsumerUse>,
    /// The streams on which it has tried to continue a watcher, so far without success.
    resuming: BTreeSet<String>,
    /// For each stream: how many of its messages it acknowledged, and when the first and the last one were sent.
    publishes: BTreeMap<String, (u64, u64, u64)>,
}

#[derive(Debug, Default)]
struct ConsumerUse {
    first_seen_us: u64,
    last_delivery_us: Option<u64>,
    /// The last response to a delivery, of any kind.
    last_ack_us: Option<u64>,
    /// Whether messages need no acknowledgement of their own.
    skips_acks: bool,
    is_ephemeral: bool,
    is_requested: bool,
    is_unsubscribed: bool,
    /// The requests to delete it that no server has rejected, since it was last found.
    deletions: u64,
    backlog: Option<Backlog>,
}

impl ConsumerUse {
    /// When the application last showed that it processes messages. A library receives them even if nothing handles them,
    /// so only acknowledgements count where there are some.
    fn last_work_us(&self) -> Option<u64> {
        let ack_us = self.last_ack_us.filter(|_| !self.skips_acks);
        ack_us.or(self.last_delivery_us)
    }
}

/// A consumer that the application needs, and of which it has processed nothing since the last step.
#[derive(Debug, Clone)]
pub struct SilentConsumer {
    pub name: AppConsumer,
    /// Whether the application has found another consumer of the stream since.
    pub has_successor: bool,
    /// Whether it has received messages since its last acknowledgement.
    pub owes_acks: bool,
    pub(crate) is_ephemeral: bool,
    pub(crate) backlog: Option<Backlog>,
}

impl Activity {
    /// The durable consumers that it has created or read, and not deleted.
    pub fn durable_consumers(&self) -> Vec<AppConsumer> {
        let consumers = self.consumers.iter();
        let read = consumers.filter(|(_, one)| {
            (one.is_requested || one.last_delivery_us.is_some())
                && !one.is_ephemeral
                && one.deletions == 0
        });
        read.map(|(name, _)| name.clone()).collect()
    }

    /// The ephemeral consumers that it has created, and neither left nor replaced by a newer consumer of their stream.
    pub fn ephemeral_consumers(&self) -> Vec<AppConsumer> {
        let is_replaced = |name: &AppConsumer, consumer: &ConsumerUse| {
            let last_use_us = consumer.last_delivery_us.unwrap_or(consumer.first_seen_us);
            self.consumers.iter().any(|(other_name, other)| {
                other_name != name
                    && other_name.stream == name.stream
                    && other.is_ephemeral
                    && other.first_seen_us > last_use_us
            })
        };
        let open = self.consumers.iter().filter(|(name, consumer)| {
            consumer.is_ephemeral && consumer.is_requested && consumer.deletions == 0
                // A pull consumer can get a new subscription for each batch.
                && !(consumer.is_unsubscribed && consumer.skips_acks)
                && !is_replaced(name, consumer)
        });
        open.map(|(name, _)| name.clone()).collect()
    }

    /// Whether it has created, looked up or read any consumer.
    pub fn knows_consumers(&self) -> bool {
        !self.consumers.is_empty()
    }

    pub fn has_acknowledged(&self, consumer: &AppConsumer) -> bool {
        self.consumers
            .get(consumer)
            .is_some_and(|consumer| consumer.last_ack_us.is_some())
    }

    pub fn add(&mut self, at_us: u64, event: &AppEvent) {
        match event {
            AppEvent::Started(roles) => {
                (self.roles, self.is_running, self.has_exited) = (Some(*roles), true, false);
                self.resuming.clear();
                // A new process does not continue the ephemeral consumers of the previous one.
                for consumer in self.consumers.values_mut() {
                    consumer.is_unsubscribed = true;
                }
            }
            AppEvent::Stopped => self.is_running = false,
            AppEvent::Exited { .. } => (self.is_running, self.has_exited) = (false, true),
            AppEvent::Connected { .. } => {
                self.connections += 1;
                self.open_connections += 1;
                self.last_connection_us = Some(at_us);
            }
            AppEvent::Disconnected => {
                self.open_connections = self.open_connections.saturating_sub(1);
            }
            AppEvent::Published(publish) | AppEvent::Sent(publish) => self.add_attempt(publish),
            AppEvent::Delivered(delivery) => {
                self.delivered += 1;
                if !self.streams.contains(&delivery.consumer.stream) {
                    self.streams.insert(delivery.consumer.stream.clone());
                }
                self.last_delivery_us = Some(at_us);
                self.change(at_us, &delivery.consumer, |consumer| {
                    consumer.last_delivery_us = Some(at_us);
                    consumer.is_unsubscribed = false;
                });
            }
            AppEvent::ConsumerFound(name, rules) => self.add_consumer(at_us, name, rules),
            AppEvent::Acked(ack) => {
                self.change(at_us, &ack.consumer, |one| one.last_ack_us = Some(at_us));
            }
            AppEvent::Unsubscribed(name) => {
                self.change(at_us, name, |consumer| consumer.is_unsubscribed = true);
            }
            AppEvent::ConsumerDeleted(name) => self.count_deletions(name, 1),
            AppEvent::DeletionRejected(name) => self.count_deletions(name, -1),
            AppEvent::Resuming { stream } => {
                self.resuming.insert(stream.clone());
            }
            AppEvent::Backlog(name, backlog) => {
                self.change(at_us, name, |one| one.backlog = Some(backlog.clone()));
            }
            AppEvent::Awaited => self.awaited_us = Some(at_us),
            AppEvent::StreamConfigured { stream, .. } => {
                self.streams.insert(stream.clone());
            }
            AppEvent::Moved
            | AppEvent::Terminated(_)
            | AppEvent::DeliveryDropped(_)
            | AppEvent::ConsumerReset(_)
            | AppEvent::AckFloor(..)
            | AppEvent::Removed(_)
            | AppEvent::Denied(_)
            | AppEvent::Instance(_)
            | AppEvent::Called(_)
            | AppEvent::CallsCounted(_)
            | AppEvent::Hastened(_)
            | AppEvent::Unrecorded { .. }
            | AppEvent::StreamFound { .. } => {}
        }
    }

    fn add_consumer(&mut self, at_us: u64, name: &AppConsumer, rules: &ConsumerRules) {
        if rules.is_ephemeral && rules.is_requested {
            self.resuming.remove(&name.stream);
        }
        self.change(at_us, name, |consumer| {
            consumer.is_ephemeral = rules.is_ephemeral;
            consumer.deletions = 0;
            consumer.skips_acks = !rules.acks_each;
            consumer.is_requested |= rules.is_requested;
        });
    }

    fn count_deletions(&mut self, name: &AppConsumer, change: i64) {
        if let Some(consumer) = self.consumers.get_mut(name) {
            consumer.deletions = consumer.deletions.saturating_add_signed(change);
        }
    }

    fn add_attempt(&mut self, publish: &AppPublish) {
        self.messages_with_ttl += u64::from(publish.ttl.is_some());
        let PublishOutcome::Acknowledged(ack) = &publish.outcome else {
            return;
        };
        self.acknowledged += 1;
        self.last_publish_us = self.last_publish_us.max(Some(publish.sent_at_us));
        if let Some(stream) = &ack.stream {
            if !self.streams.contains(stream) {
                self.streams.insert(stream.clone());
            }
            self.add_publish(stream, publish.sent_at_us);
        }
    }

    fn add_publish(&mut self, stream: &str, at_us: u64) {
        match self.publishes.get_mut(stream) {
            Some((count, _, last_us)) => (*count, *last_us) = (*count + 1, at_us.max(*last_us)),
            None => drop(self.publishes.insert(stream.to_owned(), (1, at_us, at_us))),
        }
    }

    /// The streams to which it has published regularly, but not since the last step, each with the time of its last message.
    pub fn silent_streams(&self) -> Vec<(String, u64)> {
        let all = self
            .publishes
            .iter()
            .filter(|(_, (count, first_us, last_us))| {
                self.publishes()
                    && *count >= REGULAR_MESSAGES
                    && last_us.saturating_sub(*first_us) >= REGULAR_US
                    && Some(*last_us) <= self.awaited_us
            });
        all.map(|(name, (.., last_us))| (name.clone(), *last_us))
            .collect()
    }

    fn change(&mut self, at_us: u64, name: &AppConsumer, change: impl FnOnce(&mut ConsumerUse)) {
        match self.consumers.get_mut(name) {
            Some(consumer) => change(consumer),
            None => change(self.consumers.entry(name.clone()).or_insert(ConsumerUse {
                first_seen_us: at_us,
                ..ConsumerUse::default()
            })),
        }
    }

    /// Whether it needs a connection and has none. Some applications connect for each message, so a new one counts too.
    pub fn owes_connection(&self) -> bool {
        self.stays_connected()
            && self.open_connections == 0
            && self.last_connection_us <= self.awaited_us
    }

    /// Whether the drill has never started it, like the clients at the addresses of a lab. Their messages are checked, but
    /// they need not do anything.
    pub(crate) fn is_guest(&self) -> bool {
        self.roles.is_none()
    }

    pub(crate) fn stays_connected(&self) -> bool {
        self.roles.is_some_and(|roles| !roles.may_disconnect)
    }

    pub(crate) fn publishes(&self) -> bool {
        (self.roles).is_some_and(|roles| roles.publishes.unwrap_or(self.acknowledged > 0))
    }

    /// Whether it has to publish after the last step, and has not.
    pub fn owes_publish(&self) -> bool {
        self.publishes() && self.last_publish_us <= self.awaited_us
    }

    pub(crate) fn consumes(&self) -> bool {
        (self.roles).is_some_and(|roles| roles.consumes.unwrap_or(self.delivered > 0))
    }

    /// Whether it consumes, and has received nothing since the last step.
    pub fn lacks_delivery(&self) -> bool {
        self.consumes() && self.last_delivery_us <= self.awaited_us
    }

    pub fn silent_consumers(&self) -> Vec<SilentConsumer> {
        // For each stream: when the application first saw its newest consumer, and last received a message.
        let mut streams: BTreeMap<&str, (u64, Option<u64>)> = BTreeMap::new();
        for (name, consumer) in &self.consumers {
            let (newest_us, delivery_us) = streams.entry(&name.stream).or_default();
            *newest_us = consumer.first_seen_us.max(*newest_us);
            *delivery_us = consumer.last_delivery_us.max(*delivery_us);
        }
        let consumers = self.consumers.iter().filter(|_| self.consumes());
        let silent = consumers.filter_map(|(name, consumer)| {
            let (newest_us, delivery_us) = streams[name.stream.as_str()];
            let has_successor = newest_us > consumer.last_delivery_us.unwrap_or(u64::MAX);
            // Libraries replace an ordered consumer by another ephemeral one.
            let is_successor = consumer.is_ephemeral
                && consumer.first_seen_us == newest_us
                && delivery_us.is_some_and(|delivery_us| delivery_us < newest_us);
            // A library also unsubscribes and deletes before it asks for the next consumer of a watcher.
            let is_closed = (consumer.is_unsubscribed || consumer.deletions > 0)
                && !self.resuming.contains(&name.stream);
            let is_given_up = match consumer.is_ephemeral {
                true => is_closed || has_successor,
                false => consumer.deletions > 0,
            };
            let is_needed = (consumer.last_delivery_us.is_some() || is_successor) && !is_given_up;
            (is_needed && consumer.last_work_us() <= self.awaited_us).then(|| SilentConsumer {
                name: name.clone(),
                has_successor,
                owes_acks: consumer.last_work_us() < consumer.last_delivery_us,
                is_ephemeral: consumer.is_ephemeral,
                backlog: consumer.backlog.clone(),
            })
        });
        silent.collect()
    }
}
