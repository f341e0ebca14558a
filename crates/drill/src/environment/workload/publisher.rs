//! The publishers of the workload.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::StreamExt as _;
use lifeboat_wait::pause_for;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::clients::Clients;
use super::customization::Customization;
use super::outcome::{publish_outcome, wait_for_connection};
use super::progress::LoadCounters;
use super::recorder::{ANSWER_WITHIN, RETRY_DELAY, Recorder};
use super::turns::Turns;
use crate::history::{ClientEvent, Event, PublishOutcome};
use lifeboat_client::internal::{Connection, OutgoingMessage};
use lifeboat_model::internal::Digest;
use lifeboat_spec::internal::{PublishMode, StreamSpec, Workload};

/// The most concurrent publishes of the workload. If servers hang, publishers wait.
const MAX_IN_FLIGHT: usize = 256;
/// The most concurrent publishes of a step.
pub(crate) const BULK_IN_FLIGHT: usize = 64;
/// A step with this many messages has more of them in flight, because servers then replicate more at once.
const LARGE_STEP: u64 = 20_000;
const LARGE_IN_FLIGHT: usize = 1024;
/// The most concurrent batches and competitions of a step. More clients would mostly be rejected.
const ROUNDS_IN_FLIGHT: usize = 8;
/// The most messages that a step can publish again.
pub(crate) const MAX_REPUBLISHED: usize = 10_000;

/// Publishes to one stream. Each message is different, and follows from the seed.
#[derive(Clone)]
pub(crate) struct Publisher {
    pub(super) recorder: Recorder,
    pub(super) stream: Arc<StreamSpec>,
    workload: Workload,
    last_number: Arc<AtomicU64>,
    /// The number of batches and competitions so far.
    rounds: Arc<AtomicU64>,
    has_batches: Arc<AtomicBool>,
    /// Whether the workload may publish. It waits until the stream is created.
    is_enabled: Arc<AtomicBool>,
    /// Counters of this stream only.
    counters: Arc<LoadCounters>,
    first: Arc<Mutex<FirstMessages>>,
    last_failure: Arc<Mutex<Option<String>>>,
    pub(crate) customization: Customization,
}

/// The first acknowledged messages, which a step can publish again.
#[derive(Default)]
struct FirstMessages {
    numbers: Vec<u64>,
    /// When the first one was acknowledged.
    since: Option<Instant>,
}

impl Publisher {
    pub(crate) fn new(recorder: Recorder, stream: &StreamSpec, workload: Workload) -> Self {
        Self {
            recorder,
            stream: Arc::new(stream.clone()),
            workload,
            rounds: Arc::default(),
            has_batches: Arc::default(),
            last_number: Arc::default(),
            is_enabled: Arc::default(),
            counters: Arc::default(),
            first: Arc::default(),
            last_failure: Arc::default(),
            customization: Customization::default(),
        }
    }

    /// Lets the workload publish.
    pub(crate) fn enable(&self) {
        self.is_enabled.store(true, Ordering::Relaxed);
    }

    /// Avoids the ids up to a number, which the stream has already.
    pub(crate) fn continue_after(&self, number: u64) {
        self.last_number.fetch_max(number, Ordering::Relaxed);
    }

    pub(crate) fn stream(&self) -> &str {
        &self.stream.name
    }

    pub(crate) fn counters(&self) -> &Arc<LoadCounters> {
        &self.counters
    }

    pub(crate) fn clients(&self) -> &Clients {
        &self.recorder.clients
    }

    /// Returns why the last message since the previous call was not acknowledged.
    pub(crate) fn take_last_failure(&self) -> Option<String> {
        self.last_failure.lock().take()
    }

    /// Whether it has published an atomic batch.
    pub(crate) fn has_batches(&self) -> bool {
        self.has_batches.load(Ordering::Relaxed)
    }

    pub(super) fn set_batched(&self) {
        self.has_batches.store(true, Ordering::Relaxed);
    }

    /// How the workload publishes to this stream.
    pub(crate) fn mode(&self) -> PublishMode {
        self.workload.mode_of(&self.stream)
    }

