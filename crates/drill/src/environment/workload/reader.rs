//! Receives the messages of a pull or push consumer, within the limits of its configuration.

use std::time::Duration;

use serde_json::{Map, Value};

use crate::model::ConsumerRules;
use lifeboat_client::internal::{Connection, Delivery, PullConsumer, PushSubscription, Result};

const PULL_EXPIRES: Duration = Duration::from_millis(500);
const SHORTEST_PULL: Duration = Duration::from_millis(10);

/// A pull whose server is killed ends up to 1.5 seconds after its messages have arrived, which can be after a restore.
type OnArrival<'a> = &'a (dyn Fn(&Delivery) + Sync);

pub(crate) struct ConsumerReader {
    pub(crate) consumer: PullConsumer,
    push: Option<PushSubscription>,
    batch: usize,
    expires: Duration,
}

impl ConsumerReader {
    /// `batch` is the most messages of one pull.
    pub(crate) async fn open(
        connection: &Connection,
        names: (&str, &str),
        config: &Map<String, Value>,
        batch: usize,
    ) -> Result<Self> {
        let rules = ConsumerRules(config);
        let push = match rules.text("deliver_subject") {
            Some(subject) => {
                let group = rules.text("deliver_group");
                Some((connection.subscribe_to_consumer(names, subject, group)).await?)
            }
            None => None,
        };
        // A pull for more than may be pending would always wait until it expires.
        let limits = ["max_batch", "max_ack_pending"].map(|field| rules.limit(field));
        let limits = limits.into_iter().flatten();
        let limits = limits.filter_map(|limit| usize::try_from(limit).ok());
        // Messages are acknowledged after the pull, and before they are delivered again.
        let delays = rules.redelivery_delays();
        let delays = delays.map(|delay| (delay / 2).max(SHORTEST_PULL));
        let longest = rules.limit("max_expires").map(Duration::from_nanos);
        Ok(Self {
            consumer: connection.consumer(names.0, names.1),
            push,
            batch: limits.fold(batch, usize::min),
            expires: delays.chain(longest).fold(PULL_EXPIRES, Duration::min),
        })
    }

    /// Waits a moment for messages. Also returns the error that ended the wait.
    pub(crate) async fn receive(&mut self) -> (Vec<Delivery>, Option<String>) {
        self.receive_up_to(self.batch, &|_| {}).await
    }

    /// The same with a smaller pull.
    pub(super) async fn receive_up_to(
        &mut self,
        most: usize,
        on_arrival: OnArrival<'_>,
    ) -> (Vec<Delivery>, Option<String>) {
        if let Some(push) = &mut self.push {
            let pushed = push.receive(PULL_EXPIRES).await;
            pushed.iter().for_each(on_arrival);
            return (pushed, None);
        }
        self.pull(most, on_arrival).await
    }

    pub(super) async fn pull(
        &self,
        most: usize,
        on_arrival: OnArrival<'_>,
    ) -> (Vec<Delivery>, Option<String>) {
        match self
            .consumer
            .pull_with(self.batch.min(most), self.expires, on_arrival)
            .await
        {
            Ok(batch) => (batch.deliveries, batch.error),
            Err(error) => (Vec::new(), Some(error.to_string())),
        }
    }

    /// Returns the messages that were pushed in the meantime.
    pub(super) async fn arrived(&mut self) -> Vec<Delivery> {
        match &mut self.push {
            Some(push) => push.receive(Duration::ZERO).await,
            None => Vec::new(),
        }
    }
}
