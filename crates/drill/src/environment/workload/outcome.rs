//! Gets the outcome of a publish.

use lifeboat_wait::{Probe, until};

use super::recorder::ANSWER_WITHIN;
use crate::history::{PubAck, PublishOutcome};
use lifeboat_client::internal::{Acknowledgement, Connection, RequestError};

/// A client would buffer a message for the whole outage, and send it after its time is over. Such messages would take the
/// sequences and keys of lost ones without an acknowledgement, and so hide their loss.
pub(super) async fn wait_for_connection(client: &Connection) -> Result<(), String> {
    if client.is_connected() {
        return Ok(());
    }
    let connected = until(ANSWER_WITHIN, || async {
        match client.is_connected() {
            true => Probe::Ready(()),
            false => Probe::Pending(String::new()),
        }
    });
    (connected.await).map_err(|_| format!("no connection within {ANSWER_WITHIN:?}"))
}

pub(super) fn publish_outcome(
    response: Result<Acknowledgement, RequestError>,
    own_stream: &str,
) -> PublishOutcome {
    match response {
        Ok(Acknowledgement {
            sequence,
            stream,
            domain,
            ..
        }) => PublishOutcome::Acknowledged(PubAck {
            sequence,
            stream: Some(stream).filter(|stream| stream != own_stream),
            domain,
        }),
        Err(error @ (RequestError::Rejected { .. } | RequestError::NoResponders { .. })) => {
            PublishOutcome::Rejected {
                reason: error.to_string(),
            }
        }
        Err(error) => PublishOutcome::Unknown {
            reason: error.to_string(),
        },
    }
}
