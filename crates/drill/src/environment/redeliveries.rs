//! Lets the messages that a fault has left unfinished come again now, instead of after `ack_wait` or the delay of their NAK.
//!
//! A server delivers a message again when any client rejects it, and ignores that for a finished one.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_client::internal::{Connection, ConsumerInfo, OutgoingMessage};

use super::apps::{App, Circumstances, Custody};
use super::context::DrillContext;
use crate::history::{AppConsumer, AppDelivery, AppEvent};
use crate::model::ConsumerRules;
use crate::traffic::jetstream::AckSubject;

/// A poisoned message gets this many deliveries, unless its consumer has a limit of at most `MAX_LIMIT`.
const POISONED_DELIVERIES: u64 = 20;
const MAX_LIMIT: u64 = 100;
/// After it has ended this many instances, it is clear that a message ends each one.
const POISONED_RECEIVERS: u64 = 4;
/// A batch is rejected within this time, and has to come again together.
const BATCH_TIME: Duration = Duration::from_millis(40);
/// A delivery or an acknowledgement is lost if it has not arrived within this time.
const TRANSIT_TIME: Duration = Duration::from_millis(700);
const MAX_SEQUENCES: usize = 1000;
const RESPONSE_WITHIN: Duration = Duration::from_secs(2);

/// The messages of a consumer that fail at each delivery, and that it will offer again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PoisonedMessages {
    /// Their newest deliveries.
    pub(super) pending: Vec<AppDelivery>,
    /// The sequences of those that need more deliveries, so that the worker can reach its code for dead letters.
    pub(super) due: Vec<u64>,
}

/// How long a consumer has not changed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Standstill {
    pub(super) length: Duration,
    /// Whether the drill has rejected messages in that time. The worker can be slow to take them.
    pub(super) has_rejections: bool,
}

impl DrillContext<'_> {
    /// The application that reads a consumer, unless several do.
    pub(super) fn reader_of(&self, consumer: &AppConsumer) -> Option<Arc<App>> {
        let mut readers = self.apps.all();
        readers.retain(|app| app.held_messages(|held| held.has_any_of(consumer)));
        readers.pop().filter(|_| readers.is_empty())
    }

    /// Returns whether it has rejected any message.
    pub(super) async fn hasten_redeliveries(
        &self,
        connection: &Connection,
        consumer: &AppConsumer,
        info: &ConsumerInfo,
        standstill: Standstill,
    ) -> bool {
        let is_settled = standstill.length >= TRANSIT_TIME;
        if info.num_ack_pending == 0
            || !(is_settled || (standstill.length >= BATCH_TIME && !standstill.has_rejections))
        {
            return false;
        }
        let Some(app) = self
            .reader_of(consumer)
            .filter(|app| !app.spec.has_real_timers && !app.faults().depends_on_time())
        else {
            return false;
        };
        let poisoned = PoisonedMessages::of(&app, consumer, info);
        let victims: Vec<_> = victims_of(&app, consumer).collect();
        let circumstances = Circumstances {
            now_us: self.recorder.history.now_us(),
            running_instances: &app.instances().numbers(),
            poisoned: &victims,
            awaits_server: self.expects_retry()
                || app.activity(|activity| activity.open_connections == 0),
        };
        let is_spent = |sequence: &u64| {
            poisoned
                .pending
                .iter()
                .any(|delivery| delivery.sequence == *sequence)
                && !poisoned.due.contains(sequence)
        };
        let sequences = (info.ack_floor.stream + 1..=info.delivered.stream).take(MAX_SEQUENCES);
        let sequences: Vec<_> = app.held_messages(|held| {
            let is_due = |sequence: &u64| match held.custody(consumer, *sequence, circumstances) {
                Custody::Kept => false,
                Custody::Abandoned => !is_spent(sequence),
                Custody::Unseen => is_settled,
            };
            sequences.filter(is_due).collect()
        });
        for sequence in &sequences {
            let unfinished = app.held_messages(|held| {
                let message = held
                    .get(consumer, *sequence)
                    .filter(|message| !message.is_finished());
                message.map(|message| message.delivery.clone())
            });
            if let Some(delivery) = unfinished {
                app.record(AppEvent::Hastened(delivery));
            }
        }
        let rejections = sequences.iter().map(|sequence| {
            let subject = AckSubject::of_pending(consumer, *sequence, info.delivered.consumer);
            respond(connection, subject, "-NAK")
        });
        !join_all(rejections).await.is_empty()
    }
}

impl PoisonedMessages {
    pub(super) fn of(app: &App, consumer: &AppConsumer, info: &ConsumerInfo) -> Self {
        let limit = ConsumerRules(&info.config).limit("max_deliver");
        let wanted = limit
            .filter(|limit| *limit <= MAX_LIMIT)
            .unwrap_or(POISONED_DELIVERIES);
        let victims: Vec<_> = victims_of(app, consumer).collect();
        let mut poisoned = Self::default();
        app.held_messages(|held| {
            for message in victims
                .iter()
                .filter_map(|sequence| held.get(consumer, *sequence))
            {
                let AppDelivery {
                    sequence, attempt, ..
                } = message.delivery;
                let is_last = limit.is_some_and(|limit| limit <= attempt);
                if message.is_finished() || is_last || sequence <= info.ack_floor.stream {
                    continue;
                }
                poisoned.pending.push(message.delivery.clone());
                if attempt < wanted && message.receivers < POISONED_RECEIVERS {
                    poisoned.due.push(sequence);
                }
            }
        });
        poisoned
    }
}

/// Each consumer of a stream fails at the same message.
fn victims_of(app: &App, consumer: &AppConsumer) -> impl Iterator<Item = u64> {
    let victims = app.faults().poisoned().into_iter();
    victims
        .filter_map(|victim| (victim.consumer.stream == consumer.stream).then_some(victim.sequence))
}

/// Responds to a delivery in place of its worker.
pub(super) async fn respond(connection: &Connection, subject: String, response: &'static str) {
    let message = OutgoingMessage {
        subject,
        headers: Vec::new(),
        payload: response.into(),
    };
    // The confirmation is empty, so it is no acknowledgement. Without it, the drill waits for `ack_wait`.
    let _confirmed = connection.publish(&message, RESPONSE_WITHIN).await;
}
