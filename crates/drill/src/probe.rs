//! Probe messages, with which drills and restore tests check that a stream accepts messages and its consumers deliver them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lifeboat_wait::{Probe, TimedOut, until};
use serde_json::{Map, Value};

use crate::model::is_stream_full;
use lifeboat_archive::internal::offline::is_mirror;
use lifeboat_client::internal::{
    Acknowledgement, Connection, Delivery, OutgoingMessage, PullConsumer, RequestError,
};
use lifeboat_model::internal::{Digest, StoredMessage};

pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an operation may take with all its attempts. The stream may have no leader at first.
pub(crate) const OPERATION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a stream without acknowledgements may take to store a message.
const STORE_TIMEOUT: Duration = Duration::from_millis(500);
/// Replaces wildcards in the subject of a probe message. Applications do not use this name.
pub(crate) const NAME: &str = "lifeboat-probe";
/// JetStream's error code for a message that could not be stored. The description contains the reason.
const STORE_FAILED: u32 = 10077;

/// Why a probe did not succeed.
#[derive(Debug, Clone)]
pub(crate) enum ProbeError {
    /// The configuration of the stream allows no probe.
    NotApplicable(String),
    /// The servers responded with an error.
    Rejected(String),
    /// No response arrived. The machine may be overloaded.
    Unknown(String),
}

impl ProbeError {
    /// The error of an operation that timed out. `is_rejected` states whether the last response was an error.
    pub(crate) fn of_timeout(
        timed_out: &TimedOut,
        is_rejected: &AtomicBool,
        operation: &str,
    ) -> Self {
        let reason = format!("{operation}: {timed_out}");
        if is_rejected.load(Ordering::Relaxed) {
            Self::Rejected(reason)
        } else {
            Self::Unknown(reason)
        }
    }
}

/// A message with a random payload.
pub(crate) struct ProbeMessage {
    message: OutgoingMessage,
    expects_ack: bool,
}

impl ProbeMessage {
    /// Creates a message that a stream with this configuration accepts.
    pub(crate) fn new(config: &Map<String, Value>) -> Result<Self, ProbeError> {
        let mut message = OutgoingMessage {
            subject: probe_subject(config)?,
            headers: Vec::new(),
            payload: Bytes::new(),
        };
        if is_enabled(config, "allow_msg_counter") {
            // Counter streams accept only increments (ADR-49).
            let increment = (String::from("Nats-Incr"), String::from("+0"));
            message.headers.push(increment);
        } else {
            let text = format!("lifeboat {:016x}", fastrand::u64(..));
            let max_size = config.get("max_msg_size").and_then(Value::as_u64);
            let max_size = max_size.and_then(|size| usize::try_from(size).ok());
            let max_size = max_size.filter(|size| *size > 0).unwrap_or(usize::MAX);
            message.payload = Bytes::from(text).slice(..max_size.min(25));
        }
        Ok(Self {
            message,
            expects_ack: !is_enabled(config, "no_ack"),
        })
    }

    pub(crate) fn subject(&self) -> &str {
        &self.message.subject
    }

    /// The digest of the payload, which identifies the message in a replica.
    pub(crate) fn digest(&self) -> Digest {
        Digest::of(&self.message.payload)
    }

    /// Whether a stored message is this one.
    pub(crate) fn is(&self, stored: &StoredMessage) -> bool {
        stored.payload == self.message.payload
    }

    /// Publishes the message until the stream has stored it.
    pub(crate) async fn publish(
        &self,
        connection: &Connection,
        stream: &str,
    ) -> Result<Acknowledgement, ProbeError> {
        let is_rejected = AtomicBool::new(false);
        let published = until(OPERATION_TIMEOUT, || async {
            if !self.expects_ack {
                return self.publish_without_ack(connection, stream).await;
            }
            match connection.publish(&self.message, RESPONSE_TIMEOUT).await {
                Ok(acknowledged) => Probe::Ready(Ok(acknowledged)),
                Err(error) if is_limit_exceeded(&error) => {
                    let reason = format!("it is full and rejects new messages: {error}");
                    Probe::Ready(Err(ProbeError::NotApplicable(reason)))
                }
                Err(error) => {
                    // A stream whose store fails responds with 503, like a cluster without a quorum.
                    let is_failure = error.err_code().is_some() && !error.is_transient();
                    is_rejected.store(is_failure || error.is_rejection(), Ordering::Relaxed);
                    Probe::Pending(error.to_string())
                }
            }
        });
        published.await.map_err(|timed_out| {
            let operation = format!("publishing to {}", self.subject());
            ProbeError::of_timeout(&timed_out, &is_rejected, &operation)
        })?
    }

