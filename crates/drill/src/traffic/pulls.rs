//! What an application asks of its consumers, as far as that explains a stall or a redelivery.

use std::collections::HashMap;
use std::time::Duration;

use serde_json::{Map, Value};

use crate::history::{AppConsumer, PullState};
use crate::model::ConsumerRules;
use lifeboat_archive::internal::protocol::{Message, number, text};

/// Beyond this number of consumers, all are forgotten.
const MAX_CONSUMERS: usize = 256;
const HEARTBEAT: u16 = 100;
/// nats.java sends a new pull request after three missed heartbeats, and looks for that at every third one.
const MISSED_HEARTBEATS: u32 = 6;

#[derive(Debug, Default)]
pub(crate) struct Pulls {
    newest: HashMap<AppConsumer, Pull>,
    /// The `ack_wait` that it has requested together with a `backoff`. Servers replace it without a warning.
    pub(crate) overridden_ack_wait: Option<Duration>,
}

#[derive(Debug)]
struct Pull {
    reply: Box<[u8]>,
    request: Box<[u8]>,
    status: Option<u16>,
    is_before_reconnect: bool,
}

impl Pulls {
    pub(super) fn send(&mut self, message: &Message<'_>) {
        if !message.subject.starts_with(b"$JS.") {
            return;
        }
        let subject = text(message.subject);
        let Some((_, operation)) = subject.split_once(".API.CONSUMER.") else {
            return;
        };
        let pulled = operation
            .strip_prefix("MSG.NEXT.")
            .and_then(|names| names.split_once('.'));
        if let Some(((stream, name), reply)) = pulled.zip(message.reply) {
            if self.newest.len() >= MAX_CONSUMERS {
                self.newest.clear();
            }
            let pull = Pull {
                reply: reply.into(),
                request: message.payload[..message.payload.len().min(1024)].into(),
                status: None,
                is_before_reconnect: false,
            };
            self.newest.insert(AppConsumer::new(stream, name), pull);
        } else if let Some(Value::Object(config)) = parse(message.payload).get("config") {
            let rules = ConsumerRules(config);
            let requested = rules.first_backoff().and(rules.limit("ack_wait"));
            self.overridden_ack_wait = self
                .overridden_ack_wait
                .max(requested.map(Duration::from_nanos));
        }
    }

    pub(super) fn receive(&mut self, message: &Message<'_>) {
        let status = message
            .headers
            .strip_prefix(b"NATS/1.0 ")
            .and_then(|rest| number(rest.get(..3)?));
        if let Some(status) = status.filter(|status| *status != HEARTBEAT) {
            for pull in self
                .newest
                .values_mut()
                .filter(|pull| *pull.reply == *message.subject)
            {
                pull.status = Some(status);
            }
        }
    }

    pub(super) fn reconnect(&mut self) {
        for pull in self.newest.values_mut() {
            pull.is_before_reconnect = true;
        }
    }

    /// How long a library can take to notice that its last pull request was lost.
    pub(crate) fn longest_pause(&self, consumer: &AppConsumer) -> Duration {
        let request = self
            .newest
            .get(consumer)
            .map(|pull| parse(&pull.request))
            .unwrap_or_default();
        let time = |field| Duration::from_nanos(ConsumerRules(&request).limit(field).unwrap_or(0));
        time("expires").max(time("idle_heartbeat").saturating_mul(MISSED_HEARTBEATS))
    }

    /// Returns nothing if the last pull request of a consumer is not remarkable.
    pub(crate) fn state(&self, consumer: &AppConsumer) -> Option<PullState> {
        let pull = self.newest.get(consumer)?;
        let request = parse(&pull.request);
        let expires = ConsumerRules(&request).limit("expires").is_some()
            || request.get("no_wait") == Some(&Value::Bool(true));
        match pull.status {
            Some(status) => Some(PullState::Status(status)),
            None if pull.is_before_reconnect => Some(PullState::BeforeReconnect),
            None => (!expires).then_some(PullState::WithoutExpiry),
        }
    }
}

fn parse(payload: &[u8]) -> Map<String, Value> {
    serde_json::from_slice(payload).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[rstest::rstest]
    #[case::java(r#"{"expires": 30000000000, "idle_heartbeat": 15000000000}"#, 90)]
    #[case::long_fetch(r#"{"expires": 60000000000}"#, 60)]
    #[case::count_only("10", 0)]
    fn a_worker_may_pause_as_long_as_its_pull_request_says(
        #[case] request: &str,
        #[case] seconds: u64,
    ) {
        let mut pulls = Pulls::default();
        pulls.send(&Message {
            subject: b"$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing",
            subscription: b"",
            reply: Some(b"_INBOX.1"),
            headers: b"",
            payload: request.as_bytes(),
        });
        let pause = pulls.longest_pause(&AppConsumer::new("ORDERS", "billing"));
        assert_eq!(pause, Duration::from_secs(seconds));
    }
}
