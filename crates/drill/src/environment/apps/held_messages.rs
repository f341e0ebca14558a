//! The newest delivery of each message to an application, and its response.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::history::{AppConsumer, AppDelivery, AppEvent, InstanceChange};

/// Beyond this number, the oldest messages are forgotten.
const MAX_MESSAGES: usize = 20_000;
/// A repeated job can take this much longer than the first one.
const MARGIN_US: u64 = 1_000_000;
/// A worker has abandoned a message if it is silent for this time, and for several times its longest job.
const SILENCE_US: u64 = 2_500_000;
const JOBS_OF_SILENCE: u64 = 5;

#[derive(Default)]
pub(crate) struct HeldMessages {
    messages: BTreeMap<(u64, AppConsumer), HeldMessage>,
    /// When a fault last gave the application a reason to leave a message unfinished.
    setback_us: Option<u64>,
    last_traffic_us: u64,
    longest_job_us: u64,
}

pub(crate) struct HeldMessage {
    pub(crate) delivery: AppDelivery,
    first_delivered_us: u64,
    delivered_us: u64,
    /// The number of instances that have received it, one after the other.
    pub(crate) receivers: u64,
    response: Option<Response>,
}

#[derive(Clone, Copy)]
struct Response {
    attempt: u64,
    at_us: u64,
    is_final: bool,
    delay: Duration,
}

/// What the traffic shows of a message for which its consumer can still wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Custody {
    /// A worker has it, or has postponed it without a fault.
    Kept,
    /// After a fault, the worker has rejected it, has ended, or has been silent.
    Abandoned,
    /// It was never delivered, or is acknowledged. If the consumer waits for it, a fault has lost that.
    Unseen,
}

/// What else decides the custody of a message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Circumstances<'c> {
    pub(crate) now_us: u64,
    pub(crate) running_instances: &'c [u32],
    /// The sequences that fail at each delivery.
    pub(crate) poisoned: &'c [u64],
    /// Whether a worker can be waiting for a server, so that its silence says nothing.
    pub(crate) awaits_server: bool,
}

impl HeldMessage {
    pub(crate) fn is_finished(&self) -> bool {
        self.response.is_some_and(|response| response.is_final)
    }
}

impl HeldMessages {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events concern no delivery"
    )]
    pub(super) fn add(&mut self, at_us: u64, event: &AppEvent) {
        match event {
            AppEvent::Delivered(delivery) => self.add_delivery(at_us, delivery),
            AppEvent::Acked(ack) => {
                self.last_traffic_us = at_us;
                if let Some(message) = self.messages.get_mut(&(ack.sequence, ack.consumer.clone()))
                    && let Some(attempt) = ack.attempt
                    && !ack.is_progress
                    && message
                        .response
                        .is_none_or(|earlier| earlier.attempt <= attempt)
                {
                    let is_newest = attempt == message.delivery.attempt;
                    let start_us = if is_newest {
                        message.delivered_us
                    } else {
                        message.first_delivered_us
                    };
                    self.longest_job_us = self.longest_job_us.max(at_us - start_us);
                    message.response = Some(Response {
                        attempt,
                        at_us,
                        is_final: ack.is_final,
                        delay: Duration::from_millis(ack.delay_ms.unwrap_or(0)),
                    });
                }
            }
            AppEvent::Called(call) if call.fate.is_failure() => {
                self.last_traffic_us = at_us;
                self.set_back(at_us);
            }
            AppEvent::Instance(instance) if instance.change != InstanceChange::Started => {
                self.set_back(at_us)
            }
            _ => {}
        }
    }

    fn add_delivery(&mut self, at_us: u64, delivery: &AppDelivery) {
        let key = (delivery.sequence, delivery.consumer.clone());
        let earlier = self.messages.get(&key);
        let message = HeldMessage {
            delivery: delivery.clone(),
            first_delivered_us: earlier.map_or(at_us, |earlier| earlier.first_delivered_us),
            delivered_us: at_us,
            receivers: earlier.map_or(1, |earlier| {
                earlier.receivers + u64::from(earlier.delivery.instance != delivery.instance)
            }),
            response: None,
        };
        self.last_traffic_us = at_us;
        self.messages.insert(key, message);
        if self.messages.len() > MAX_MESSAGES {
            self.messages.pop_first();
        }
    }

    pub(super) fn set_back(&mut self, at_us: u64) {
        self.setback_us = Some(at_us);
    }

    pub(crate) fn get(&self, consumer: &AppConsumer, sequence: u64) -> Option<&HeldMessage> {
        self.messages.get(&(sequence, consumer.clone()))
    }

    pub(crate) fn has_any_of(&self, consumer: &AppConsumer) -> bool {
        self.messages.keys().any(|(_, other)| other == consumer)
    }

    /// Whether a worker can still be busy with a repeat of a finished message. The consumer no longer waits for it.
    pub(crate) fn has_running_repeat(&self, now_us: u64) -> bool {
        self.messages.values().any(|message| {
            message.response.is_some_and(|response| {
                let job_us = response.at_us - message.first_delivered_us;
                response.attempt < message.delivery.attempt
                    && now_us < message.delivered_us + job_us + MARGIN_US
            })
        })
    }

    /// The longest delay for which a rejected message still waits.
    pub(crate) fn longest_delay(&self, consumer: &AppConsumer) -> Duration {
        let messages = self
            .messages
            .values()
            .filter(|message| message.delivery.consumer == *consumer);
        let delays = messages.filter_map(|message| Some(message.response?.delay));
        delays.max().unwrap_or_default()
    }

    /// A worker that finds a lease rejects the message until that expires. So only a fault since the last delivery counts.
    pub(crate) fn custody(
        &self,
        consumer: &AppConsumer,
        sequence: u64,
        circumstances: Circumstances<'_>,
    ) -> Custody {
        let message = self.get(consumer, sequence);
        let delivered_us = message.map_or(0, |message| message.delivered_us);
        if self.setback_us < Some(delivered_us) && !circumstances.poisoned.contains(&sequence) {
            return Custody::Kept;
        }
        let Some(message) = message.filter(|message| !message.is_finished()) else {
            return Custody::Unseen;
        };
        let instance = message.delivery.instance;
        let has_ended =
            instance.is_some_and(|instance| !circumstances.running_instances.contains(&instance));
        let is_rejected = message
            .response
            .is_some_and(|response| response.attempt == message.delivery.attempt);
        let silence_us = SILENCE_US.max(self.longest_job_us.saturating_mul(JOBS_OF_SILENCE));
        let is_silent = !circumstances.awaits_server
            && circumstances.now_us > self.last_traffic_us + silence_us;
        if has_ended || is_rejected || is_silent {
            Custody::Abandoned
        } else {
            Custody::Kept
        }
    }
}
