//! Waits until the workers of the applications have acknowledged their messages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use lifeboat_client::internal::{Connection, ConsumerInfo};
use lifeboat_wait::{Probe, pause_for, until};
use parking_lot::Mutex;

use super::context::DrillContext;
use super::lag::{Lag, Lags, Progress, Traffic, describe};
use super::patience::wait_at_most;
use super::redeliveries::{PoisonedMessages, Standstill};
use super::step_error::{Outcome, failed, not_run};
use crate::checker::Activity;
use crate::history::{AppConsumer, ServiceFact};
use crate::model::is_bucket;

pub(crate) const CONSUMED_WITHIN: Duration = Duration::from_secs(300);
/// Libraries wait five seconds for an acknowledgement. A service can then retry in the background.
const RETRY_WITHIN_US: u64 = 6_000_000;
/// The longest pause between two rounds of a relay.
const RELAY_WITHIN: Duration = Duration::from_secs(10);
const RELAY_POLL: Duration = Duration::from_millis(200);
/// The time for a worker to send what it has buffered.
const QUIET: Duration = Duration::from_millis(50);

/// One wait for the messages that the streams have at its start, because applications can publish without an end.
struct Round<'c, 'a> {
    context: &'c DrillContext<'a>,
    idle: Option<Duration>,
    last_sequences: Mutex<BTreeMap<String, u64>>,
    progress: Mutex<Progress>,
    rests: Mutex<BTreeMap<AppConsumer, Rest>>,
}

/// The state of a consumer, and since when it has had it.
#[derive(Clone, Copy)]
struct Rest {
    deliveries: u64,
    pending: u64,
    since: Instant,
    has_rejections: bool,
}

impl DrillContext<'_> {
    /// The consumers that applications read. Beside a worker, an ephemeral consumer counts only if it gets acknowledgements.
    pub(crate) fn workers(&self) -> BTreeSet<AppConsumer> {
        let mut workers = BTreeSet::new();
        let mut observers = BTreeSet::new();
        for app in self.apps.all() {
            workers.extend(app.activity(Activity::durable_consumers));
            for consumer in app.activity(Activity::ephemeral_consumers) {
                match app.activity(|activity| activity.has_acknowledged(&consumer)) {
                    true => workers.insert(consumer),
                    false => observers.insert(consumer),
                };
            }
        }
        // The definitions of a service's streams also have the consumers of other services.
        let has_orders = self.has_orders();
        for stream in self.setup.streams.iter().filter(|_| !has_orders) {
            let names = stream.external_consumers.iter();
            let existing = names.filter(|name| self.intent.lock().has_consumer(&stream.name, name));
            workers.extend(existing.map(|name| AppConsumer::new(&stream.name, name)));
        }
        workers.retain(|consumer| !is_bucket(&consumer.stream));
        observers.retain(|consumer| !is_bucket(&consumer.stream));
        if workers.is_empty() {
            observers
        } else {
            workers
        }
    }

    /// Whether steps place the orders of a service.
    pub(crate) fn has_orders(&self) -> bool {
        self.service.lock().orders.have_begun
    }

    /// Whether a service has stalled or exited. Further orders and faults could only hide that.
    pub(crate) fn has_service_failed(&self) -> bool {
        let apps = self.apps.named();
        let has_stalled = self.service.lock().has_stalled;
        self.has_orders()
            && (has_stalled
                || apps
                    .iter()
                    .any(|app| app.activity(|activity| activity.has_exited)))
    }

    /// Gives up after `idle` without progress. With `delivery`, the result then explains why, and otherwise the step fails.
    pub(crate) async fn wait_consumed(&self, idle: Option<Duration>, within: Duration) -> Outcome {
        if self.has_orders() && self.service.lock().has_stalled {
            return Ok(());
        }
        if idle.is_some() && self.has_orders() {
            self.service.lock().idle = idle;
        }
        let started = Instant::now();
        self.wait_for_unsent_items(within).await;
        let traffic = || {
            self.apps
                .total(|activity| activity.acknowledged + activity.delivered)
        };
        // Each worker can publish the messages of another one.
        for _ in 0..self.workers().len() + 2 {
            wait_at_most(Duration::from_micros(RETRY_WITHIN_US), || {
                !self.expects_retry()
            })
            .await;
            let before = traffic();
            let round = Round {
                context: self,
                idle,
                last_sequences: Mutex::default(),
                progress: Mutex::default(),
                rests: Mutex::default(),
            };
            let ended = until(within.saturating_sub(started.elapsed()), || round.probe()).await;
            let stalled = ended
                .map_err(|timed_out| not_run(format!("the workers are still busy; {timed_out}")))?;
            if !stalled.is_empty() {
                return self.give_up(stalled);
            }
            wait_at_most(within.saturating_sub(started.elapsed()), || {
                !self.has_running_repeat()
            })
            .await;
            pause_for(QUIET).await;
            if traffic() == before && !self.expects_retry() {
                break;
            }
        }
        Ok(())
    }

    /// Waits for the workers at the end of a drill whose result depends on them.
    pub(crate) async fn finish_work(&self) -> Outcome {
        let may_continue = self.apps.open_connections() > 0
            || self
                .apps
                .named()
                .iter()
                .any(|app| !app.spec.command.is_empty() && app.is_running());
        if !self.setup.checks_delivery || !may_continue || self.service.lock().has_stalled {
            return Ok(());
        }
        self.wait_consumed(None, CONSUMED_WITHIN).await
    }

    /// Waits while the service still sends accepted messages, as the relay of an outbox does.
    async fn wait_for_unsent_items(&self, within: Duration) {
        let started = Instant::now();
        let mut unsent = self.count_unsent_items();
        let mut sent_at = started;
        while unsent > self.service.lock().orders.given_up
            && sent_at.elapsed() < RELAY_WITHIN
            && started.elapsed() < within
        {
            pause_for(RELAY_POLL).await;
            let remaining = self.count_unsent_items();
            if remaining < unsent {
                sent_at = Instant::now();
            }
            unsent = remaining;
        }
        self.service.lock().orders.given_up = unsent;
    }

    fn has_running_repeat(&self) -> bool {
        let now_us = self.recorder.history.now_us();
        let apps = self.apps.all();
        apps.iter()
            .any(|app| app.held_messages(|held| held.has_running_repeat(now_us)))
    }

    pub(super) fn expects_retry(&self) -> bool {
        let newest = self
            .apps
            .all()
            .iter()
            .filter_map(|app| app.last_unsettled_publish_us())
            .max();
        newest
            .is_some_and(|sent_at_us| self.recorder.history.now_us() < sent_at_us + RETRY_WITHIN_US)
    }

    fn give_up(&self, lags: Lags) -> Outcome {
        let text = format!("the workers make no progress: {}", describe(&lags));
        if lags.values().any(|lag| matches!(lag, Lag::Unknown(_))) {
            return Err(not_run(text));
        }
        self.service.lock().has_stalled = true;
        for (app, consumer) in self
            .apps
            .all()
            .iter()
            .flat_map(|app| lags.keys().map(move |consumer| (app, consumer)))
        {
            if let Some(state) = app.requests(|requests| requests.pulls.state(consumer)) {
                let consumer = consumer.clone();
                self.record_service(ServiceFact::LastPull { consumer, state });
            }
        }
        let missing = lags
            .into_iter()
            .filter_map(|(consumer, lag)| (lag == Lag::Missing).then_some(consumer));
        self.record_service(ServiceFact::WorkStalled {
            missing: missing.collect(),
        });
        if !self.setup.checks_delivery {
            return Err(failed(text));
        }
        self.note(text);
        Ok(())
    }
}

