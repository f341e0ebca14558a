//! The publishers of the workload, and the tasks that run them and the consumers.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::StreamExt as _;
use lifeboat_wait::pause_for;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::clients::Clients;
use super::consumer::Consumer;
use super::progress::LoadCounters;
use super::recorder::{ANSWER_WITHIN, RETRY_DELAY, Recorder};
use crate::history::{Event, HistoryWriter, PubAck, PublishOutcome};
use crate::spec::{Setup, StreamSpec, Workload};
use lifeboat_archive::model::Digest;
use lifeboat_engine::jetstream::{Acknowledgement, Connection, OutgoingMessage, RequestError};

/// The most concurrent publishes of the workload. If servers hang, publishers wait.
const MAX_IN_FLIGHT: usize = 256;
/// The most concurrent publishes of a step.
pub(crate) const BULK_IN_FLIGHT: usize = 64;
/// The most messages that a step can publish again.
pub(crate) const MAX_REPUBLISHED: usize = 10_000;

/// Publishes to one stream. Each message is different, and follows from the seed.
#[derive(Clone)]
pub(crate) struct Publisher {
    recorder: Recorder,
    stream: StreamSpec,
    workload: Workload,
    last_number: Arc<AtomicU64>,
    /// Whether the stream was created.
    is_enabled: Arc<AtomicBool>,
    /// Counters of this stream only.
    counters: Arc<LoadCounters>,
    first: Arc<Mutex<FirstMessages>>,
}

/// The first acknowledged messages, which a step can publish again.
#[derive(Default)]
struct FirstMessages {
    numbers: Vec<u64>,
    /// When the first one was acknowledged.
    since: Option<Instant>,
}

/// The tasks of the workload. Dropping it stops them.
pub(crate) struct RunningWorkload {
    stop_publishing: watch::Sender<bool>,
    stop_consuming: watch::Sender<bool>,
    publishers: JoinSet<()>,
    consumers: JoinSet<()>,
    is_continuous: bool,
}