    pub(super) fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(super) fn next_round(&self) -> u64 {
        self.rounds.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Publishes a message, a batch, or the messages of a competition. Returns how many were acknowledged.
    async fn publish_as(&self, mode: PublishMode, client: &Connection) -> u64 {
        match mode {
            PublishMode::Append => u64::from(self.publish(client).await),
            PublishMode::CompareAndSet => Box::pin(self.compete(client)).await,
            PublishMode::Batch(size) => Box::pin(self.publish_batch(client, size.into())).await,
        }
    }

    /// Publishes one message and records the outcome. Returns whether it was acknowledged.
    pub(crate) async fn publish(&self, client: &Connection) -> bool {
        let number = self.next_number();
        let (id, payload, mut message) = self.message(number);
        self.customize(&id, &mut message);
        let sent_at_us = self.recorder.history.now_us();
        let region = self.begin(client, &id, payload, &message);
        let outcome = match wait_for_connection(client).await {
            Ok(()) => {
                let response = client.publish(&message, ANSWER_WITHIN).await;
                publish_outcome(
                    response.inspect_err(|error| self.customization.add_error(error)),
                    self.stream(),
                )
            }
            Err(reason) => PublishOutcome::Unknown { reason },
        };
        if let Some(removal) =
            self.customization
                .rollup(&self.stream, &message.subject, sent_at_us, &outcome)
        {
            self.record(ClientEvent::Removed(removal));
        }
        let is_acknowledged = self.finish(id, region, outcome);
        if is_acknowledged {
            let mut first = self.first.lock();
            if first.numbers.len() < MAX_REPUBLISHED {
                first.numbers.push(number);
                first.since.get_or_insert_with(Instant::now);
            }
        }
        is_acknowledged
    }

    /// Adds the headers of a step.
    fn customize(&self, id: &str, message: &mut OutgoingMessage) {
        let form = &self.customization.form;
        message.headers.extend(form.headers.iter().cloned());
        if !form.conditions.is_empty() {
            let conditions = form
                .conditions
                .iter()
                .map(|(name, value)| (name.as_str(), value.clone()));
            self.add_headers(id, message, conditions);
        }
        if let Some(ttl) = form.ttl() {
            self.record(ClientEvent::Lifetime {
                id: id.to_owned(),
                ttl: ttl.to_owned(),
            });
        }
    }

    pub(super) fn record(&self, what: ClientEvent) {
        let stream = self.stream.name.clone();
        self.recorder.history.record(Event::Client { stream, what });
    }

    /// Adds the headers of a condition or a batch, which mirrors do not copy.
    pub(super) fn add_headers<'a>(
        &self,
        id: &str,
        message: &mut OutgoingMessage,
        headers: impl IntoIterator<Item = (&'a str, String)>,
    ) {
        self.record(ClientEvent::MirroredHeaders {
            id: id.to_owned(),
            headers: Digest::of_headers(&message.header_block()),
        });
        let headers = headers.into_iter();
        (message.headers).extend(headers.map(|(name, value)| (name.to_owned(), value)));
    }

    /// Records that a message is about to be sent. Returns the region of the client.
    pub(super) fn begin(
        &self,
        client: &Connection,
        id: &str,
        payload: Digest,
        message: &OutgoingMessage,
    ) -> Option<String> {
        self.recorder.history.record(Event::PublishStarted {
            stream: self.stream.name.clone(),
            id: id.to_owned(),
            subject: self.stream.details.routing.stored(&message.subject),
            headers: Digest::of_headers(&message.header_block()),
            payload,
        });
        self.recorder.region_of(client)
    }

    /// Records the outcome of a message. Returns whether it was acknowledged.
    pub(super) fn finish(
        &self,
        id: String,
        region: Option<String>,
        outcome: PublishOutcome,
    ) -> bool {
        let stream = self.stream.name.clone();
        let is_acknowledged = matches!(outcome, PublishOutcome::Acknowledged { .. });
        if let PublishOutcome::Rejected { reason } | PublishOutcome::Unknown { reason } = &outcome {
            *self.last_failure.lock() = Some(reason.clone());
        }
        for counters in [&self.counters, &self.recorder.counters] {
            match &outcome {
                PublishOutcome::Acknowledged { .. } => counters.acknowledged.add(1),
                PublishOutcome::Rejected { .. } => counters.rejected.add(1),
                PublishOutcome::Unknown { .. } => counters.unknown.add(1),
            }
        }
        self.recorder.history.record(Event::PublishFinished {
            stream,
            id,
            region,
            outcome,
        });
        self.recorder.listener.counters(&self.recorder.counters);
        is_acknowledged
    }

    /// The first `count` acknowledged messages, and when the first one was acknowledged.
    pub(crate) fn first_messages(&self, count: usize) -> (Vec<OutgoingMessage>, Option<Instant>) {
        let first = self.first.lock();
        let numbers = first.numbers.iter().take(count);
        let messages = numbers.map(|number| self.message(*number).2).collect();
        (messages, first.since)
    }

    /// Returns a message with its id and the digest of its payload.
    pub(super) fn message(&self, number: u64) -> (String, Digest, OutgoingMessage) {
        let mut random = fastrand::Rng::with_seed(self.recorder.seed ^ number.rotate_left(32));
        let most = self.stream.details.max_payload.unwrap_or(usize::MAX);
        let mut payload = vec![0; self.workload.payload_bytes.min(most)];
        random.fill(&mut payload);
        let id = format!("{}-{number}", self.stream.name);
        let digest = Digest::of(&payload);
        let message = OutgoingMessage {
            subject: self.customization.subject(&self.stream, number),
            headers: vec![
                (String::from("Nats-Msg-Id"), id.clone()),
                (String::from("Lifeboat-Payload"), digest.to_string()),
            ],
            payload: Bytes::from(payload),
        };
        (id, digest, message)
    }

    /// Publishes until `count` messages are acknowledged. Returns how many were when the time was over.
    pub(crate) async fn publish_many(
        &self,
        mode: PublishMode,
        count: u64,
        within: Duration,
    ) -> u64 {
        let mut acknowledged = 0;
        // Other messages would overtake almost every conditional one.
        let is_alone = mode == PublishMode::CompareAndSet && self.mode() != mode;
        let is_paused = is_alone && self.is_enabled.swap(false, Ordering::Relaxed);
        let in_flight = match mode {
            PublishMode::Append if count >= LARGE_STEP => LARGE_IN_FLIGHT,
            PublishMode::Append => BULK_IN_FLIGHT,
            PublishMode::CompareAndSet | PublishMode::Batch(_) => ROUNDS_IN_FLIGHT,
        };
        // The clients take turns across batches, so that another one sends what the last one could not.
        let clients = self.recorder.clients.publishing();
        let one_of_each = clients.len();
        let mut clients = clients.iter().cycle();
        let mut max_batch = usize::MAX;
        let started = Instant::now();
        let may_continue =
            || started.elapsed() < within && self.customization.rejection().is_none();
        while acknowledged < count && may_continue() {
            let missing = (count - acknowledged).div_ceil(mode.messages().into());
            let missing = usize::try_from(missing).unwrap_or(usize::MAX);
            // Publishes that have begun are completed, so that their outcome is recorded.
            let turns = clients
                .by_ref()
                .take(missing.min(max_batch))
                .take_while(|_| may_continue());
            let mut batch = futures_util::stream::iter(turns)
                .map(|client| self.publish_as(mode, client))
                .buffer_unordered(
                    self.workload
                        .at_once(in_flight * mode.messages() as usize)
                        .div_ceil(mode.messages() as usize),
                );
            let before = acknowledged;
            while let Some(messages) = batch.next().await {
                acknowledged += messages;
            }
            max_batch = usize::MAX;
            if acknowledged == before {
                // A stream without a leader rejects thousands of messages per second, which slows down its election.
                max_batch = one_of_each;
                pause_for(RETRY_DELAY).await;
            }
        }
        self.is_enabled.fetch_or(is_paused, Ordering::Relaxed);
        acknowledged
    }

    /// Publishes at a rate until it is stopped, then waits for the outstanding responses.
    pub(super) async fn publish_at(self, rate: u32, mut stop: watch::Receiver<bool>) {
        let mode = self.mode();
        let mut ticks = interval(Duration::from_secs(mode.messages().into()) / rate);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut failovers = self.recorder.clients.subscribe();
        let limit = self.workload.at_once(MAX_IN_FLIGHT) / mode.messages() as usize;
        let mut turns = Turns::of(&self.clients().publishing(), limit);
        let mut in_flight = JoinSet::new();
        loop {
            tokio::select! {
                _ = stop.changed() => break,
                Ok(()) = failovers.changed() => {
                    turns = Turns::of(&self.clients().publishing(), limit);
                }
                _ = ticks.tick() => {}
            }
            if !self.is_enabled.load(Ordering::Relaxed) {
                continue;
            }
            while in_flight.try_join_next().is_some() {}
            let Some((client, permit)) = turns.next() else {
                in_flight.join_next().await;
                continue;
            };
            let Some(running) = self.recorder.clients.switches().publishers.permit() else {
                continue;
            };
            let publisher = self.clone();
            in_flight.spawn(async move {
                publisher.publish_as(mode, &client).await;
                drop((permit, running));
            });
        }
        while in_flight.join_next().await.is_some() {}
    }
}
