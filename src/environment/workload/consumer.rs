//! A consumer of the workload, which records every delivery and acknowledgement.

use std::time::Duration;

use lifeboat_wait::pause_for;
use tokio::sync::watch;

use super::recorder::{ANSWER_WITHIN, RETRY_DELAY, Recorder};
use crate::history::{AckOutcome, Event};
use crate::spec::Workload;
use lifeboat_engine::jetstream::{Delivery, PullConsumer};

const PULL_BATCH: usize = 100;
const PULL_EXPIRES: Duration = Duration::from_millis(500);

/// Pulls and acknowledges until it is stopped. Errors are expected during failures and retried.
pub(super) async fn consume(
    recorder: Recorder,
    stream: String,
    name: String,
    workload: Workload,
    stop: watch::Receiver<bool>,
) {
    while !*stop.borrow() {
        let Some(_running) = recorder.clients.switches().consumers.permit() else {
            pause_for(RETRY_DELAY).await;
            continue;
        };
        // A message has to be acknowledged to the cluster that delivered it.
        let _no_failover = recorder.clients.keep().await;
        let consumer = recorder.clients.admin().consumer(&stream, &name);
        let Ok(batch) = consumer
            .pull(workload.at_once(PULL_BATCH), PULL_EXPIRES)
            .await
        else {
            pause_for(RETRY_DELAY).await;
            continue;
        };
        recorder.counters.delivered.add(batch.deliveries.len());
        for delivery in &batch.deliveries {
            recorder.history.record(Event::MessageDelivered {
                stream: stream.clone(),
                consumer: consumer.name().to_owned(),
                attempt: delivery.attempt,
                message: delivery.message.fingerprint(),
            });
        }
        let deliveries = batch.deliveries.iter();
        let acks = deliveries.map(|delivery| acknowledge(&recorder, &stream, &consumer, delivery));
        futures_util::future::join_all(acks).await;
        if batch.error.is_some() {
            pause_for(RETRY_DELAY).await;
        }
    }
}

async fn acknowledge(
    recorder: &Recorder,
    stream: &str,
    consumer: &PullConsumer,
    delivery: &Delivery,
) {
    let outcome = match consumer.acknowledge(delivery, ANSWER_WITHIN).await {
        Ok(()) => AckOutcome::Confirmed,
        Err(_) => AckOutcome::Unknown,
    };
    recorder.history.record(Event::MessageAcked {
        stream: stream.to_owned(),
        consumer: consumer.name().to_owned(),
        id: delivery.message.id().to_owned(),
        outcome,
    });
}
