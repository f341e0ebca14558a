//! Turns operations into requests, and responses into answers.

mod consumers;
mod reads;
mod streams;

use std::collections::BTreeMap;
use std::io;

use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::answer::{Answer, SKIPPED};
use crate::client::{Client, Message, REPUBLISHED, Request};
use crate::operation::{COPY, Fields, Kind, Operation, STREAM, time_reference};
use crate::side::Conditions;

/// One run of a sequence on one side.
pub(crate) struct Session {
    client: Client,
    conditions: Conditions,
    /// The stream that clients publish to.
    stream: &'static str,
    /// That of the current operation.
    answer: Answer,
    /// The accepted configuration of the stream. Empty if there is no stream.
    config: Fields,
    consumers: BTreeMap<String, consumers::Consumer>,
    has_copy: bool,
    /// The payload of a message is its number.
    published: usize,
    /// The atomic batch that the next `publish_batch` continues.
    open_batch: Option<streams::Batch>,
    /// Messages from before have to keep an earlier time.
    interrupted_at: Option<OffsetDateTime>,
}

impl Session {
    pub(crate) fn new(client: Client, conditions: Conditions) -> Self {
        Self {
            client,
            conditions,
            stream: STREAM,
            answer: Answer::default(),
            config: Fields::new(),
            consumers: BTreeMap::new(),
            has_copy: false,
            published: 0,
            open_batch: None,
            interrupted_at: None,
        }
    }

    pub(crate) fn of_stream(self, stream: &'static str) -> Self {
        Self { stream, ..self }
    }

    pub(crate) fn has_stream(&self) -> bool {
        !self.config.is_empty()
    }

    pub(crate) fn has_copy(&self) -> bool {
        self.has_copy
    }

    pub(crate) fn take_answer(&mut self) -> Answer {
        std::mem::take(&mut self.answer)
    }

    /// Continues with the connection from after an interruption.
    pub(crate) async fn resume(&mut self, client: Client) -> io::Result<()> {
        self.client = client;
        self.wait_for_copy().await
    }

    pub(crate) async fn perform(&mut self, operation: &Operation) -> io::Result<()> {
        let body = self.resolve_times(operation.body()).await?;
        let (stream, consumer) = (
            operation.text("stream").unwrap_or(self.stream),
            operation.consumer(),
        );
        if operation.kind.needs_consumer() && !self.consumers.contains_key(consumer) {
            self.answer
                .reject(SKIPPED, &format!("there is no consumer {consumer}"));
            return Ok(());
        }
        match operation.kind {
            Kind::CreateStream => self.create_stream(body).await,
            Kind::UpdateStream => self.put_stream("UPDATE", self.config.clone(), body).await,
            Kind::CreateMirror | Kind::CreateSource => self.create_copy(operation.kind, body).await,
            Kind::Publish | Kind::PublishBatch | Kind::PublishTimed => {
                self.publish(operation).await
            }
            Kind::Purge => {
                self.ask(&format!("STREAM.PURGE.{stream}"), body, &["purged"])
                    .await
            }
            Kind::DeleteMessage => {
                self.ask(&format!("STREAM.MSG.DELETE.{stream}"), body, &[])
                    .await
            }
            Kind::Get => self.get(stream, json!(body)).await,
            Kind::DirectGet => self.direct_get(body).await,
            Kind::ReadAll => self.read_all(stream).await,
            Kind::StreamInfo => self.stream_info(stream, body).await,
            Kind::CreateConsumer | Kind::UpdateConsumer => self.put_consumer(consumer, body).await,
            Kind::DeleteConsumer => self.delete_consumer(consumer).await,
            Kind::PauseConsumer => {
                self.ask(
                    &format!("CONSUMER.PAUSE.{}.{consumer}", self.stream),
                    body,
                    &["paused"],
                )
                .await
            }
            Kind::ResetConsumer => self.reset_consumer(consumer, body).await,
            Kind::ConsumerInfo => self.consumer_info(consumer).await,
            Kind::Fetch => self.fetch(consumer, body).await,
            Kind::Ack => self.acknowledge(operation).await,
            Kind::Checkpoint => self.wait_for_copy().await,
            Kind::Interrupt => {
                // Only the memory of a server has an open batch.
                self.open_batch = None;
                if self.conditions.settles {
                    self.settle().await?;
                }
                self.wait_for_copy().await?;
                self.interrupted_at = Some(OffsetDateTime::now_utc());
                Ok(())
            }
        }
    }

