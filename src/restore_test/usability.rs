//! Checks that a restored stream works: a message is published to it and consumed from it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lifeboat_wait::{Probe, TimedOut, until};
use serde_json::{Map, Value, json};

use super::check::{Check, CheckName};
use lifeboat_archive::model::StoredMessage;
use lifeboat_archive::offline::is_mirror;
use lifeboat_engine::jetstream::{Connection, OutgoingMessage, RequestError};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an operation may take with all its attempts. The stream may have no leader at first, because its
/// replicas were leaders in turn while they were compared.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a stream without acknowledgements may take to store a message.
const STORE_TIMEOUT: Duration = Duration::from_millis(500);
/// The name of the test consumer. It also replaces wildcards in the subject of the probe message.
const NAME: &str = "lifeboat-probe";
/// JetStream's error code for a message that could not be stored. The description contains the reason.
const STORE_FAILED: u32 = 10077;
/// JetStream's error codes for a consumer that is not allowed beside the existing ones: too many consumers, or
/// overlapping filters on a work queue (`errors.json`).
const CONSUMER_NOT_ALLOWED: [u32; 3] = [10026, 10099, 10100];

pub(super) struct ProbeMessage {
    pub(super) sequence: u64,
    pub(super) payload: Bytes,
}

/// The check of an operation that timed out. `is_rejected` states whether the last response was an error. Otherwise
/// the machine may be overloaded.
fn check_of_timeout(timed_out: &TimedOut, is_rejected: &AtomicBool, operation: &str) -> Check {
    let reason = format!("{operation}: {timed_out}");
    if is_rejected.load(Ordering::Relaxed) {
        Check::fail(CheckName::Usable, reason)
    } else {
        Check::inconclusive(CheckName::Usable, reason)
    }
}

pub(super) async fn check_usability(
    connection: &Connection,
    stream: &str,
    config: &Map<String, Value>,
) -> Check {
    try_use(connection, stream, config)
        .await
        .unwrap_or_else(|failure| failure)
}

/// Returns the passed check, or as an error the one that ended the attempt.
async fn try_use(
    connection: &Connection,
    stream: &str,
    config: &Map<String, Value>,
) -> Result<Check, Check> {
    let subject = probe_subject(config)?;
    // The consumer must exist before the message is published. A stream with interest retention deletes messages
    // that no consumer needs.
    let obstacle = create_consumer(connection, stream, config, &subject).await;
    let obstacle = obstacle.map_err(|check| {
        check.map_detail(|reason| format!("a consumer cannot be created: {reason}"))
    })?;
    let message = publish(connection, stream, config).await?;
    let published = format!("published to {subject} as sequence {}", message.sequence);
    let (received, method) = match obstacle {
        None => (
            consume(connection, stream, &message, is_work_queue(config)).await,
            String::from(", consumed and acknowledged"),
        ),
        // A stream that sources or mirrors the queue may have taken the message already.
        Some(reason) if is_work_queue(config) && was_stored(connection, stream, &message).await => {
            (
                Ok(()),
                format!(" and stored; the stream allows no further consumer: {reason}"),
            )
        }
        Some(reason) => (
            wait_until_stored(connection, stream, &message).await,
            format!(" and read; the stream allows no further consumer: {reason}"),
        ),
    };
    match received {
        Ok(()) => Ok(Check::pass(CheckName::Usable, published + &method)),
        Err(check) => {
            Err(check.map_detail(|reason| format!("{published}, but not received: {reason}")))
        }
    }
}

/// Whether the stream has the message, or has removed it.
async fn was_stored(connection: &Connection, stream: &str, message: &ProbeMessage) -> bool {
    let info = connection.stream_info(stream).await;
    let is_probe = |stored: StoredMessage| stored.payload == message.payload;
    info.is_ok_and(|info| info.state.last_seq >= message.sequence)
        && (connection.message_at(stream, message.sequence).await)
            .is_ok_and(|stored| stored.is_none_or(is_probe))
}

fn is_work_queue(config: &Map<String, Value>) -> bool {
    config
        .get("retention")
        .is_some_and(|policy| policy == "workqueue")
}

/// Whether a boolean option of a stream configuration is set.
pub(super) fn is_enabled(config: &Map<String, Value>, option: &str) -> bool {
    config.get(option) == Some(&Value::Bool(true))
}

