//! Sends the requests of steps that have to fail.
//!
//! Such a request changes neither the history nor the intended account, because a rejected request must not explain a loss.

use std::time::Duration;

use lifeboat_client::internal::RequestError;
use lifeboat_wait::{Probe, until};

use super::consumer_requests::changed;
use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, failed, not_run};
use lifeboat_spec::internal::Config;

/// An election takes up to nine seconds, and can fail.
const RESPONSE_WITHIN: Duration = Duration::from_secs(30);

/// Repeats a request until a server responds. Only a rejection is a failure: silence proves none.
pub(crate) async fn provoke_refusal<T>(
    request: impl AsyncFn() -> Result<T, RequestError>,
) -> Outcome {
    let response = until(RESPONSE_WITHIN, || async {
        match request().await {
            Ok(_) => Probe::Ready(Ok(())),
            Err(error) if error.is_rejection() => Probe::Ready(Err(failed(error))),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    response.await.map_err(not_run)?
}

impl DrillContext<'_> {
    pub(crate) async fn provoke_refused_creation(
        &self,
        stream: &str,
        consumer: &str,
        changes: &Config,
    ) -> Outcome {
        let connection = self.connection_to(stream).await?;
        let fields = changed(self.any_stream(stream)?.consumer_fields(consumer), changes)?;
        provoke_refusal(async || {
            connection
                .put_consumer(stream, consumer, &fields, true)
                .await
        })
        .await
    }

    pub(crate) async fn provoke_refused_update(
        &self,
        stream: &str,
        consumer: &str,
        changes: &Config,
    ) -> Outcome {
        let connection = self.connection_to(stream).await?;
        let current = connection
            .consumer_config(stream, consumer)
            .await
            .map_err(not_run)?;
        let fields = changed(
            current.ok_or_else(|| not_run(format!("{consumer} does not exist")))?,
            changes,
        )?;
        provoke_refusal(async || {
            connection
                .put_consumer(stream, consumer, &fields, false)
                .await
        })
        .await
    }
}
