//! The newest delivery of each message to an application, and its response.

use std::collections::BTreeMap;

use crate::history::{AppConsumer, AppDelivery, AppEvent};

/// Beyond this number, the oldest messages are forgotten.
const MAX_MESSAGES: usize = 20_000;
/// A repeated job can take this much longer than the first one.
const MARGIN_US: u64 = 1_000_000;
/// A crash can lose a response of this age.
const RECENT_US: u64 = 5_000_000;

#[derive(Default)]
pub(crate) struct HeldMessages(BTreeMap<(u64, AppConsumer), HeldMessage>);

struct HeldMessage {
    delivery: AppDelivery,
    first_delivered_us: u64,
    delivered_us: u64,
    response: Option<Response>,
}

#[derive(Clone, Copy)]
struct Response {
    attempt: u64,
    at_us: u64,
    is_final: bool,
}

impl HeldMessages {
    pub(super) fn add(&mut self, at_us: u64, event: &AppEvent) {
        if let AppEvent::Delivered(delivery) = event {
            let key = (delivery.sequence, delivery.consumer.clone());
            let first_delivered_us = self
                .0
                .get(&key)
                .map_or(at_us, |earlier| earlier.first_delivered_us);
            let message = HeldMessage {
                delivery: delivery.clone(),
                first_delivered_us,
                delivered_us: at_us,
                response: None,
            };
            self.0.insert(key, message);
            if self.0.len() > MAX_MESSAGES {
                self.0.pop_first();
            }
        } else if let AppEvent::Acked(ack) = event
            && !ack.is_progress
            && let Some(message) = self.0.get_mut(&(ack.sequence, ack.consumer.clone()))
            && let Some(attempt) = ack.attempt
            && message
                .response
                .is_none_or(|earlier| earlier.attempt <= attempt)
        {
            message.response = Some(Response {
                attempt,
                at_us,
                is_final: ack.is_final,
            });
        }
    }

    /// Whether a worker can still be busy with a repeat of a finished message. The consumer no longer waits for it.
    pub(crate) fn has_running_repeat(&self, now_us: u64) -> bool {
        self.0.values().any(|message| {
            message.response.is_some_and(|response| {
                let job_us = response.at_us - message.first_delivered_us;
                response.attempt < message.delivery.attempt
                    && now_us < message.delivered_us + job_us + MARGIN_US
            })
        })
    }

    /// The deliveries to these instances for which a consumer can still wait.
    pub(crate) fn left_by(&self, instances: &[u32], now_us: u64) -> Vec<AppDelivery> {
        let left = self.0.values().filter(|message| {
            message
                .delivery
                .instance
                .is_some_and(|instance| instances.contains(&instance))
                && message
                    .response
                    .is_none_or(|response| now_us < response.at_us + RECENT_US)
        });
        left.map(|message| message.delivery.clone()).collect()
    }

    /// The newest delivery of a message, unless the application has finished with it.
    pub(crate) fn unfinished(&self, consumer: &AppConsumer, sequence: u64) -> Option<AppDelivery> {
        let message = self.0.get(&(sequence, consumer.clone()))?;
        let is_finished = message.response.is_some_and(|response| response.is_final);
        (!is_finished).then(|| message.delivery.clone())
    }
}
