//! Checks that a consumer with settings delivers a message at the end of a drill.

use lifeboat_wait::{Probe, until};
use tokio::sync::Mutex;

use crate::environment::ConsumerReader;
use crate::history::{ConsumerState, IntendedConsumer};
use crate::model::ConsumerRules;
use crate::probe::{OPERATION_TIMEOUT, ProbeError, ProbeMessage, RESPONSE_TIMEOUT};
use lifeboat_client::internal::Connection;

/// `message` is the probe message, with the subject under which the stream has stored it.
pub(super) async fn probe_consumer(
    connection: &Connection,
    stream: &str,
    intended: &IntendedConsumer,
    state: &ConsumerState,
    message: Option<(&ProbeMessage, &str)>,
) -> Result<(), ProbeError> {
    let rules = ConsumerRules(&state.config);
    let not_applicable = |reason: &str| Err(ProbeError::NotApplicable(reason.to_owned()));
    if let Some(obstacle) = rules.obstacle() {
        return not_applicable(obstacle);
    }
    if intended.is_idle && rules.gives_up_after().is_some() {
        return not_applicable("a delivery could consume its backlog");
    }
    let gets_probe = message.is_some_and(|(_, subject)| rules.matches(subject))
        && rules.skipped_sequences() <= state.last_sequence
        && rules.deliver_policy() != "by_start_time";
    if !gets_probe && (state.backlog == 0 || !intended.is_idle) {
        return not_applicable("the probe message is not among its messages");
    }
    let reader = ConsumerReader::open(connection, (stream, &intended.name), &state.config, 1);
    let reader = reader.await;
    let reader = Mutex::new(reader.map_err(|error| ProbeError::Unknown(error.to_string()))?);
    let received = until(OPERATION_TIMEOUT, || async {
        let mut reader = reader.lock().await;
        let (deliveries, error) = reader.receive().await;
        let Some(delivery) = deliveries.first() else {
            return Probe::Pending(error.unwrap_or_else(|| String::from("no message arrived")));
        };
        let is_probe = message.is_some_and(|(message, _)| message.is(&delivery.message));
        if is_probe && rules.ack_policy() != "none" {
            // The delivery is the result.
            let _confirmed = (reader.consumer.acknowledge(delivery, RESPONSE_TIMEOUT)).await;
        }
        Probe::Ready(())
    });
    let received = received.await;
    received.map_err(|timed_out| ProbeError::Unknown(timed_out.to_string()))
}