impl Round<'_, '_> {
    /// Is ready with the consumers that have stalled, or with none.
    async fn probe(&self) -> Probe<Lags> {
        let connection = match self.context.connection().await {
            Ok(connection) => connection,
            Err(error) => return Probe::Pending(error.reason().to_owned()),
        };
        let reads = self.context.workers().into_iter().map(async |consumer| {
            let lag = self.read_lag(&connection, &consumer).await?;
            Some((consumer, lag))
        });
        let mut lags = Lags::from_iter(join_all(reads).await.into_iter().flatten());
        let idle_for = self.progress.lock().update(&lags);
        let idle = self.idle.or(self.context.service.lock().idle);
        let is_over = |lag: &Lag| idle.unwrap_or_else(|| lag.patience()) <= idle_for;
        if self.context.has_service_failed() || lags.values().all(is_over) {
            lags.retain(|_, lag| !lag.has_only_poison());
            Probe::Ready(lags)
        } else {
            Probe::Pending(describe(&lags))
        }
    }

    async fn read_lag(&self, connection: &Connection, consumer: &AppConsumer) -> Option<Lag> {
        let stream = &consumer.stream;
        let read = async {
            if !self.last_sequences.lock().contains_key(stream) {
                let last = connection.stream_info(stream).await?.state.last_seq;
                self.last_sequences.lock().insert(stream.clone(), last);
            }
            connection.consumer(stream, &consumer.name).info().await
        };
        match read.await {
            Ok(info) => {
                self.hasten_redeliveries(connection, consumer, &info).await;
                let last_sequence = self.last_sequences.lock()[stream];
                Lag::of(&info, last_sequence, &self.traffic_of(consumer, &info))
            }
            Err(error) if error.is_consumer_not_found() => Some(Lag::Missing),
            // The checker decides whether its messages are lost.
            Err(error) if error.is_stream_not_found() => None,
            Err(error) => Some(Lag::Unknown(error.to_string())),
        }
    }

    async fn hasten_redeliveries(
        &self,
        connection: &Connection,
        consumer: &AppConsumer,
        info: &ConsumerInfo,
    ) {
        let current = Rest {
            deliveries: info.delivered.consumer,
            pending: info.num_ack_pending,
            since: Instant::now(),
            has_rejections: false,
        };
        let earlier = self.rests.lock().get(consumer).copied();
        let is_same =
            |rest: &Rest| rest.deliveries == current.deliveries && rest.pending == current.pending;
        let mut rest = earlier.filter(is_same).unwrap_or(current);
        let standstill = Standstill {
            length: rest.since.elapsed(),
            has_rejections: rest.has_rejections,
        };
        if self
            .context
            .hasten_redeliveries(connection, consumer, info, standstill)
            .await
        {
            rest = Rest {
                has_rejections: true,
                ..current
            };
        }
        self.rests.lock().insert(consumer.clone(), rest);
    }

    fn traffic_of(&self, consumer: &AppConsumer, info: &ConsumerInfo) -> Traffic {
        let apps = self.context.apps.all();
        let pauses = apps.iter().flat_map(|app| {
            [
                app.held_messages(|held| held.longest_delay(consumer)),
                app.requests(|requests| requests.pulls.longest_pause(consumer)),
            ]
        });
        let reader = self.context.reader_of(consumer);
        Traffic {
            longest_pause: pauses.max().unwrap_or_default(),
            poisoned: reader
                .map(|app| PoisonedMessages::of(&app, consumer, info))
                .unwrap_or_default(),
        }
    }
}
