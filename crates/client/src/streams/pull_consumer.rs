//! Pulls messages of durable consumers and acknowledges them.
//!
//! Pulls are plain requests (ADR-13). The client library's message stream would retry and look up the consumer
//! again, which hides how the server behaved during a failure.

use std::collections::BTreeSet;
use std::time::Duration;

use async_nats::{Message, StatusCode};
use bytes::Bytes;
use futures_util::StreamExt as _;
use semver::Version;
use serde_json::json;
use tokio::time::{Instant, timeout_at};

use super::consumer::ConsumerInfo;
use super::publish::header_block;
use crate::error::Result;
use crate::transport::connection::Connection;
use lifeboat_model::internal::{ConsumerPosition, StoredMessage};

/// The first version that can reset a consumer to a sequence. It is also the first version that rejects a consumer
/// if the client requests another storage type than the existing one.
pub const RESETS_CONSUMERS_SINCE: Version = Version::new(2, 14, 0);

/// How much longer than `expires` the client waits for the end of a pull.
const GRACE: Duration = Duration::from_secs(1);

/// A durable pull consumer.
#[derive(Debug, Clone)]
pub struct PullConsumer {
    connection: Connection,
    stream: String,
    name: String,
}

/// The result of a pull.
#[derive(Debug, Default)]
pub struct Batch {
    /// The delivered messages.
    pub deliveries: Vec<Delivery>,
    /// The error that ended the pull early.
    pub error: Option<String>,
}

/// A delivered message that is not acknowledged yet.
#[derive(Debug, Clone)]
pub struct Delivery {
    /// The message.
    pub message: StoredMessage,
    /// The number of deliveries of this message, starting with 1.
    pub attempt: u64,
    consumer_sequence: u64,
    reply: String,
}

impl Delivery {
    /// Returns the consumer sequence, which counts all deliveries of the consumer.
    pub fn consumer_sequence(&self) -> u64 {
        self.consumer_sequence
    }

    pub(crate) fn is_from(&self, stream: &str, consumer: &str) -> bool {
        self.reply.contains(&format!(".{stream}.{consumer}."))
    }
}

impl Connection {
    /// Returns a handle to a consumer. Does not check whether the consumer exists.
    pub fn consumer(&self, stream: &str, name: &str) -> PullConsumer {
        PullConsumer {
            connection: self.clone(),
            stream: stream.to_owned(),
            name: name.to_owned(),
        }
    }
}

impl PullConsumer {
    /// Returns the name of the consumer.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the leader's server name, if there is a leader.
    ///
    /// # Errors
    /// [`crate::RequestError::is_consumer_not_found`] is true if the consumer does not exist.
    pub async fn leader(&self) -> Result<Option<String>> {
        Ok(self.info().await?.leader().map(str::to_owned))
    }

    /// Returns the configuration and state.
    ///
    /// # Errors
    /// [`crate::RequestError::is_consumer_not_found`] is true if the consumer does not exist.
    pub async fn info(&self) -> Result<ConsumerInfo> {
        let call = format!("CONSUMER.INFO.{}.{}", self.stream, self.name);
        self.connection.call(&call, &json!({})).await
    }

    /// Returns the position, the number of messages without an acknowledgement, and the number of messages that
    /// have not been delivered. Servers do not report which messages are not acknowledged.
    ///
    /// # Errors
    /// [`crate::RequestError::is_consumer_not_found`] is true if the consumer does not exist.
    pub async fn position(&self) -> Result<(ConsumerPosition, u64, u64)> {
        let info = self.info().await?;
        let position = ConsumerPosition {
            name: self.name.clone(),
            delivered: info.delivered,
            ack_floor: info.ack_floor,
            pending: BTreeSet::new(),
        };
        Ok((position, info.num_ack_pending, info.num_pending))
    }

    /// Resets the consumer to a sequence, as if all messages before were acknowledged. Servers support this from
    /// 2.14 on.
    ///
    /// # Errors
    /// [`crate::RequestError::Rejected`] with the server's reason.
    pub async fn reset(&self, sequence: u64) -> Result<()> {
        let call = format!("CONSUMER.RESET.{}.{}", self.stream, self.name);
        let body = json!({ "seq": sequence });
        self.connection.command(&call, &body).await
    }

    /// Deletes the consumer.
    pub async fn delete(&self) -> Result<()> {
        let call = format!("CONSUMER.DELETE.{}.{}", self.stream, self.name);
        self.connection.command(&call, &json!({})).await
    }

