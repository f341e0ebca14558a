//! Deletes a stream and confirms it. The reply alone proves nothing: it may time out although the stream is
//! deleted, and it may arrive although a follower still has the stream.

use std::time::Duration;

use lifeboat_wait::{Probe, until};

use super::error::{BackupError, Result};
use lifeboat_client::internal::Connection;

/// How long a restore waits until a stream is deleted.
pub(super) const DELETE_TIMEOUT: Duration = Duration::from_secs(60);

/// Deletes a stream and waits until the server reports that it does not exist.
///
/// # Errors
/// [`BackupError::StreamStillExists`] with the last response.
pub async fn delete_stream(connection: &Connection, stream: &str, within: Duration) -> Result<()> {
    until(within, || async {
        // The request is repeated, because it is lost while there is no meta leader.
        let deleted = connection.delete_stream(stream).await;
        match connection.stream_info(stream).await {
            Err(error) if error.is_stream_not_found() => {}
            Ok(_) => return Probe::Pending(format!("it exists (delete: {deleted:?})")),
            Err(error) => return Probe::Pending(error.to_string()),
        }
        // An aborted restore may leave a reserved name without a stream.
        match connection.stream_names().await {
            Ok(names) if names.iter().any(|name| name == stream) => {
                Probe::Pending(format!("its name is reserved (delete: {deleted:?})"))
            }
            Ok(_) => Probe::Ready(()),
            Err(error) => Probe::Pending(error.to_string()),
        }
    })
    .await
    .map_err(|timed_out| BackupError::StreamStillExists {
        stream: stream.to_owned(),
        waited: timed_out.waited,
        last_seen: timed_out.last_seen,
    })
}
