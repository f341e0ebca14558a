//! Checks that a stream listens on each of its subjects, without storing anything: a message that expects another stream is
//! rejected by a listener, and otherwise has no responders.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value};

use crate::probe::{NAME, ProbeError, RESPONSE_TIMEOUT, is_enabled};
use lifeboat_client::internal::{Connection, OutgoingMessage, RequestError};
use lifeboat_spec::internal::{example_subject, subjects_of};

/// A stream has no listener during an election, which takes up to nine seconds.
const LISTENS_WITHIN: Duration = Duration::from_secs(15);

/// Tries all subjects but the first, which gets the probe message. Ends at the first one without a listener.
pub(super) async fn probe_subjects(
    connection: &Connection,
    config: &Map<String, Value>,
) -> Result<(), ProbeError> {
    if is_enabled(config, "no_ack") {
        return Ok(());
    }
    for subject in Vec::from_iter(subjects_of(config).skip(1).filter_map(example_subject)) {
        let message = OutgoingMessage {
            subject,
            headers: vec![(String::from("Nats-Expected-Stream"), NAME.to_owned())],
            payload: Bytes::new(),
        };
        let has_no_listener = AtomicBool::new(false);
        let response = until(LISTENS_WITHIN, || async {
            match connection.publish(&message, RESPONSE_TIMEOUT).await {
                Ok(_) | Err(RequestError::Rejected { .. }) => Probe::Ready(()),
                Err(error) => {
                    has_no_listener.store(
                        matches!(error, RequestError::NoResponders { .. }),
                        Ordering::Relaxed,
                    );
                    Probe::Pending(error.to_string())
                }
            }
        });
        response.await.map_err(|timed_out| {
            let operation = format!("publishing to {}", message.subject);
            ProbeError::of_timeout(&timed_out, &has_no_listener, &operation)
        })?;
    }
    Ok(())
}
