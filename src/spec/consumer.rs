//! The configuration of consumers.

use serde_json::{Map, Value, json};

use super::at::{At, Result};
use super::stream::{StreamSpec, StreamTable, as_usize};
use lifeboat_archive::model::{Retention, RetentionPolicy};

impl StreamTable {
    fn all_consumers(&self) -> impl Iterator<Item = &At<String>> {
        let own = self.consumers.iter().chain(&self.idle_consumers);
        own.chain(&self.external_consumers)
    }

    pub(super) fn consumer_names(&self) -> Result<Vec<String>> {
        let mut names: Vec<String> = Vec::new();
        for consumer in self.all_consumers() {
            consumer.check_name("consumer name")?;
            if names.contains(consumer) {
                return Err(consumer.error(format!("duplicate consumer `{consumer}`")));
            }
            names.push((**consumer).clone());
        }
        Ok(names)
    }

    pub(super) fn consumer_replicas(
        &self,
        config: &Map<String, Value>,
        replicas: u64,
    ) -> Result<Option<usize>> {
        let Some(wanted) = &self.consumer_replicas else {
            return Ok(None);
        };
        let policy = config.get("retention").and_then(Value::as_str);
        if self.all_consumers().next().is_none() {
            return Err(wanted.error("the stream has no consumers"));
        }
        if policy.is_some_and(|policy| policy != "limits") {
            let message =
                "consumers of interest and work-queue streams have as many replicas as the stream";
            return Err(wanted.error(message));
        }
        let count = wanted.in_range(1..=replicas, "replicas of a consumer")?;
        Ok(Some(as_usize(count)))
    }

    /// The messages that the server may remove. Interest and work-queue streams need consumers whose acknowledgements
    /// explain what is missing.
    pub(super) fn retention(&self, fields: &Map<String, Value>) -> Result<Retention> {
        let mut retention = Retention::from_config(fields);
        let consumers = self.all_consumers().count();
        match (retention.policy, consumers) {
            (RetentionPolicy::Limits, _)
            | (RetentionPolicy::Interest, 1..)
            | (RetentionPolicy::WorkQueue, 1) => {}
            (RetentionPolicy::Interest | RetentionPolicy::WorkQueue, 0) => {
                let message =
                    "without a consumer, consumed and lost messages look the same: add `consumers`";
                return Err(self.name.error(message));
            }
            (RetentionPolicy::WorkQueue, _) => {
                return Err(self.name.error("a work queue has exactly one consumer"));
            }
        }
        if !self.idle_consumers.is_empty() {
            // An idle consumer never acknowledges, so all messages stay.
            retention.policy = RetentionPolicy::Limits;
        }
        Ok(retention)
    }
}

impl StreamSpec {
    /// The consumers of all kinds.
    pub(crate) fn all_consumers(&self) -> impl Iterator<Item = &String> {
        let own = self.consumers.iter().chain(&self.idle_consumers);
        own.chain(&self.external_consumers)
    }

    /// The consumers that exist before the first step.
    pub fn initial_consumers(&self) -> impl Iterator<Item = &String> {
        let consumers = self.all_consumers();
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
            "max_ack_pending": 10_000,
        });
        if let Some(replicas) = self.consumer_replicas {
            config["num_replicas"] = json!(replicas);
        }
        config
    }
}
