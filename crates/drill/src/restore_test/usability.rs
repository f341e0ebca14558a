//! Checks that a restored stream works: a message is published to it and consumed from it.

use std::sync::atomic::{AtomicBool, Ordering};

use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value, json};

use super::check::{Check, CheckName, CheckResult};
use crate::model::TestResult;
use crate::probe::{NAME, OPERATION_TIMEOUT, ProbeError, ProbeMessage, RESPONSE_TIMEOUT, receive};
use lifeboat_client::internal::{Connection, Delivery, RequestError};
use lifeboat_model::internal::RemovalRules;
use lifeboat_model::internal::config::StreamConfig;

/// JetStream's error codes for a consumer that is not allowed beside the existing ones: too many consumers, or
/// overlapping filters on a work queue (`errors.json`).
const CONSUMER_NOT_ALLOWED: [u32; 3] = [10026, 10099, 10100];
/// A busy server can deliver to a pull request that has already timed out. By default, it repeats that delivery only after
/// 30 seconds, when the check has ended.
const REDELIVERY_NS: u64 = 5_000_000_000;

impl From<ProbeError> for Check {
    fn from(error: ProbeError) -> Self {
        match error {
            ProbeError::NotApplicable(reason) => Self::not_applicable(CheckName::Usable, reason),
            ProbeError::Rejected(reason) => Self::fail(CheckName::Usable, reason),
            ProbeError::Unknown(reason) => Self::inconclusive(CheckName::Usable, reason),
        }
    }
}

pub(super) async fn check_usability(
    connection: &Connection,
    stream: &str,
    config: &Map<String, Value>,
) -> Check {
    let attempt = async || {
        try_use(connection, stream, config)
            .await
            .unwrap_or_else(|failure| failure)
    };
    let check = attempt().await;

    // With a short `max_age`, the probe can expire while the new consumer elects its leader.
    let expires = RemovalRules::of(config).limits.age_ns.is_some();
    if check.result == CheckResult::Ran(TestResult::Inconclusive) && expires {
        return attempt().await;
    }
    check
}

/// Returns the passed check, or as an error the one that ended the attempt.
async fn try_use(
    connection: &Connection,
    stream: &str,
    config: &Map<String, Value>,
) -> Result<Check, Check> {
    let message = ProbeMessage::new(config)?;
    let subject = message.subject();
    // The consumer must exist before the message is published. A stream with interest retention deletes messages
    // that no consumer needs.
    let obstacle = create_consumer(connection, stream, config, subject).await;
    let obstacle = obstacle.map_err(|error| {
        Check::from(error).map_detail(|reason| format!("a consumer cannot be created: {reason}"))
    })?;
    let sequence = message.publish(connection, stream).await?.sequence;
    let published = format!("published to {subject} as sequence {sequence}");
    let is_queue = StreamConfig::of(config).is_work_queue();
    let (received, method) = match obstacle {
        None => (
            consume(connection, stream, sequence, is_queue).await,
            String::from(", consumed and acknowledged"),
        ),
        // A stream that sources or mirrors the queue may have taken the message already.
        Some(reason) if is_queue && was_stored(connection, stream, &message, sequence).await => (
            Ok(()),
            format!(" and stored; the stream allows no further consumer: {reason}"),
        ),
        Some(reason) => (
            (message.wait_until_stored(connection, stream, sequence)).await,
            format!(" and read; the stream allows no further consumer: {reason}"),
        ),
    };
    match received.map_err(Check::from) {
        Ok(()) => Ok(Check::pass(CheckName::Usable, published + &method)),
        Err(check) => {
            Err(check.map_detail(|reason| format!("{published}, but not received: {reason}")))
        }
    }
}

/// Whether the stream has the message, or has removed it.
async fn was_stored(
    connection: &Connection,
    stream: &str,
    message: &ProbeMessage,
    sequence: u64,
) -> bool {
    let info = connection.stream_info(stream).await;
    info.is_ok_and(|info| info.state.last_seq >= sequence)
        && (connection.message_at(stream, sequence).await)
            .is_ok_and(|stored| stored.is_none_or(|stored| message.is(&stored)))
}

/// Returns why the stream allows no further consumer, if it does not.
async fn create_consumer(
    connection: &Connection,
    stream: &str,
    config: &Map<String, Value>,
    subject: &str,
) -> Result<Option<String>, ProbeError> {
    let mut consumer = json!({
        "durable_name": NAME,
        "ack_policy": "explicit",
        "ack_wait": REDELIVERY_NS,
        // Consumers of a work queue must start at its first message.
        "deliver_policy": if StreamConfig::of(config).is_work_queue() { "all" } else { "new" },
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
    created.await.map_err(|timed_out| {
        ProbeError::of_timeout(&timed_out, &is_rejected, "creating a consumer")
    })
}

/// Pulls and acknowledges messages until the probe message arrives. For a work queue, any message is enough,
/// because it delivers the waiting messages first.
async fn consume(
    connection: &Connection,
    stream: &str,
    probe_sequence: u64,
    is_work_queue: bool,
) -> Result<(), ProbeError> {
    let consumer = &connection.consumer(stream, NAME);
    let accept = |delivery: Delivery| async move {
        let sequence = delivery.message.sequence;
        match consumer.acknowledge(&delivery, RESPONSE_TIMEOUT).await {
            Err(error) => Probe::Pending(format!("acknowledging {sequence}: {error}")),
            Ok(()) if is_work_queue || sequence == probe_sequence => Probe::Ready(()),
            Ok(()) => Probe::Pending(format!("sequence {sequence} arrived instead")),
        }
    };
    receive(consumer, accept).await
}