impl Publisher {
    pub(crate) fn new(recorder: Recorder, stream: &StreamSpec, workload: Workload) -> Self {
        Self {
            recorder,
            stream: stream.clone(),
            workload,
            last_number: Arc::default(),
            is_enabled: Arc::default(),
            counters: Arc::default(),
            first: Arc::default(),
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

    /// Publishes one message and records the outcome. Returns whether it was acknowledged.
    pub(crate) async fn publish(&self, client: &Connection) -> bool {
        let number = self.last_number.fetch_add(1, Ordering::Relaxed) + 1;
        let (id, payload, message) = self.message(number);
        let stream = self.stream.name.clone();
        self.recorder.history.record(Event::PublishStarted {
            stream: stream.clone(),
            id: id.clone(),
            subject: self.stream.details.routing.stored(&message.subject),
            headers: Digest::of_headers(&message.header_block()),
            payload,
        });
        let region = self.recorder.region_of(client);
        let response = client.publish(&message, ANSWER_WITHIN).await;
        let outcome = publish_outcome(response, &stream);
        let is_acknowledged = matches!(outcome, PublishOutcome::Acknowledged { .. });
        if is_acknowledged {
            let mut first = self.first.lock().unwrap_or_else(PoisonError::into_inner);
            if first.numbers.len() < MAX_REPUBLISHED {
                first.numbers.push(number);
                first.since.get_or_insert_with(Instant::now);
            }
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
        let first = self.first.lock().unwrap_or_else(PoisonError::into_inner);
        let numbers = first.numbers.iter().take(count);
        let messages = numbers.map(|number| self.message(*number).2).collect();
        (messages, first.since)
    }

    /// Returns a message with its id and the digest of its payload.
    fn message(&self, number: u64) -> (String, Digest, OutgoingMessage) {
        let mut random = fastrand::Rng::with_seed(self.recorder.seed ^ number.rotate_left(32));
        let most = self.stream.details.max_payload.unwrap_or(usize::MAX);
        let mut payload = vec![0; self.workload.payload_bytes.min(most)];
        random.fill(&mut payload);
        let id = format!("{}-{number}", self.stream.name);
        let digest = Digest::of(&payload);
        let message = OutgoingMessage {
            subject: self.stream.subject_of(number),
            headers: vec![
                (String::from("Nats-Msg-Id"), id.clone()),
                (String::from("Lifeboat-Payload"), digest.to_string()),
            ],
            payload: Bytes::from(payload),
        };
        (id, digest, message)
    }

    /// Publishes until `count` messages are acknowledged. Returns how many were when the time was over.
    pub(crate) async fn publish_many(&self, count: u64, within: Duration) -> u64 {
        let mut acknowledged = 0;
        // The clients take turns across batches, so that another one sends what the last one could not.
        let clients = self.recorder.clients.publishing();
        let one_of_each = clients.len();
        let mut clients = clients.iter().cycle();
        let mut max_batch = usize::MAX;
        let started = Instant::now();
        let has_time = || started.elapsed() < within;
        while acknowledged < count && has_time() {
            let missing = usize::try_from(count - acknowledged).unwrap_or(usize::MAX);
            // Publishes that have begun are completed, so that their outcome is recorded.
            let turns = clients
                .by_ref()
                .take(missing.min(max_batch))
                .take_while(|_| has_time());
            let mut batch = futures_util::stream::iter(turns)
                .map(|client| self.publish(client))
                .buffer_unordered(self.workload.at_once(BULK_IN_FLIGHT));
            let before = acknowledged;
            while let Some(is_acknowledged) = batch.next().await {
                acknowledged += u64::from(is_acknowledged);
            }
            max_batch = usize::MAX;
            if acknowledged == before {
                // A stream without a leader rejects thousands of messages per second, which slows down its election.
                max_batch = one_of_each;
                pause_for(RETRY_DELAY).await;
            }
        }
        acknowledged
    }

    /// Publishes at a rate until it is stopped, then waits for the outstanding responses.
    async fn publish_at(self, rate: u32, mut stop: watch::Receiver<bool>) {
        let mut ticks = interval(Duration::from_secs(1) / rate);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut failovers = self.recorder.clients.subscribe();
        let limit = self.workload.at_once(MAX_IN_FLIGHT);
        let mut turns = Turns::of(&failovers.borrow_and_update().publishing, limit);
        let mut in_flight = JoinSet::new();
        loop {
            tokio::select! {
                _ = stop.changed() => break,
                Ok(()) = failovers.changed() => {
                    turns = Turns::of(&failovers.borrow_and_update().publishing, limit);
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
                publisher.publish(&client).await;
                drop((permit, running));
            });
        }
        while in_flight.join_next().await.is_some() {}
    }
}

/// Clients that take turns, each with a limit of concurrent publishes.
struct Turns {
    clients: Vec<(Connection, Arc<Semaphore>)>,
    next: usize,
}

impl Turns {
    fn of(clients: &[Connection], total: usize) -> Self {
        let limit = (total / clients.len().max(1)).max(1);
        let limited = |client: &Connection| (client.clone(), Arc::new(Semaphore::new(limit)));
        Self {
            clients: clients.iter().map(limited).collect(),
            next: 0,
        }
    }

    /// The next client below its limit. Clients of a hanging node are skipped.
    fn next(&mut self) -> Option<(Connection, OwnedSemaphorePermit)> {
        for _ in 0..self.clients.len() {
            let (client, limit) = &self.clients[self.next % self.clients.len()];
            self.next = self.next.wrapping_add(1);
            if let Ok(permit) = Arc::clone(limit).try_acquire_owned() {
                return Some((client.clone(), permit));
            }
        }
        None
    }
}

fn publish_outcome(
    response: Result<Acknowledgement, RequestError>,
    own_stream: &str,
) -> PublishOutcome {
    match response {
        Ok(Acknowledgement {
            sequence,
            stream,
            domain,
            ..
        }) => PublishOutcome::Acknowledged(PubAck {
            sequence,
            stream: Some(stream).filter(|stream| stream != own_stream),
            domain,
        }),
        Err(error @ (RequestError::Rejected { .. } | RequestError::NoResponders { .. })) => {
            PublishOutcome::Rejected {
                reason: error.to_string(),
            }
        }
        Err(error) => PublishOutcome::Unknown {
            reason: error.to_string(),
        },
    }
}

impl RunningWorkload {
    /// Starts a publisher for each stream and a client for each consumer.
    pub(crate) fn start(recorder: &Recorder, setup: &Setup, publishers: &[Publisher]) -> Self {
        let rate = setup.workload.rate;
        let (stop_publishing, publishing) = watch::channel(false);
        let (stop_consuming, consuming) = watch::channel(false);
        let mut running = Self {
            stop_publishing,
            stop_consuming,
            publishers: JoinSet::new(),
            consumers: JoinSet::new(),
            is_continuous: rate > 0,
        };
        if running.is_continuous {
            recorder.history.record(Event::WorkloadStarted);
            for publisher in publishers {
                let publisher = publisher.clone();
                let task = publisher.publish_at(rate, publishing.clone());
                running.publishers.spawn(task);
            }
        }
        for stream in &setup.streams {
            for name in &stream.consumers {
                let consumer = Consumer::new(recorder.clone(), stream, name);
                let task = consumer.consume(setup.workload, consuming.clone());
                running.consumers.spawn(task);
            }
        }
        running
    }

    /// Stops publishing, and waits until the outcome of every message is recorded.
    pub(crate) async fn stop_publishing(&mut self, history: &HistoryWriter) {
        self.stop_publishing.send_replace(true);
        // Recorded before the outstanding responses, because nothing is published any more.
        if self.is_continuous {
            history.record(Event::WorkloadStopped);
        }
        while self.publishers.join_next().await.is_some() {}
    }

    pub(crate) async fn stop_consuming(&mut self) {
        self.stop_consuming.send_replace(true);
        while self.consumers.join_next().await.is_some() {}
    }
}
