//! Verifies that the durable consumers of a restored stream exist and kept their positions. Ephemeral consumers are
//! ignored, because clients recreate them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use lifeboat_wait::{Probe, until};

use crate::backup::error::{BackupError, Result};
use crate::backup::restore_job::RestoreJob;
use lifeboat_archive::internal::Consumer;
use lifeboat_client::internal::PullConsumer;
use lifeboat_model::internal::{Sequences, filter_subjects};

/// How long restored consumers may take to appear. In clusters, 3 s were measured.
const CREATE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long consumers may take to report their position. Clusters report zeros right after a restore.
const POSITION_TIMEOUT: Duration = Duration::from_secs(10);

impl RestoreJob<'_> {
    /// Waits for every durable consumer. Returns the consumers that lost their position, in sentences.
    pub(crate) async fn verify_consumers(&self, restored_at: Instant) -> Result<Vec<String>> {
        let expected = self.plan.durable_consumers();
        let checks = expected.map(|consumer| self.verify_consumer(consumer, restored_at));
        let mut checks = self.connection.queries(checks);
        let mut misplaced = Vec::new();
        while let Some(checked) = checks.next().await {
            misplaced.extend(checked?);
        }
        misplaced.sort();
        Ok(misplaced)
    }

    /// Waits until a consumer exists. Describes it if it lost its position.
    async fn verify_consumer(
        &self,
        expected: &Consumer,
        restored_at: Instant,
    ) -> Result<Option<String>> {
        let (stream, name) = (&self.plan.stream, &expected.name);
        let consumer = self.connection.consumer(stream, name);
        let is_missing = AtomicBool::new(false);
        let found = until(CREATE_TIMEOUT, || async {
            match consumer.position().await {
                Ok(_) => Probe::Ready(()),
                Err(error) => {
                    is_missing.store(error.is_consumer_not_found(), Ordering::Relaxed);
                    Probe::Pending(error.to_string())
                }
            }
        });
        let Err(timed_out) = found.await else {
            return Ok(check_position(&consumer, expected, &self.backup.scan.live).await);
        };
        if is_missing.load(Ordering::Relaxed) {
            // The comparison of a large stream can take longer than servers keep an unused consumer. An interest stream
            // would lose its messages without it.
            if let Some(threshold) = expected.inactive_threshold()
                && restored_at.elapsed() > threshold
                && !self.plan.settings().is_interest()
            {
                let unused = format!(
                    "{stream}: no client used consumer {name} for {threshold:?}, so the server deleted it"
                );
                self.progress.note(&unused);
                return Ok(None);
            }
            return Err(BackupError::ConsumerMissing {
                stream: stream.clone(),
                consumer: name.clone(),
                last_seen: timed_out.to_string(),
            });
        }
        let reason = format!("consumer {name} does not respond: {timed_out}");
        Err(BackupError::comparison_incomplete(stream, &reason))
    }
}

/// Describes the consumer if its position is behind the expected one. It may be ahead only after deliveries,
/// because clients may already use it.
async fn check_position(
    consumer: &PullConsumer,
    expected: &Consumer,
    live: &Sequences,
) -> Option<String> {
    // Servers differ in whether a position counts deleted messages.
    let last_message = |sequence| {
        let position = live.rank(sequence).checked_sub(1);
        position
            .and_then(|position| live.select(position))
            .unwrap_or(0)
    };
    let is_behind = |found, expected| last_message(found) < last_message(expected);
    let (delivered, ack_floor) = (
        expected.state.delivered.stream,
        expected.state.ack_floor.stream,
    );
    let is_filtered = filter_subjects(&expected.config).any(|filter| !filter.is_empty());
    let settled = until(POSITION_TIMEOUT, || async {
        let (found, ..) = match consumer.position().await {
            Ok(found) => found,
            Err(error) => return Probe::Pending(error.to_string()),
        };
        let (found_delivered, found_floor) = (found.delivered.stream, found.ack_floor.stream);
        // Without its state, such a consumer counts from zero, and starts after the messages that were waiting.
        let has_skipped = expected.starts_at_end()
            && found.delivered.consumer < expected.state.delivered.consumer.max(1)
            && (expected.state.delivered.consumer > 0 || !is_filtered)
            && is_behind(delivered, found_delivered);
        let repeats = is_behind(found_delivered, delivered) && !expected.is_sourcing();
        if !is_behind(found_floor, ack_floor) && !repeats && !has_skipped {
            return Probe::Ready(());
        }
        // Servers restore consumers with memory storage at the start of the stream.
        if expected.is_in_memory() && found_delivered < ack_floor {
            let reset = consumer.reset(ack_floor + 1).await;
            return Probe::Pending(format!("it was reset: {reset:?}"));
        }
        Probe::Pending(format!(
            "delivered {found_delivered}, ack floor {found_floor}"
        ))
    });
    let last_seen = settled.await.err()?.last_seen;
    Some(format!(
        "consumer {} lost its position: expected delivered {delivered}, ack floor {ack_floor}; last seen: {last_seen}",
        expected.name
    ))
}