    /// Publishes to a stream that sends no acknowledgements, and checks that the message is its last one.
    async fn publish_without_ack(
        &self,
        connection: &Connection,
        stream: &str,
    ) -> Probe<Result<Acknowledgement, ProbeError>> {
        let _no_response = connection.publish(&self.message, STORE_TIMEOUT).await;
        let last = match connection.stream_info(stream).await {
            Ok(info) => info.state.last_seq,
            Err(error) => return Probe::Pending(error.to_string()),
        };
        match connection.message_at(stream, last).await {
            Ok(Some(stored)) if self.is(&stored) => Probe::Ready(Ok(Acknowledgement {
                stream: stream.to_owned(),
                sequence: last,
                duplicate: false,
                domain: None,
            })),
            Ok(_) => Probe::Pending(format!("the last message, {last}, is another one")),
            Err(error) => Probe::Pending(error.to_string()),
        }
    }

    /// Waits until a stream has the message at a sequence.
    pub(crate) async fn wait_until_stored(
        &self,
        connection: &Connection,
        stream: &str,
        sequence: u64,
    ) -> Result<(), ProbeError> {
        let stored = until(OPERATION_TIMEOUT, || async {
            match connection.message_at(stream, sequence).await {
                Ok(Some(stored)) if self.is(&stored) || self.message.payload.is_empty() => {
                    Probe::Ready(Ok(()))
                }
                Ok(Some(_)) => {
                    let reason = format!("sequence {sequence} is another message");
                    Probe::Ready(Err(ProbeError::Rejected(reason)))
                }
                Ok(None) => Probe::Pending(format!("sequence {sequence} does not exist")),
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        let stored = stored.await;
        stored.map_err(|timed_out| ProbeError::Unknown(timed_out.to_string()))?
    }
}

/// Pulls messages one by one until `accept` is ready with one of them.
pub(crate) async fn receive<F: Future<Output = Probe<()>>>(
    consumer: &PullConsumer,
    accept: impl Fn(Delivery) -> F,
) -> Result<(), ProbeError> {
    let received = until(OPERATION_TIMEOUT, || async {
        let batch = match consumer.pull(1, Duration::from_secs(1)).await {
            Ok(batch) => batch,
            Err(error) => return Probe::Pending(error.to_string()),
        };
        let Some(delivery) = batch.deliveries.into_iter().next() else {
            let error = batch.error;
            return Probe::Pending(error.unwrap_or_else(|| String::from("no message arrived")));
        };
        accept(delivery).await
    });
    let received = received.await;
    received.map_err(|timed_out| ProbeError::Unknown(timed_out.to_string()))
}

/// Whether a boolean option of a stream configuration is set.
pub(crate) fn is_enabled(config: &Map<String, Value>, option: &str) -> bool {
    config.get(option) == Some(&Value::Bool(true))
}

/// Returns a subject to which messages can be published.
fn probe_subject(config: &Map<String, Value>) -> Result<String, ProbeError> {
    let not_applicable = |reason: &str| Err(ProbeError::NotApplicable(reason.to_owned()));
    if is_mirror(config) {
        return not_applicable("it is a mirror, which receives messages only from its upstream");
    }
    if is_enabled(config, "sealed") {
        return not_applicable("it is sealed");
    }
    let subjects = config.get("subjects").and_then(Value::as_array);
    let first = subjects.and_then(|subjects| subjects.first());
    let Some(pattern) = first.and_then(Value::as_str) else {
        return not_applicable("it has no subjects");
    };
    let tokens = pattern.split('.').map(|token| match token {
        "*" | ">" => NAME,
        token => token,
    });
    Ok(tokens.collect::<Vec<_>>().join("."))
}

/// Whether the limits of the stream reject new messages. Servers return the same error code if a disk fails.
fn is_limit_exceeded(error: &RequestError) -> bool {
    matches!(
        error,
        RequestError::Rejected { err_code: STORE_FAILED, description, .. } if is_stream_full(description)
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_probe_subject_matches_the_subjects_of_the_stream() {
        let subject = |config: Value| probe_subject(config.as_object().unwrap());
        let with_wildcards = subject(json!({ "subjects": ["a.*.b.>", "c"] }));
        assert_eq!(with_wildcards.unwrap(), "a.lifeboat-probe.b.lifeboat-probe");
        assert_eq!(subject(json!({ "subjects": ["plain"] })).unwrap(), "plain");
        assert!(subject(json!({ "mirror": { "name": "A" } })).is_err());
        assert!(subject(json!({ "sealed": true, "subjects": ["a"] })).is_err());
        assert!(subject(json!({ "sources": [{ "name": "A" }] })).is_err());
    }
}
