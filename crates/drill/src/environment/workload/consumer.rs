//! A consumer of the workload, which records every delivery and acknowledgement.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_wait::pause_for;
use serde_json::{Map, Value};
use tokio::sync::watch;
use tokio::time::timeout;

use super::reader::ConsumerReader;
use super::recorder::{ANSWER_WITHIN, RETRY_DELAY, Recorder};
use crate::history::{AccountFact, AckOutcome, ClientEvent, Event};
use crate::model::ConsumerRules;
use lifeboat_client::internal::{Delivery, PullConsumer};
use lifeboat_spec::internal::{Reaction, StreamSpec, Workers, Workload};

const PULL_BATCH: usize = 100;
/// After this many deliveries, pulls are larger. Otherwise the round trips of the acknowledgements would limit the rate.
const MANY_DELIVERIES: usize = 20_000;
const LARGE_PULL_BATCH: usize = 2000;
/// How often pushed messages are recorded while acknowledgements wait for a server.
const PUSHED_EVERY: Duration = Duration::from_millis(50);
/// The delay that a worker asks for.
const JOB_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Consumer {
    recorder: Recorder,
    stream: String,
    name: String,
    config: Map<String, Value>,
    workers: Workers,
    /// The consumer sequence of the last delivery.
    last_delivery: AtomicU64,
}

impl Consumer {
    pub(super) fn new(
        recorder: Recorder,
        stream: &StreamSpec,
        name: &str,
        workers: Workers,
    ) -> Self {
        let config = stream.consumer_fields(name);
        let can_return = ConsumerRules(&config).can_return_jobs();
        Self {
            workers: if can_return {
                workers
            } else {
                Workers::default()
            },
            recorder,
            stream: stream.name.clone(),
            name: name.to_owned(),
            config,
            last_delivery: AtomicU64::new(0),
        }
    }

    /// Receives and acknowledges until it is stopped. Errors are expected during failures and retried.
    pub(super) async fn consume(self, workload: Workload, stop: watch::Receiver<bool>) {
        let clients = self.recorder.clients.clone();
        let mut failovers = clients.subscribe();
        let (mut open, mut unacknowledged) = (None::<ConsumerReader>, Vec::new());
        let mut received = 0;
        while !*stop.borrow() {
            let Some(_running) = clients.switches().consumers.permit() else {
                self.close(open.take()).await;
                pause_for(RETRY_DELAY).await;
                continue;
            };
            // A message has to be acknowledged to the cluster that delivered it.
            let _no_failover = clients.keep().await;
            if failovers.has_changed().unwrap_or(false) || open.is_none() {
                unacknowledged.clear();
                failovers.mark_unchanged();
                let connection = clients.admin();
                let (names, batch) = (
                    (&*self.stream, &*self.name),
                    workload.at_once(LARGE_PULL_BATCH),
                );
                let reader = ConsumerReader::open(&connection, names, &self.config, batch);
                open = reader.await.ok();
            }
            let Some(reader) = &mut open else {
                pause_for(RETRY_DELAY).await;
                continue;
            };
            let mut error = None;
            if unacknowledged.is_empty() {
                let most = if received < MANY_DELIVERIES {
                    PULL_BATCH
                } else {
                    LARGE_PULL_BATCH
                };
                (unacknowledged, error) = reader.receive_up_to(most, &|one| self.record(one)).await;
                received += unacknowledged.len();
            }
            unacknowledged = self
                .acknowledge(reader, &unacknowledged, received >= MANY_DELIVERIES)
                .await;
            if error.is_some() {
                pause_for(RETRY_DELAY).await;
            }
        }
        self.close(open).await;
        self.record_gap(None);
    }

    /// Records what a push consumer has sent already, and unsubscribes.
    async fn close(&self, reader: Option<ConsumerReader>) {
        if let Some(mut reader) = reader {
            self.take_pushed(&mut reader).await;
        }
    }

    async fn take_pushed(&self, reader: &mut ConsumerReader) -> Vec<Delivery> {
        let pushed = reader.arrived().await;
        pushed.iter().for_each(|one| self.record(one));
        pushed
    }

