//! The configuration of consumers.

use serde_json::{Value, json};

use super::StreamSpec;

impl StreamSpec {
    /// The consumers that exist before the first step.
    pub fn initial_consumers(&self) -> impl Iterator<Item = &String> {
        let consumers = self.consumers.iter().chain(&self.idle_consumers);
        consumers.filter(|consumer| !self.later_consumers.contains(consumer))
    }

    /// The configuration of a consumer, as the server takes it.
    ///
    /// `ack_wait` is twice the time after which an acknowledgement counts as unknown, so that a message is not delivered
    /// again while its acknowledgement may still be confirmed.
    pub fn consumer_config(&self, name: &str) -> Value {
        let mut config = json!({
            "durable_name": name,
            "ack_policy": "explicit",
            "ack_wait": 10_000_000_000_u64,
            "max_ack_pending": self.ack_limit.unwrap_or(usize::MAX).min(10_000),
        });
        if let Some(replicas) = self.consumer_replicas {
            config["num_replicas"] = json!(replicas);
        }
        config
    }
}
