//! Runs operations as an application would, and records their results in the model.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE;
use serde_json::{Value, json};

use crate::case::{Action, Body, Filter, Kind, Operation};
use crate::client::{Client, Delivery, Result, TIMEOUT};
use crate::generate::KEYS;
use crate::message::{Id, Message, marker};
use crate::model::{Model, is_open};
use crate::servers::Servers;

/// How long to wait for an effect that makes a case repeatable, but that the oracle does not rely on.
const GRACE: Duration = Duration::from_millis(500);

pub(crate) struct Workload<'a> {
    pub(crate) servers: &'a Servers,
    pub(crate) client: Client,
    pub(crate) model: Model,
    /// Whether no operation ran during the backup.
    pub(crate) was_quiet: bool,
    /// The names of the streams of which it has deleted or purged messages.
    pub(crate) reduced: Vec<String>,
    /// The message that each mirror or sourcing stream is about to receive.
    in_transit: BTreeMap<usize, Id>,
}

impl<'a> Workload<'a> {
    pub(crate) fn new(servers: &'a Servers, model: Model) -> Self {
        Self {
            servers,
            client: servers.client.clone(),
            model,
            was_quiet: true,
            reduced: Vec::new(),
            in_transit: BTreeMap::new(),
        }
    }

    pub(crate) async fn run(&mut self, operations: &[Operation]) -> Result<()> {
        for operation in operations {
            for key in operation.key..=operation.key + operation.repeat {
                self.run_once(Operation { key, ..*operation }).await?;
                self.observe().await?;
            }
        }
        Ok(())
    }

    /// Waits for mirrors and sources, and reads what the streams have now.
    pub(crate) async fn observe(&mut self) -> Result<()> {
        for stream in self.model.upstreams_first() {
            let (name, origin) = (self.model.name(stream), self.model.case.origin(stream));
            let id = self.in_transit.remove(&stream);
            // An interest stream drops the messages that arrive before the consumer of the source.
            let may_drop = self.model.kind(origin) == Kind::Interest;
            let within = if may_drop { GRACE } else { TIMEOUT };
            let view = &mut self.model.views[stream];
            let arrived = self.client.refresh_until(&name, view, within, |view| {
                id.is_none_or(|id| view.seen.contains(&id))
            });
            if !arrived.await? && !may_drop {
                return Err(format!(
                    "{name} did not receive message {id:?} before the restore"
                ));
            }
        }
        if !self.model.states.is_empty() {
            self.model.record_state();
        }
        Ok(())
    }

    /// Returns whether the stream has accepted the message.
    pub(crate) async fn publish(&mut self, stream: usize, id: Id) -> Result<bool> {
        let message = self.model.message(id).clone();
        let Some(sequence) = self.client.publish(&message).await? else {
            return Ok(false);
        };
        for downstream in self.model.case.downstreams(stream) {
            let settings = &self.model.case.streams[downstream];
            let passes = !settings.gated || Filter::Wildcard.matches(&message.subject);
            if passes && is_open(settings, &self.model.views[downstream]) && !message.expires() {
                self.in_transit.insert(downstream, id);
            }
        }
        self.model.views[stream].insert(sequence, message);
        Ok(true)
    }

    async fn run_once(&mut self, operation: Operation) -> Result<()> {
        match operation.action {
            Action::Write
            | Action::Delete
            | Action::Purge
            | Action::PurgeAll
            | Action::Rollup
            | Action::RollupAll => {
                let stream = self
                    .model
                    .case
                    .select(operation.stream, |stream| !stream.kind.is_derived())
                    .unwrap();
                if self.model.kind(stream) == Kind::Objects {
                    self.change_object(stream, operation).await
                } else {
                    self.change_stream(stream, operation).await
                }
            }
            Action::Fetch
            | Action::Ack
            | Action::Nak
            | Action::Fail
            | Action::Requeue
            | Action::RequeueOwnSubject => self.work(operation).await,
            Action::Move => self.open_source(operation.stream).await,
        }
    }

