//! Keeps a copy of a work queue or an interest stream from stalling after a restore.
//!
//! From 2.14 on, it reads through a durable consumer, and acknowledges only its own position. If that consumer is further
//! behind than `max_ack_pending`, as when the queue was saved first, it waits for acknowledgements for good.

use serde_json::{Map, Value};

use super::restore_plan::RestorePlan;
use crate::jetstream::{ConsumerInfo, reader_of};

/// A mirror or a source, and how far it has copied its upstream.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    /// The id of its account, if that is known.
    pub(crate) account: Option<String>,
    pub(crate) stream: String,
    pub(crate) position: u64,
}

/// Returns the number of deliveries after which a consumer of a copy waits.
fn window_of(config: &Map<String, Value>) -> Option<u64> {
    let is_waiting = config.get("ack_policy")? == "flow_control";
    (config.get("max_ack_pending")?.as_u64()).filter(|window| is_waiting && *window > 0)
}

/// Whether the consumer of a copy waits for acknowledgements, although it has more to deliver.
pub(crate) fn is_waiting(consumer: &ConsumerInfo) -> bool {
    let window = window_of(&consumer.config);
    consumer.num_pending > 0 && window.is_some_and(|window| consumer.num_ack_pending >= window)
}

/// Says how to move a consumer to the position of its copy.
pub(crate) fn describe_reset((stream, consumer): (&str, &str), next: &str) -> String {
    format!("send {{\"seq\": {next}}} to $JS.API.CONSUMER.RESET.{stream}.{consumer}")
}

impl Reader {
    pub(super) fn of(plan: &RestorePlan, account: Option<String>, position: u64) -> Self {
        Self {
            account,
            stream: plan.stream.clone(),
            position,
        }
    }

    fn uses(&self, config: &Map<String, Value>) -> bool {
        reader_of(config).is_some_and(|(stream, account)| {
            stream == self.stream
                && self
                    .account
                    .as_deref()
                    .is_none_or(|own| account == Some(own))
        })
    }

    fn is_far_ahead(&self, config: &Map<String, Value>, ack_floor: u64) -> bool {
        window_of(config).is_some_and(|window| self.position.saturating_sub(ack_floor) > window)
    }

    fn describe_stall(&self, upstream: &str, consumer: &str) -> String {
        let next = self.position.saturating_add(1).to_string();
        format!(
            "stream {} can stop receiving messages, because consumer {consumer} of {upstream} is far behind it; if it does, {}",
            self.stream,
            describe_reset((upstream, consumer), &next)
        )
    }

    /// Describes the stall that one of the consumers of an existing upstream can cause.
    pub(crate) fn find_stall(&self, upstream: &str, consumers: &[ConsumerInfo]) -> Option<String> {
        let mut own = consumers.iter().filter(|one| self.uses(&one.config));
        let behind = own.find(|one| self.is_far_ahead(&one.config, one.ack_floor.stream))?;
        Some(self.describe_stall(upstream, &behind.name))
    }
}

impl RestorePlan {
    /// Moves the consumer of a copy to the position of that, if it is too far behind. The copy has to fit the backup.
    pub(crate) fn advance_consumer_of(&mut self, reader: &Reader) {
        let is_sent = self.sends_messages() && reader.position <= self.last_sequence;
        let own = self.consumers.iter_mut();
        let own = Vec::from_iter(own.filter(|one| is_sent && reader.uses(&one.config)));
        // Each of several sources with one upstream has its own position.
        let is_alone = own.len() == 1;
        let mut all = own.into_iter();
        let Some(consumer) =
            all.find(|one| reader.is_far_ahead(&one.config, one.state.ack_floor.stream))
        else {
            return;
        };
        if !is_alone {
            let stall = reader.describe_stall(&self.stream, &consumer.name);
            return self.add_harm(Some(stall));
        }
        consumer.state.ack_floor.stream = reader.position;
        consumer.resume_at_ack_floor();
        self.notes.push(format!(
            "consumer {} continues after sequence {}, because stream {} has the messages up to there; a work queue can keep \
             those until you purge them",
            consumer.name, reader.position, reader.stream
        ));
        self.rewrite_for_consumers();
    }
}