    /// Asks the leader of the consumer to step down.
    pub async fn step_down(&self) -> Result<()> {
        let call = format!("CONSUMER.LEADER.STEPDOWN.{}.{}", self.stream, self.name);
        self.connection.command(&call, &json!({})).await
    }

    /// Pulls up to `count` messages. The server ends the pull after `expires`.
    ///
    /// # Errors
    /// When the request cannot be sent. Later errors are in [`Batch::error`], next to the messages that arrived
    /// before.
    pub async fn pull(&self, count: usize, expires: Duration) -> Result<Batch> {
        self.pull_with(count, expires, &|_| {}).await
    }

    /// Like [`PullConsumer::pull`], and reports each message when it arrives.
    pub async fn pull_with(
        &self,
        count: usize,
        expires: Duration,
        on_arrival: &(dyn Fn(&Delivery) + Sync),
    ) -> Result<Batch> {
        let call = format!("CONSUMER.MSG.NEXT.{}.{}", self.stream, self.name);
        let subject = self.connection.api_subject(&call);
        let expires_ns = u64::try_from(expires.as_nanos()).unwrap_or(u64::MAX);
        let body = json!({ "batch": count, "expires": expires_ns });
        let mut replies = self.connection.request_many(&subject, &body).await?;
        let deadline = Instant::now() + expires + GRACE;
        let mut batch = Batch::default();
        while batch.deliveries.len() < count {
            let Ok(Some(message)) = timeout_at(deadline, replies.next()).await else {
                batch.error = Some(String::from("no response to the pull request"));
                break;
            };
            match message.status {
                None => batch
                    .deliveries
                    .extend(delivery(message).inspect(on_arrival)),
                // The pull expired, or the stream has no more messages.
                Some(StatusCode::TIMEOUT | StatusCode::NOT_FOUND) => break,
                Some(status) => {
                    let description = message.description.unwrap_or_default();
                    batch.error = Some(format!("{status} {description}"));
                    break;
                }
            }
        }
        Ok(batch)
    }

    /// Acknowledges a message and waits for the confirmation of the server.
    ///
    /// # Errors
    /// When there is no confirmation. The server may have processed the acknowledgement.
    pub async fn acknowledge(&self, delivery: &Delivery, within: Duration) -> Result<()> {
        self.respond(delivery, Bytes::from_static(b"+ACK"), within)
            .await
    }

    /// Gives a message up for good, so that it is not delivered again.
    ///
    /// # Errors
    /// See [`PullConsumer::acknowledge`].
    pub async fn terminate(&self, delivery: &Delivery, within: Duration) -> Result<()> {
        self.respond(delivery, Bytes::from_static(b"+TERM"), within)
            .await
    }

    /// Asks for another delivery of a message, after a delay.
    ///
    /// # Errors
    /// See [`PullConsumer::acknowledge`].
    pub async fn reject(
        &self,
        delivery: &Delivery,
        delay: Duration,
        within: Duration,
    ) -> Result<()> {
        let body = match delay.as_nanos() {
            0 => String::from("-NAK"),
            delay_ns => format!(r#"-NAK {{"delay":{delay_ns}}}"#),
        };
        self.respond(delivery, body.into(), within).await
    }

    async fn respond(&self, delivery: &Delivery, body: Bytes, within: Duration) -> Result<()> {
        let request = self.connection.request(&delivery.reply, None, body, within);
        request.await.map(drop)
    }
}

/// Reads the metadata of a delivered message from its reply subject,
/// `$JS.ACK.<stream>.<consumer>.<attempt>.<stream seq>.<consumer seq>.<time>.<pending>`. If it contains the
/// domain and the account, they follow `$JS.ACK`.
pub(crate) fn delivery(message: Message) -> Option<Delivery> {
    let reply = message.reply?.to_string();
    let tokens: Vec<&str> = reply.split('.').collect();
    let counts = match tokens.len() {
        9 => tokens.get(4..8)?,
        11.. => tokens.get(6..10)?,
        _ => return None,
    };
    let (attempt, sequence) = (counts[0].parse().ok()?, counts[1].parse().ok()?);
    let (consumer_sequence, time_ns) = (counts[2].parse().ok()?, counts[3].parse().ok()?);
    let headers = message.headers.map_or_else(Bytes::new, |headers| {
        let lines = headers.iter().flat_map(|(name, values)| {
            let values = values.iter().map(|value| value.as_str());
            values.map(move |value| (name.as_ref(), value))
        });
        header_block(lines)
    });
    Some(Delivery {
        message: StoredMessage {
            sequence,
            subject: message.subject.to_string(),
            headers,
            payload: message.payload,
            time_ns,
        },
        attempt,
        consumer_sequence,
        reply,
    })
}