    async fn change_stream(&mut self, stream: usize, operation: Operation) -> Result<()> {
        let Operation {
            action,
            key,
            mut body,
            ..
        } = operation;
        let settings = self.model.case.streams[stream].clone();
        let subject = self.model.subject(stream, &format!("m.{}", key % KEYS));
        let removes = matches!(action, Action::Delete | Action::Purge | Action::PurgeAll);
        if removes && settings.kind != Kind::Bucket {
            self.reduced.push(self.model.name(stream));
            return self.remove(stream, operation, &subject).await;
        }
        let has_ttls = settings.ttls && self.servers.is_since(11) && action == Action::Write;
        if !has_ttls && matches!(body, Body::LongTtl | Body::ShortTtl) {
            body = Body::Short;
        }
        let (id, published) = self.model.create(|id| {
            let message = Message::new(id, subject, if removes { Body::Empty } else { body });
            if action == Action::Delete {
                message.header("KV-Operation", "DEL")
            } else if removes {
                message
                    .header("KV-Operation", "PURGE")
                    .header("Nats-Rollup", "sub")
            } else if settings.rollups && action != Action::Write {
                message.header(
                    "Nats-Rollup",
                    if action == Action::Rollup {
                        "sub"
                    } else {
                        "all"
                    },
                )
            } else {
                message
            }
        });
        published.is_tombstone = removes;
        self.publish(stream, id).await.map(drop)
    }

    /// Deletes or purges messages. Servers of 2.10 reject that during a snapshot, which the next read shows.
    async fn remove(&self, stream: usize, operation: Operation, subject: &str) -> Result<()> {
        let (call, body) = if operation.action == Action::Delete {
            let messages = self.model.views[stream].messages.iter().rev();
            let mut messages =
                messages.filter(|(_, (_, message))| Filter::Wildcard.matches(&message.subject));
            let Some((sequence, _)) = messages.nth(operation.key) else {
                return Ok(());
            };
            (
                "MSG.DELETE",
                json!({ "seq": sequence, "no_erase": operation.key.is_multiple_of(2) }),
            )
        } else if operation.action == Action::Purge {
            ("PURGE", json!({ "filter": subject }))
        } else {
            ("PURGE", Value::Null)
        };
        let call = format!("STREAM.{call}.{}", self.model.name(stream));
        self.client.try_api(&call, &body).await.map(drop)
    }

    /// Puts or deletes an object in the steps of ADR-20: new chunks, the description, a purge of the old chunks.
    async fn change_object(&mut self, stream: usize, operation: Operation) -> Result<()> {
        let (bucket, name) = (
            self.model.short_name(stream),
            format!("file{}", operation.key % KEYS),
        );
        let subject = format!("$O.{bucket}.M.{}", BASE64_URL_SAFE.encode(&name));
        let old = self.model.views[stream].values().get(&*subject).copied();
        let old_chunk = old.and_then(|old| self.model.published[&old].chunks.first().copied());
        let deletes = matches!(
            operation.action,
            Action::Delete | Action::Purge | Action::PurgeAll
        );
        let first = Id::try_from(self.model.published.len()).unwrap() + 1;
        let nuid = marker(if deletes {
            old_chunk.unwrap_or(first)
        } else {
            first
        });
        let body = if operation.body == Body::Large {
            Body::Large
        } else {
            Body::Short
        };
        let (mut chunks, mut size) = (Vec::new(), 0);
        for _ in 0..if deletes { 0 } else { 1 + operation.target } {
            let subject = self.model.subject(stream, &nuid);
            let (id, chunk) = self.model.create(|id| Message::new(id, subject, body));
            size += chunk.message.payload.len();
            chunks.push(id);
            self.publish(stream, id).await?;
        }
        let info = json!({
            "name": name, "bucket": bucket, "nuid": nuid, "size": size, "chunks": chunks.len(), "deleted": deletes,
        });
        let describe = |id| {
            Message::with_id_header(id, subject, info.to_string().into())
                .header("Nats-Rollup", "sub")
        };
        let (id, published) = self.model.create(describe);
        (published.chunks, published.is_tombstone) = (chunks, deletes);
        self.publish(stream, id).await?;
        let Some(old_chunk) = old_chunk else {
            return Ok(());
        };
        self.observe().await?;
        let purge = Operation {
            action: Action::Purge,
            ..operation
        };
        self.remove(stream, purge, &self.model.message(old_chunk).subject)
            .await
    }

    async fn open_source(&mut self, index: usize) -> Result<()> {
        let Some(stream) = self.model.case.select(index, |stream| stream.gated) else {
            return Ok(());
        };
        if is_open(&self.model.case.streams[stream], &self.model.views[stream]) {
            return Ok(());
        }
        let origin = self.model.case.origin(stream);
        let mut config = self.stream_config(stream);
        let mut source = config["sources"][0].clone();
        source["filter_subject"] = json!(self.model.subject(stream, "m.*"));
        config["sources"].as_array_mut().unwrap().push(source);
        self.client
            .api(
                &format!("STREAM.UPDATE.{}", self.model.name(stream)),
                &config,
            )
            .await?;
        let messages = self.model.views[origin].messages.values();
        let mut moving = messages.filter(|(_, message)| {
            Filter::Wildcard.matches(&message.subject) && !message.expires()
        });
        let Some(&(last, _)) = moving.next_back() else {
            return Ok(());
        };
        self.in_transit.insert(stream, last);
        if self.model.kind(origin) == Kind::WorkQueue {
            // From 2.14 on, a source acknowledges with its next heartbeat.
            self.wait_for_removal(origin, last, 3 * GRACE).await?;
        }
        Ok(())
    }

