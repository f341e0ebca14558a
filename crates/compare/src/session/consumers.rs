//! The operations of consumers.

use std::io;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use serde_json::{Value, json};

use super::Session;
use super::reads::{MAX_MESSAGES, describe};
use crate::answer::{CONTENT, SEQUENCES};
use crate::client::{Message, Request, Subscription};
use crate::operation::{Fields, Operation};

/// No message is delivered again because of the time.
const ACK_WAIT_NS: u64 = 3_600_000_000_000;
const BATCH: u64 = 100;
const ACK: &str = "+ACK";
const DELAYED_NAK: &str = "-NAK ";
/// Servers look for expired deliveries 10 ms after a response with a delay.
const DELAY_NOTICED: Duration = Duration::from_millis(50);
/// After this silence, the consumer is asked whether it has more to deliver.
const SILENCE: Duration = Duration::from_millis(15);
const DELIVERED_WITHIN: Duration = Duration::from_secs(1);
const STATE: [&str; 9] = [
    "config",
    "delivered.stream_seq",
    "delivered.consumer_seq",
    "ack_floor.stream_seq",
    "ack_floor.consumer_seq",
    "num_ack_pending",
    "num_redelivered",
    "num_pending",
    "paused",
];

#[derive(Default)]
pub(super) struct Consumer {
    config: Fields,
    /// The reply subjects of the deliveries without a response.
    outstanding: Vec<String>,
    /// Those of the deliveries whose response has left them open.
    deferred: Vec<String>,
}

impl Session {
    pub(super) async fn put_consumer(&mut self, name: &str, mut changes: Fields) -> io::Result<()> {
        let defaults = [
            ("durable_name", json!(name)),
            ("ack_policy", json!("explicit")),
            ("ack_wait", json!(ACK_WAIT_NS)),
        ];
        let mut config = match self.consumers.get(name) {
            Some(consumer) => consumer.config.clone(),
            None => defaults
                .into_iter()
                .map(|(field, value)| (field.to_owned(), value))
                .collect(),
        };
        // Servers reject a consumer with both kinds of filters.
        if changes
            .keys()
            .any(|field| field.starts_with("filter_subject"))
        {
            config.retain(|field, _| !field.starts_with("filter_subject"));
        }
        if let Some(Value::String(subject)) = changes.get_mut("deliver_subject") {
            subject.extend([".", name]);
        }
        config.extend(changes);

        let body = json!({ "stream_name": self.stream, "config": config });
        if self
            .call(&format!("CONSUMER.CREATE.{}.{name}", self.stream), body)
            .await?
            .is_some()
        {
            self.consumer(name).config = config;
        }
        Ok(())
    }

    pub(super) async fn delete_consumer(&mut self, name: &str) -> io::Result<()> {
        self.consumers.remove(name);
        self.ask(
            &format!("CONSUMER.DELETE.{}.{name}", self.stream),
            Fields::new(),
            &[],
        )
        .await
    }

    pub(super) async fn reset_consumer(&mut self, name: &str, body: Fields) -> io::Result<()> {
        let consumer = self.consumer(name);
        consumer.outstanding.clear();
        consumer.deferred.clear();
        self.ask(
            &format!("CONSUMER.RESET.{}.{name}", self.stream),
            body,
            &["reset_seq"],
        )
        .await
    }

    pub(super) async fn consumer_info(&mut self, name: &str) -> io::Result<()> {
        self.ask(
            &format!("CONSUMER.INFO.{}.{name}", self.stream),
            Fields::new(),
            &STATE,
        )
        .await
    }

