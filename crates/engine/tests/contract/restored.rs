//! Uses a restored account as its application would: reads the streams, publishes, and drains the consumers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::case::{Body, Filter, Kind};
use crate::client::{Result, View};
use crate::message::{Id, Message};
use crate::model::is_open;
use crate::oracle::{check_jobs, check_origins, check_streams};
use crate::violation::{Rule, Violations};
use crate::workload::Workload;

/// A source whose first request fails tries again after ten seconds.
const SOURCED_WITHIN: Duration = Duration::from_secs(25);
const DELIVERED_WITHIN: Duration = Duration::from_secs(5);
/// The `ack_wait` with which a restored consumer delivers its pending messages again.
const ACK_WAIT_NS: u64 = 50_000_000;
const PULL_WAIT: Duration = Duration::from_millis(30);

impl Workload<'_> {
    /// `notes` are those of the plan.
    pub(crate) async fn check_restored(
        &mut self,
        notes: &str,
        violations: &mut Violations,
    ) -> Result<()> {
        let mut restored = self.read_account(violations).await?;
        if self.model.case.restart && violations.0.is_empty() {
            self.client = self.servers.restart().await?;
            restored = self.read_account(violations).await?;
            violations
                .0
                .iter_mut()
                .for_each(|violation| violation.1.push_str(", after a restart"));
        }
        let mut current = restored.clone();
        for stream in self.model.indexes() {
            if self.model.kind(stream).is_derived() && !violations.has(Rule::NotSourced) {
                self.probe_source(stream, &mut current[stream], violations)
                    .await?;
            }
        }
        let mut delivered = BTreeMap::<usize, BTreeSet<Id>>::new();
        let mut usable = Vec::new();
        for consumer in 0..self.model.consumers.len() {
            let stream = self.model.consumers[consumer].stream;
            if !self.shorten_ack_wait(consumer, violations).await? {
                continue;
            }
            self.client
                .refresh(&self.model.name(stream), &mut current[stream])
                .await?;
            let ids = self.drain(consumer, &current[stream], violations).await?;
            self.check_repeats(consumer, &ids, notes, violations);
            let state = &self.model.consumers[consumer];
            let limit = state.settings.max_deliver.unwrap_or(u64::MAX);
            // A job that was on its last delivery stays in the stream, as it does after a restart.
            let used_up = state
                .deliveries
                .iter()
                .filter(|(_, count)| **count >= limit);
            let used_up: Vec<Id> = used_up.map(|(id, _)| *id).collect();
            let evicted = &restored[stream].ids() - &current[stream].ids();
            let was_probed = !self.model.case.downstreams(stream).is_empty();
            delivered.entry(stream).or_default().extend(
                ids.into_iter()
                    .chain(used_up)
                    .chain(evicted.into_iter().filter(|_| was_probed)),
            );
            usable.push(consumer);
        }
        check_jobs(&self.model, &restored, &delivered, violations);
        for consumer in usable {
            if !violations.has(Rule::NotSourced) && !violations.has(Rule::Skipped) {
                self.probe_consumer(consumer, &current, violations).await?;
            }
        }
        Ok(())
    }

    /// Reads and checks all streams, after mirrors and sources have caught up with their restored upstream.
    async fn read_account(&self, violations: &mut Violations) -> Result<Vec<View>> {
        let model = &self.model;
        let mut views = vec![View::default(); model.views.len()];
        for stream in model.upstreams_first() {
            let name = model.name(stream);
            self.client.refresh(&name, &mut views[stream]).await?;
            let settings = &model.case.streams[stream];
            if !settings.kind.is_derived() || !is_open(settings, &views[stream]) {
                continue;
            }
            let mut due = &views[settings.upstream].ids() & &model.views[stream].ids();
            due.retain(|id| !model.message(*id).expires() && !model.is_finished(stream, *id));
            let view = &mut views[stream];
            self.client
                .refresh_until(&name, view, SOURCED_WITHIN, |view| {
                    due.is_subset(&view.seen)
                })
                .await?;
            for id in &due - &view.seen {
                violations.add(
                    Rule::NotSourced,
                    format!("{name} does not receive {}", model.describe(id)),
                );
            }
        }
        check_streams(model, &views, violations);
        Ok(views)
    }

    /// Publishes a new message. Returns `None` if the stream is full.
    async fn publish_probe(&mut self, stream: usize, suffix: &str) -> Result<Option<Id>> {
        let subject = self.model.subject(stream, suffix);
        let (id, published) = self
            .model
            .create(|id| Message::new(id, subject, Body::Short));
        Ok(self.client.publish(&published.message).await?.map(|_| id))
    }

    /// A mirror or a sourcing stream receives a new message, and nothing twice before it.
    async fn probe_source(
        &mut self,
        stream: usize,
        view: &mut View,
        violations: &mut Violations,
    ) -> Result<()> {
        let name = self.model.name(stream);
        // An interest stream drops the messages that arrive before the consumer of the source.
        let may_drop = self.model.kind(self.model.case.origin(stream)) == Kind::Interest;
        let attempts = if may_drop { 100 } else { 1 };
        for _ in 0..attempts {
            let Some(id) = self.publish_probe(stream, "probe").await? else {
                return Ok(());
            };
            if self
                .client
                .refresh_until(&name, view, SOURCED_WITHIN / attempts, |view| {
                    view.seen.contains(&id)
                })
                .await?
            {
                check_origins(&self.model, stream, view, violations);
                return Ok(());
            }
        }
        violations.add(
            Rule::NotSourced,
            format!("{name} does not receive a new message"),
        );
        Ok(())
    }

    /// A consumer delivers a new message. It would not if it were beyond the end of its stream.
    async fn probe_consumer(
        &mut self,
        consumer: usize,
        views: &[View],
        violations: &mut Violations,
    ) -> Result<()> {
        let state = &self.model.consumers[consumer];
        let stream = state.stream;
        let suffix = if state.settings.filter == Filter::Keys1And2 {
            "m.1"
        } else {
            "m.0"
        };
        if !is_open(&self.model.case.streams[stream], &views[stream]) {
            return Ok(());
        }
        let Some(id) = self.publish_probe(stream, suffix).await? else {
            return Ok(());
        };
        // Each source of a stream starts at its own time.
        if self.model.kind(stream).is_derived() {
            let (name, mut view) = (self.model.name(stream), views[stream].clone());
            let has_arrived = |view: &View| view.seen.contains(&id);
            if !self
                .client
                .refresh_until(&name, &mut view, SOURCED_WITHIN, has_arrived)
                .await?
            {
                if self.model.kind(self.model.case.origin(stream)) != Kind::Interest {
                    violations.add(
                        Rule::NotSourced,
                        format!("{name} does not receive {}", self.model.describe(id)),
                    );
                }
                return Ok(());
            }
        }
        let mut view = View::default();
        view.insert(0, self.model.message(id).clone());
        self.drain(consumer, &view, violations).await.map(drop)
    }

    /// Returns whether the consumer exists.
    async fn shorten_ack_wait(&self, consumer: usize, violations: &mut Violations) -> Result<bool> {
        let state = &self.model.consumers[consumer];
        let (stream, name) = (self.model.name(state.stream), &state.name);
        let mut info = self
            .client
            .try_api(&format!("CONSUMER.INFO.{stream}.{name}"), &Value::Null)
            .await?;
        if let Some(error) = info.get("error") {
            violations.add(Rule::ConsumerLost, format!("{name} of {stream}: {error}"));
            return Ok(false);
        }
        if info["num_ack_pending"] != 0 || self.servers.nodes > 1 {
            info["config"]["ack_wait"] = json!(ACK_WAIT_NS);
            let body = json!({ "stream_name": stream, "config": info["config"] });
            self.client
                .api(&format!("CONSUMER.CREATE.{stream}.{name}"), &body)
                .await?;
        }
        Ok(true)
    }

    /// Receives and acknowledges messages until none is left. Those of `view` that were not acknowledged must be among
    /// them.
    async fn drain(
        &self,
        consumer: usize,
        view: &View,
        violations: &mut Violations,
    ) -> Result<BTreeSet<Id>> {
        let (model, state) = (&self.model, &self.model.consumers[consumer]);
        let (stream, name) = (model.name(state.stream), &state.name);
        let due = view
            .messages
            .values()
            .filter(|(id, message)| state.awaits(*id, message));
        let due: BTreeSet<Id> = due.map(|(id, _)| *id).collect();
        let (mut delivered, mut progress, mut wait) = (BTreeSet::new(), Instant::now(), None);
        loop {
            if let Some(delivery) = self.client.pull(&stream, name, wait).await? {
                self.client.respond(&delivery, "+ACK").await?;
                let (id, is_derived) =
                    (delivery.message.id(), model.kind(state.stream).is_derived());
                if !model
                    .published
                    .get(&id)
                    .is_some_and(|sent| sent.message.equals(&delivery.message, is_derived))
                {
                    violations.add(
                        Rule::Altered,
                        format!("{name} delivers {} with other content", model.describe(id)),
                    );
                }
                if delivered.insert(id) {
                    (progress, wait) = (Instant::now(), None);
                    continue;
                }
            }
            let info = self
                .client
                .api(&format!("CONSUMER.INFO.{stream}.{name}"), &Value::Null)
                .await?;
            let is_idle = info["num_pending"] == 0 && info["num_ack_pending"] == 0;
            // The counts can include removed messages and dead letters for good.
            let limit = match (due.is_subset(&delivered), is_idle) {
                (true, true) => Duration::ZERO,
                (true, false) => DELIVERED_WITHIN / 10,
                (false, _) => DELIVERED_WITHIN,
            };
            if progress.elapsed() >= limit {
                break;
            }
            wait = Some(PULL_WAIT);
        }
        for id in &due - &delivered {
            violations.add(
                Rule::Skipped,
                format!("{name} of {stream} does not deliver {}", model.describe(id)),
            );
        }
        Ok(delivered)
    }

    /// After a quiet backup, a consumer repeats acknowledged messages only if the server reveals no more than its ack
    /// floor, and only those above it.
    fn check_repeats(
        &self,
        consumer: usize,
        delivered: &BTreeSet<Id>,
        notes: &str,
        violations: &mut Violations,
    ) {
        let (model, state) = (&self.model, &self.model.consumers[consumer]);
        let repeated = delivered & &state.acknowledged;
        if repeated.is_empty() || !self.was_quiet {
            return;
        }
        let in_memory = state.settings.memory || model.case.streams[state.stream].memory;
        let has_only_floor =
            in_memory || model.case.points || (self.servers.nodes > 1 && self.servers.is_since(15));
        let first_open = state
            .deliveries
            .keys()
            .find(|id| !state.acknowledged.contains(id));
        let is_forced = |id: &Id| has_only_floor && first_open.is_some_and(|first| id > first);
        let name = &state.name;
        if !repeated.iter().all(is_forced) {
            violations.add(Rule::Repeated, format!("{name} repeats {repeated:?}; its first unacknowledged message is {first_open:?}"));
        } else if !notes.contains(name) {
            violations.add(
                Rule::Unannounced,
                format!("{name} repeats {repeated:?}; the plan says: {notes}"),
            );
        }
    }
}