    async fn wait_for_removal(&mut self, stream: usize, id: Id, within: Duration) -> Result<()> {
        let (name, view) = (self.model.name(stream), &mut self.model.views[stream]);
        self.client
            .refresh_until(&name, view, within, |view| !view.ids().contains(&id))
            .await
            .map(drop)
    }

    /// Lets a consumer receive a message or respond to one.
    async fn work(&mut self, operation: Operation) -> Result<()> {
        let Operation { action, key, .. } = operation;
        let requeues = matches!(action, Action::Requeue | Action::RequeueOwnSubject);
        let Some(consumer) = self.select_consumer(operation) else {
            return Ok(());
        };
        if action == Action::Fetch || self.model.consumers[consumer].open.is_empty() {
            self.fetch(consumer).await?;
        }
        let state = &mut self.model.consumers[consumer];
        if action == Action::Fetch || state.open.is_empty() {
            return Ok(());
        }
        let delivery = state.open.remove(key % state.open.len());
        let (stream, id) = (state.stream, delivery.message.id());
        if matches!(action, Action::Nak | Action::Fail) {
            return self
                .reject(consumer, delivery, action == Action::Fail)
                .await;
        }
        if requeues
            && self.model.kind(stream).is_queue()
            && !self.publish_next_stage(stream, id, operation).await?
        {
            self.model.consumers[consumer].open.push(delivery);
            return Ok(());
        }
        self.client.respond(&delivery, "+ACK").await?;
        self.model.consumers[consumer].acknowledged.insert(id);
        if self.model.is_finished(stream, id) && self.servers.nodes > 1 {
            self.wait_for_removal(stream, id, GRACE).await?;
        }
        Ok(())
    }

    fn select_consumer(&self, operation: Operation) -> Option<usize> {
        let stream = self
            .model
            .case
            .select(operation.stream, |stream| !stream.consumers.is_empty())?;
        let all = self.model.consumers.iter().enumerate();
        let own: Vec<_> = all
            .filter(|(_, consumer)| consumer.stream == stream)
            .collect();
        Some(own.get(operation.consumer).or(own.first())?.0)
    }

    async fn fetch(&mut self, consumer: usize) -> Result<Option<Id>> {
        let state = &self.model.consumers[consumer];
        let is_open = |id: Id| {
            state
                .open
                .iter()
                .any(|delivery| delivery.message.id() == id)
        };
        let mut messages = self.model.views[state.stream].messages.values();
        let is_due = messages.any(|(id, message)| state.awaits(*id, message) && !is_open(*id));
        let stream = self.model.name(state.stream);
        let Some(delivery) = self
            .client
            .pull(&stream, &state.name, is_due.then_some(GRACE))
            .await?
        else {
            return Ok(None);
        };
        let (state, id) = (&mut self.model.consumers[consumer], delivery.message.id());
        state.deliveries.insert(id, delivery.count);
        state.open.push(delivery);
        Ok(Some(id))
    }

    async fn reject(&mut self, consumer: usize, delivery: Delivery, exhausts: bool) -> Result<()> {
        self.client.respond(&delivery, "-NAK").await?;
        let limit = self.model.consumers[consumer].settings.max_deliver;
        // The server gives a message up when it would deliver it once more.
        for _ in 0..limit.filter(|_| exhausts).unwrap_or(0) {
            if self.fetch(consumer).await? != Some(delivery.message.id()) {
                break;
            }
            let again = self.model.consumers[consumer].open.pop().unwrap();
            self.client.respond(&again, "-NAK").await?;
        }
        Ok(())
    }

    async fn publish_next_stage(
        &mut self,
        stream: usize,
        id: Id,
        operation: Operation,
    ) -> Result<bool> {
        let Some(target) = self
            .model
            .case
            .select(stream + operation.target, |stream| stream.kind.is_plain())
        else {
            return Ok(false);
        };
        let job = self.model.published[&id].job;
        let suffix = match operation.action == Action::Requeue {
            true => format!("m.{}", operation.key % KEYS),
            false => format!("m.job{job}"),
        };
        let subject = self.model.subject(target, &suffix);
        let (next, published) = self
            .model
            .create(|id| Message::new(id, subject, Body::Short));
        published.job = job;
        let is_accepted = self.publish(target, next).await?;
        self.observe().await?;
        Ok(is_accepted)
    }
}
