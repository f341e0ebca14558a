//! Changes the configuration and the consumers of a stream while its servers may be unavailable.

use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::Value;

use crate::environment::step_error::{Outcome, failed};
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_spec::internal::StreamSpec;

/// Changes some fields of a configuration, and keeps the others. Repeat it while it is pending: right after a fault,
/// requests can fail.
pub(crate) async fn change_stream(
    connection: &Connection,
    stream: &str,
    change: impl FnOnce(&mut Value),
) -> Probe<()> {
    let update = async {
        let mut info = connection.stream_info(stream).await?;
        change(&mut info.config);
        connection.update_stream(stream, &info.config).await?;
        Ok::<_, RequestError>(())
    };
    match update.await {
        Ok(()) => Probe::Ready(()),
        Err(error) => Probe::Pending(error.to_string()),
    }
}

/// Changes one field of a configuration. Repeats the request, because there may be no leader at the moment.
pub(crate) async fn set_field(
    connection: &Connection,
    stream: &str,
    (field, value): (&str, &Value),
    within: Duration,
) -> Outcome {
    let changed = until(within, || {
        change_stream(connection, stream, |config| config[field] = value.clone())
    });
    let changed = changed.await;
    changed.map_err(|timed_out| failed(format!("changing `{field}` of {stream}: {timed_out}")))
}

/// Changes fields of a stream that is unavailable. The meta leader carries out the request, but no server responds.
pub(crate) async fn change_unavailable_stream(
    connection: &Connection,
    stream: &StreamSpec,
    changes: impl IntoIterator<Item = (String, Value)>,
) {
    const RESPONSE_WITHIN: Duration = Duration::from_secs(2);
    // The server replaces the whole configuration.
    let mut config = stream.config.clone();
    config.extend(changes);
    let update = connection.put_stream(&stream.name, &config, false);
    let _unanswered = tokio::time::timeout(RESPONSE_WITHIN, update).await;
}

/// Repeats a request, because a new cluster may need several attempts.
pub(super) async fn repeat<T, F: Future<Output = Result<T, RequestError>>>(
    within: Duration,
    request: impl Fn() -> F,
    is_final: impl Fn(&RequestError) -> bool,
) -> Result<T, String> {
    let response = until(within, || async {
        match request().await {
            Err(error) if !is_final(&error) => Probe::Pending(error.to_string()),
            response => Probe::Ready(response.map_err(|error| error.to_string())),
        }
    });
    response.await.map_err(|timed_out| timed_out.to_string())?
}