    fn record(&self, delivery: &Delivery) {
        self.recorder.counters.delivered.add(1);
        self.record_gap(Some(delivery.consumer_sequence()));
        self.recorder.history.record(Event::MessageDelivered {
            stream: self.stream.clone(),
            consumer: self.name.clone(),
            attempt: delivery.attempt,
            message: delivery.message.fingerprint(),
        });
    }

    /// Records that the next consumer sequence does not follow the last one.
    fn record_gap(&self, next: Option<u64>) {
        let last = self
            .last_delivery
            .swap(next.unwrap_or(0), Ordering::Relaxed);
        if next != last.checked_add(1) {
            let fact = AccountFact::DeliveryGap {
                stream: self.stream.clone(),
                consumer: self.name.clone(),
                last,
                next,
            };
            self.recorder.history.record(Event::Account { fact });
        }
    }

    /// Reacts to a job. Returns the outcome of its acknowledgement, unless the job has to come again.
    async fn work(&self, consumer: &PullConsumer, job: &Delivery) -> Option<AckOutcome> {
        // The checkers identify a job by its id, which those of other clients can lack.
        let reaction = match job.message.header("Lifeboat-Payload") {
            Some(_) => (self.workers).react(self.recorder.seed, job.message.sequence, job.attempt),
            None => Reaction::Acknowledge,
        };
        let outcome = |response: Result<(), _>| match response {
            Ok(()) => AckOutcome::Confirmed,
            Err(_) => AckOutcome::Unknown,
        };
        let delay = match reaction {
            Reaction::Acknowledge => {
                return Some(outcome(consumer.acknowledge(job, ANSWER_WITHIN).await));
            }
            Reaction::Terminate => {
                return Some(outcome(consumer.terminate(job, ANSWER_WITHIN).await));
            }
            Reaction::Reject => Some(Duration::ZERO),
            Reaction::Delay => Some(JOB_DELAY),
            Reaction::Abandon => None,
        };
        let what = ClientEvent::JobReturned {
            consumer: self.name.clone(),
            id: job.message.id().to_owned(),
            attempt: job.attempt,
            delay_us: delay.and_then(|delay| delay.as_micros().try_into().ok()),
        };
        let stream = self.stream.clone();
        self.recorder.history.record(Event::Client { stream, what });
        // Without a response, the job comes again after `ack_wait`.
        let _confirmed = consumer.reject(job, delay?, ANSWER_WITHIN).await;
        None
    }

    /// Returns the messages that were pushed meanwhile, or pulled if the consumer `is_busy`. They are recorded before the confirmations, because the server may have
    /// sent them again before it received the acknowledgements.
    async fn acknowledge(
        &self,
        reader: &mut ConsumerReader,
        deliveries: &[Delivery],
        is_busy: bool,
    ) -> Vec<Delivery> {
        if ConsumerRules(&self.config).ack_policy() == "none" {
            return Vec::new();
        }
        let is_push = ConsumerRules(&self.config)
            .text("deliver_subject")
            .is_some();
        let pulls_ahead = is_busy && !is_push && deliveries.len() == LARGE_PULL_BATCH;
        let consumer = &reader.consumer.clone();
        let acks = deliveries.iter().map(|delivery| async move {
            let event = Event::MessageAcked {
                outcome: self.work(consumer, delivery).await?,
                stream: self.stream.clone(),
                consumer: self.name.clone(),
                id: delivery.message.id().to_owned(),
            };
            if is_push || pulls_ahead {
                return Some(event);
            }
            self.recorder.history.record(event);
            None
        });
        let mut acks = pin!(join_all(acks));
        let mut arrived = Vec::new();
        let delayed = if pulls_ahead {
            let record = |one: &Delivery| self.record(one);
            let (delayed, pulled) = tokio::join!(acks, reader.pull(LARGE_PULL_BATCH, &record));
            arrived = pulled.0;
            delayed
        } else {
            loop {
                let delayed = timeout(PUSHED_EVERY, &mut acks).await;
                arrived.extend(self.take_pushed(reader).await);
                if let Ok(delayed) = delayed {
                    break delayed;
                }
            }
        };
        for event in delayed.into_iter().flatten() {
            self.recorder.history.record(event);
        }
        arrived
    }
}