    /// Takes what a consumer can deliver now. A push consumer gets a subscription for that long.
    pub(super) async fn fetch(&mut self, name: &str, mut body: Fields) -> io::Result<()> {
        let mut most = MAX_MESSAGES as u64;
        let deliveries = if let Some(Value::String(subject)) =
            self.consumer(name).config.get("deliver_subject").cloned()
        {
            self.client.subscribe(&subject).await?
        } else {
            most = body
                .entry("batch")
                .or_insert(json!(BATCH))
                .as_u64()
                .unwrap_or(1);
            body.insert(String::from("no_wait"), json!(true));
            let request = Request::api(
                &format!("CONSUMER.MSG.NEXT.{}.{name}", self.stream),
                json!(body).to_string(),
            );
            self.answer.requests.push(request.clone());
            self.client.request_many(&request).await?
        };

        for _ in 0..most {
            let Some(message) = self.next_delivery(name, deliveries).await? else {
                break;
            };
            if let Some(status) = message.status() {
                // Both say that nothing more is there.
                if !status.starts_with("404") && !status.starts_with("408") {
                    self.answer.reject(status, "");
                }
                break;
            }
            self.add_delivery(name, message);
        }
        self.client.unsubscribe(deliveries).await
    }

    /// A consumer sends no status if it pushes, or if it has reached `max_ack_pending`.
    async fn next_delivery(
        &mut self,
        name: &str,
        deliveries: Subscription,
    ) -> io::Result<Option<Message>> {
        let started = Instant::now();
        let mut is_exhausted = false;
        loop {
            let message = self.client.next(deliveries, SILENCE).await?;
            if message.is_some() || is_exhausted {
                return Ok(message);
            }
            let info = self
                .look_up(
                    &format!("CONSUMER.INFO.{}.{name}", self.stream),
                    Value::Null,
                )
                .await?;
            let limit = info["config"]["max_ack_pending"].as_u64();
            let is_blocked = info["paused"] == true
                || limit.is_some() && info["num_ack_pending"].as_u64() >= limit;
            let has_pushed_all = info["push_bound"] == true && info["num_pending"] == 0;
            is_exhausted = is_blocked || has_pushed_all || started.elapsed() > DELIVERED_WITHIN;
        }
    }

    fn add_delivery(&mut self, name: &str, message: Message) {
        // Both forms of a reply subject end with these numbers.
        let facts = [
            Some("num_pending"),
            None,
            Some("consumer_seq"),
            Some(SEQUENCES),
            Some("num_delivered"),
        ];
        for (fact, number) in facts.into_iter().zip(message.reply.rsplit('.')) {
            if let Some(fact) = fact {
                self.answer.push(fact, number.parse::<u64>().ok());
            }
        }
        self.answer.push(CONTENT, describe(&message));

        let consumer = self.consumer(name);
        if consumer
            .config
            .get("ack_policy")
            .is_some_and(|policy| policy != "none")
        {
            consumer.outstanding.push(message.reply);
        }
    }

    pub(super) async fn acknowledge(&mut self, operation: &Operation) -> io::Result<()> {
        let response = operation.text("response").unwrap_or(ACK);
        for _ in 0..operation.number("count").unwrap_or(1) {
            let consumer = self.consumer(operation.consumer());
            let Some(newest) = consumer.outstanding.len().checked_sub(1) else {
                break;
            };
            let index = operation.number("skip").unwrap_or(0).min(newest);
            let delivery = consumer.outstanding.remove(index);
            if ![ACK, "+TERM"].contains(&response) {
                consumer.deferred.push(delivery.clone());
            }

            self.respond(delivery, response).await?;
        }

        if response.starts_with(DELAYED_NAK) && !self.answer.requests.is_empty() {
            pause_for(DELAY_NOTICED).await;
        }
        Ok(())
    }

    /// Acknowledges all open deliveries.
    pub(super) async fn settle(&mut self) -> io::Result<()> {
        let mut deliveries = Vec::new();
        for consumer in self.consumers.values_mut() {
            deliveries.append(&mut consumer.deferred);
            deliveries.append(&mut consumer.outstanding);
        }
        for delivery in deliveries {
            self.respond(delivery, ACK).await?;
        }
        Ok(())
    }

    async fn respond(&mut self, delivery: String, response: &str) -> io::Result<()> {
        let request = Request {
            subject: delivery,
            headers: Vec::new(),
            body: response.to_owned(),
        };
        let confirmation = self.send(request).await?;
        self.accept(&confirmation);
        Ok(())
    }

    fn consumer(&mut self, name: &str) -> &mut Consumer {
        self.consumers.entry(name.to_owned()).or_default()
    }
}
