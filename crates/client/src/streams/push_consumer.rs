//! Receives the messages of push consumers.

use std::time::Duration;

use async_nats::{Message, Subscriber};
use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::task::unconstrained;
use tokio::time::timeout;

use super::pull_consumer::{Delivery, delivery};
use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;

/// A heartbeat has this header if the consumer waits for a flow control response that was lost (ADR-9).
const STALLED: &str = "Nats-Consumer-Stalled";

/// A subscription to the deliver subject of a push consumer. Dropping it unsubscribes.
#[derive(Debug)]
pub struct PushSubscription {
    connection: Connection,
    subscriber: Subscriber,
    stream: String,
    consumer: String,
}

impl Connection {
    /// Subscribes to the deliver subject of a push consumer, in its queue group if it has one.
    ///
    /// # Errors
    /// When the subscription cannot be sent.
    pub async fn subscribe_to_consumer(
        &self,
        (stream, consumer): (&str, &str),
        subject: &str,
        group: Option<&str>,
    ) -> Result<PushSubscription> {
        let (client, own) = (self.client(), subject.to_owned());
        let subscriber = match group {
            Some(group) => client.queue_subscribe(own, group.to_owned()).await,
            None => client.subscribe(own).await,
        };
        Ok(PushSubscription {
            connection: self.clone(),
            subscriber: subscriber.map_err(RequestError::disconnected(subject))?,
            stream: stream.to_owned(),
            consumer: consumer.to_owned(),
        })
    }
}

impl PushSubscription {
    /// Waits at most `within` for a message, and returns all that have arrived. The client library bounds their number.
    pub async fn receive(&mut self, within: Duration) -> Vec<Delivery> {
        let mut messages = Vec::new();
        if !within.is_zero() {
            let first = timeout(within, self.subscriber.next()).await;
            messages.extend(first.ok().flatten());
        }
        while let Some(Some(message)) = unconstrained(self.subscriber.next()).now_or_never() {
            messages.push(message);
        }
        let mut deliveries = Vec::new();
        for message in messages {
            if message.status.is_some() {
                self.confirm_flow(message).await;
            } else {
                deliveries.extend(delivery(message));
            }
        }
        // Consumers can share a deliver subject.
        deliveries.retain(|delivery| delivery.is_from(&self.stream, &self.consumer));
        deliveries
    }

    async fn confirm_flow(&self, status: Message) {
        let stalled = status.headers.as_ref().and_then(|all| all.get(STALLED));
        let stalled = stalled.map(|subject| subject.as_str().into());
        if let Some(subject) = status.reply.or(stalled) {
            let response = self.connection.client().publish(subject, Bytes::new());
            // The next heartbeat repeats the request.
            let _sent = timeout(self.connection.request_timeout(), response).await;
        }
    }
}