    pub(crate) async fn delete_streams(&mut self) -> io::Result<()> {
        if self.has_copy {
            self.delete(COPY).await?;
        }
        if self.has_stream() {
            self.delete(self.stream).await?;
        }
        Ok(())
    }

    /// Deletes the stream, and continues like a client that has never created it.
    pub(crate) async fn delete_stream(&mut self) -> io::Result<()> {
        self.consumers.clear();
        self.config.clear();
        self.open_batch = None;
        self.delete(self.stream).await
    }

    async fn delete(&mut self, stream: &str) -> io::Result<()> {
        let response = self
            .look_up(&format!("STREAM.DELETE.{stream}"), Value::Null)
            .await?;
        if response["success"] != true {
            return Err(io::Error::other(response.to_string()));
        }
        Ok(())
    }

    /// Sends a request that belongs to the operation, and so appears in a bug report.
    async fn send(&mut self, request: Request) -> io::Result<Message> {
        let response = self.client.request(&request).await;
        self.answer.requests.push(request);
        response
    }

    /// Calls the API. After a rejection, which becomes the answer, it returns `None`.
    async fn call(&mut self, call: &str, body: Value) -> io::Result<Option<Value>> {
        let response = self.send(api_request(call, &body)).await?;
        Ok(self.accept(&response))
    }

    fn accept(&mut self, response: &Message) -> Option<Value> {
        if let Some(status) = response.status() {
            self.answer.reject(status, "");
            return None;
        }
        let response: Value = serde_json::from_slice(&response.payload).unwrap_or_default();
        if let Some(error) = response.get("error") {
            self.answer.reject(
                error["err_code"].clone(),
                error["description"].as_str().unwrap_or_default(),
            );
            return None;
        }
        Some(response)
    }

    /// Calls the API, and takes some fields of the response as the answer, such as `state.bytes`.
    async fn ask(&mut self, call: &str, body: Fields, facts: &[&str]) -> io::Result<()> {
        let body = if body.is_empty() {
            Value::Null
        } else {
            Value::Object(body)
        };
        let response = self.call(call, body).await?.unwrap_or_default();
        for fact in facts {
            match fact.split('.').fold(&response, |value, key| &value[key]) {
                Value::Object(config) if *fact == "config" => {
                    self.answer.facts.extend(settings_of(config))
                }
                Value::Null => {}
                value @ (Value::Bool(_)
                | Value::Number(_)
                | Value::String(_)
                | Value::Array(_)
                | Value::Object(_)) => self.answer.set(fact, value.clone()),
            }
        }
        Ok(())
    }

    /// Calls the API without changing the answer.
    pub(crate) async fn look_up(&mut self, call: &str, body: Value) -> io::Result<Value> {
        let response = self.client.request(&api_request(call, &body)).await?;
        Ok(serde_json::from_slice(&response.payload).unwrap_or_default())
    }

    /// Replaces a value such as `@3` with the time of that message on this side.
    async fn resolve_times(&mut self, mut body: Fields) -> io::Result<Fields> {
        for value in body.values_mut() {
            let Some(sequence) = time_reference(value) else {
                continue;
            };
            let found = self
                .look_up(
                    &format!("STREAM.MSG.GET.{}", self.stream),
                    json!({ "seq": sequence, "next_by_subj": ">" }),
                )
                .await?;
            let now = || {
                json!(
                    OffsetDateTime::now_utc()
                        .format(&Rfc3339)
                        .unwrap_or_default()
                )
            };
            *value = found["message"].get("time").cloned().unwrap_or_else(now);
        }
        Ok(body)
    }

    /// A stream republishes a message before it acknowledges it.
    fn add_republished(&mut self) {
        while let Some(message) = self.client.take_parked(REPUBLISHED) {
            self.answer.push("republished", reads::describe(&message));
        }
    }
}

fn api_request(call: &str, body: &Value) -> Request {
    Request::api(
        call,
        if body.is_null() {
            String::new()
        } else {
            body.to_string()
        },
    )
}

/// Releases add fields with empty defaults, and servers add metadata of their own. Times are each side's own.
fn settings_of(config: &Fields) -> impl Iterator<Item = (String, Value)> {
    let mut config = config.clone();
    if let Some(Value::Object(metadata)) = config.get_mut("metadata") {
        metadata.retain(|key, _| !key.starts_with("_nats"));
    }
    let empty = [json!(false), json!(0), json!({})];
    config.retain(|field, value| !empty.contains(value) && field != "opt_start_time");
    config
        .into_iter()
        .map(|(field, value)| (format!("config.{field}"), value))
}