/// Returns a subject to which messages can be published. Wildcards are replaced by a name that applications do not
/// use.
fn probe_subject(config: &Map<String, Value>) -> Result<String, Check> {
    let not_applicable = |reason: &str| Err(Check::not_applicable(CheckName::Usable, reason));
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

/// Publishes a message with a random payload to a stream.
pub(super) async fn publish(
    connection: &Connection,
    stream: &str,
    config: &Map<String, Value>,
) -> Result<ProbeMessage, Check> {
    let subject = probe_subject(config)?;
    let is_counter = is_enabled(config, "allow_msg_counter");
    let text = format!("lifeboat {:016x}", fastrand::u64(..));
    let max_size = config.get("max_msg_size").and_then(Value::as_u64);
    let max_size = max_size.and_then(|size| usize::try_from(size).ok());
    let max_size = max_size.filter(|size| *size > 0).unwrap_or(usize::MAX);
    let message = OutgoingMessage {
        subject: subject.clone(),
        // Counter streams accept only increments (ADR-49).
        headers: if is_counter {
            vec![(String::from("Nats-Incr"), String::from("+0"))]
        } else {
            Vec::new()
        },
        payload: if is_counter {
            Bytes::new()
        } else {
            Bytes::from(text).slice(..max_size.min(25))
        },
    };
    let is_rejected = AtomicBool::new(false);
    let published = until(OPERATION_TIMEOUT, || async {
        if is_enabled(config, "no_ack") {
            return publish_without_ack(connection, stream, &message).await;
        }
        match connection.publish(&message, RESPONSE_TIMEOUT).await {
            Ok(acknowledged) => Probe::Ready(Ok(acknowledged.sequence)),
            Err(error) if is_limit_exceeded(&error) => Probe::Ready(Err(error.to_string())),
            Err(error) => {
                is_rejected.store(error.is_rejection(), Ordering::Relaxed);
                Probe::Pending(error.to_string())
            }
        }
    })
    .await;
    match published {
        Ok(Ok(sequence)) => Ok(ProbeMessage {
            sequence,
            payload: message.payload,
        }),
        Ok(Err(reason)) => {
            let reason = format!("it is full and rejects new messages: {reason}");
            Err(Check::not_applicable(CheckName::Usable, reason))
        }
        Err(timed_out) => {
            let operation = format!("publishing to {subject}");
            Err(check_of_timeout(&timed_out, &is_rejected, &operation))
        }
    }
}

/// Publishes to a stream that sends no acknowledgements, and checks that the message is its last one.
async fn publish_without_ack(
    connection: &Connection,
    stream: &str,
    message: &OutgoingMessage,
) -> Probe<Result<u64, String>> {
    let _no_response = connection.publish(message, STORE_TIMEOUT).await;
    let last = match connection.stream_info(stream).await {
        Ok(info) => info.state.last_seq,
        Err(error) => return Probe::Pending(error.to_string()),
    };
    match connection.message_at(stream, last).await {
        Ok(Some(stored)) if stored.payload == message.payload => Probe::Ready(Ok(last)),
        Ok(_) => Probe::Pending(format!("the last message, {last}, is another one")),
        Err(error) => Probe::Pending(error.to_string()),
    }
}

/// Whether the limits of the stream reject new messages. Servers return the same error code if a disk fails.
fn is_limit_exceeded(error: &RequestError) -> bool {
    matches!(
        error,
        RequestError::Rejected { err_code: STORE_FAILED, description, .. }
            if description.starts_with("maximum ") && description.contains("exceeded")
    )
}

/// Returns why the stream allows no further consumer, if it does not.
async fn create_consumer(
    connection: &Connection,
    stream: &str,
    config: &Map<String, Value>,
    subject: &str,
) -> Result<Option<String>, Check> {
    let mut consumer = json!({
        "durable_name": NAME,
        "ack_policy": "explicit",
        // Consumers of a work queue must start at its first message.
        "deliver_policy": if is_work_queue(config) { "all" } else { "new" },
    });
    // Filters apply to the stored subject, which differs from the published one if the stream transforms subjects.
    if config.get("subject_transform").is_none_or(Value::is_null) {
        consumer["filter_subject"] = Value::from(subject);
    }
    let is_rejected = AtomicBool::new(false);
    let created = until(OPERATION_TIMEOUT, || async {
        match connection.create_consumer(stream, &consumer).await {
            Ok(()) => Probe::Ready(None),
            Err(error @ RequestError::Rejected { err_code, .. })
                if CONSUMER_NOT_ALLOWED.contains(&err_code) =>
            {
                Probe::Ready(Some(error.to_string()))
            }
            Err(error) => {
                is_rejected.store(error.is_rejection(), Ordering::Relaxed);
                Probe::Pending(error.to_string())
            }
        }
    });
    let created = created.await;
    created.map_err(|timed_out| check_of_timeout(&timed_out, &is_rejected, "creating a consumer"))
}

/// Pulls and acknowledges messages until the probe message arrives. For a work queue, any message is enough,
/// because it delivers the waiting messages first.
async fn consume(
    connection: &Connection,
    stream: &str,
    message: &ProbeMessage,
    is_work_queue: bool,
) -> Result<(), Check> {
    let consumer = connection.consumer(stream, NAME);
    let consumed = until(OPERATION_TIMEOUT, || async {
        let batch = match consumer.pull(1, Duration::from_secs(1)).await {
            Ok(batch) => batch,
            Err(error) => return Probe::Pending(error.to_string()),
        };
        let Some(delivery) = batch.deliveries.first() else {
            let error = batch.error;
            return Probe::Pending(error.unwrap_or_else(|| String::from("no message arrived")));
        };
        let acknowledged = consumer.acknowledge(delivery, RESPONSE_TIMEOUT).await;
        let sequence = delivery.message.sequence;
        match acknowledged {
            Err(error) => Probe::Pending(format!("acknowledging {sequence}: {error}")),
            Ok(()) if is_work_queue || sequence == message.sequence => Probe::Ready(()),
            Ok(()) => Probe::Pending(format!("sequence {sequence} arrived instead")),
        }
    });
    consumed
        .await
        .map_err(|timed_out| Check::inconclusive(CheckName::Usable, timed_out.to_string()))
}

/// Waits until a stream has the probe message at its sequence.
pub(super) async fn wait_until_stored(
    connection: &Connection,
    stream: &str,
    message: &ProbeMessage,
) -> Result<(), Check> {
    let sequence = message.sequence;
    let stored = until(OPERATION_TIMEOUT, || async {
        match connection.message_at(stream, sequence).await {
            Ok(Some(stored)) if stored.payload == message.payload || message.payload.is_empty() => {
                Probe::Ready(Ok(()))
            }
            Ok(Some(_)) => {
                let reason = format!("sequence {sequence} is another message");
                Probe::Ready(Err(Check::fail(CheckName::Usable, reason)))
            }
            Ok(None) => Probe::Pending(format!("sequence {sequence} does not exist")),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    stored.await.unwrap_or_else(|timed_out| {
        Err(Check::inconclusive(
            CheckName::Usable,
            timed_out.to_string(),
        ))
    })
}

#[cfg(test)]
mod tests {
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
