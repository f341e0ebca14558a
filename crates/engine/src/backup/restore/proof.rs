//! Proves that the requests of a restore work, before a replacement deletes a stream.
//!
//! A permission, a leaf connection, an import or a subject mapping can each block one kind of request. Neither the backup nor
//! the old stream could then be restored. There are two kinds of evidence:
//!
//! - A *test upload* restores and deletes an empty stream. It shows that chunks reach the servers that store streams.
//! - A *probe* is a request without an effect. It has the subject that the restore needs, with the name of the replaced stream.

use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tracing::debug;

use crate::backup::blocking::run_blocking;
use crate::backup::delete_stream::delete_stream;
use crate::backup::error::{BackupError, Result};
use crate::backup::plan::placement::Placement;
use crate::backup::restore_job::RestoreJob;
use crate::backup::subject_guard::{NO_TIER, placeholder_of};
use lifeboat_archive::internal::{StreamMeta, empty_message_archive, empty_tar};
use lifeboat_client::internal::{RequestError, RestoreTransfer, RestoreTuning};
use lifeboat_model::internal::config::StreamConfig;

/// How long the upload of the empty stream may take, and so may its deletion.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of a test upload.
#[derive(Debug)]
enum TestUpload {
    Passed,
    /// The servers have not started it, for example because the account is at `max_streams`.
    Impossible(RequestError),
    Failed(RequestError),
}

/// Whether a probe can show that the server accepts chunks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ChunkProbe {
    Required,
    /// Chunks have arrived although their probe got no response, as with a subscriber of `$JS.>`.
    Unanswerable,
}

impl RestoreJob<'_> {
    /// Runs the test upload and the probes. The job must have its turn.
    pub(super) async fn prove_way_back(&self) -> Result<ChunkProbe> {
        let connection = self.connection;
        let placement = Placement::servers_of(&self.plan.config, connection.is_standalone());
        let config = placement.probe(1, Some(1));
        let meta = StreamMeta {
            name: config["name"].as_str().unwrap_or_default().to_owned(),
            config: config.as_object().cloned().unwrap_or_default(),
            created: None,
        };
        let control = connection.probe_chunks(&meta.name).await;
        let outcome = match &control {
            Ok(()) | Err(RequestError::TimedOut { .. }) => self.try_upload(meta).await?,
            Err(error) => TestUpload::Impossible(error.clone()),
        };
        debug!(?outcome, ?control, "tried an upload");
        let chunk_probe = match outcome {
            TestUpload::Passed if control.is_err() => ChunkProbe::Unanswerable,
            TestUpload::Passed => ChunkProbe::Required,
            // No leaf connection or import lies behind the server that the probe reaches.
            TestUpload::Impossible(_) if connection.is_direct() => ChunkProbe::Required,
            TestUpload::Impossible(error) => {
                return Err(self.refusal(
                    "it is unknown whether restores get through; connect to a server that stores the stream",
                    error,
                ));
            }
            TestUpload::Failed(error) => {
                return Err(self.refusal(
                    "even an empty stream could not be restored; check that leaf nodes, imports and mappings pass \
                     $JS.SNAPSHOT.RESTORE.> on, and read the server's log",
                    error,
                ));
            }
        };
        self.run(self.probe_requests(chunk_probe)).await?;
        Ok(chunk_probe)
    }

    /// Probes each request without which no stream gets back into service.
    pub(super) async fn probe_requests(&self, chunk_probe: ChunkProbe) -> Result<()> {
        let stream = &self.plan.stream;
        let placeholder = placeholder_of(stream);
        let mut calls = vec![String::from("STREAM.NAMES")];
        calls.extend(["INFO", "RESTORE", "UPDATE"].map(|call| format!("STREAM.{call}.{stream}")));
        calls.extend(["INFO", "DELETE"].map(|call| format!("STREAM.{call}.{placeholder}")));
        let consumer = self.plan.durable_consumers().next();
        calls.extend(consumer.map(|consumer| format!("CONSUMER.INFO.{stream}.{}", consumer.name)));
        let refusal =
            |error| self.refusal("it could not be put back until this request works", error);
        let probes: Vec<_> = calls
            .iter()
            .map(|call| self.connection.probe_call(call))
            .collect();
        try_join_all(probes).await.map_err(refusal)?;
        match chunk_probe {
            ChunkProbe::Required => self.connection.probe_chunks(stream).await.map_err(refusal),
            ChunkProbe::Unanswerable => Ok(()),
        }
    }

    fn refusal(&self, reason: &str, error: RequestError) -> BackupError {
        let stream = &self.plan.stream;
        BackupError::request(format!("stream {stream} is not replaced, because {reason}"))(error)
    }

    /// Restores an empty stream, and deletes it again.
    async fn try_upload(&self, meta: StreamMeta) -> Result<TestUpload> {
        let name = meta.name.clone();
        for call in ["INFO", "DELETE"] {
            if let Err(error) = self
                .connection
                .probe_call(&format!("STREAM.{call}.{name}"))
                .await
            {
                return Ok(TestUpload::Impossible(error));
            }
        }
        let config = json!(meta.config);
        let archive = run_blocking(move || test_archive(&meta)).await??;
        let outcome = match self.request_test_upload(&name, config).await {
            Ok(transfer) => send_test_upload(transfer, &name, archive).await,
            Err(error) if error.is_rejection() => return Ok(TestUpload::Impossible(error)),
            Err(error) => TestUpload::Impossible(error),
        };
        if let Err(error) = delete_stream(self.connection, &name, TEST_TIMEOUT).await {
            self.progress.note(&format!(
                "{error}; it is an empty test stream, which you can delete"
            ));
        }
        Ok(outcome)
    }

    async fn request_test_upload(
        &self,
        name: &str,
        mut config: Value,
    ) -> Result<RestoreTransfer, RequestError> {
        let tuning = RestoreTuning::for_connection(self.connection);
        let state = json!({});
        match self.connection.restore(name, &config, &state, tuning).await {
            Err(error) if error.err_code() == Some(NO_TIER) => {
                config["num_replicas"] = json!(self.plan.replicas());
                self.connection.restore(name, &config, &state, tuning).await
            }
            response => response,
        }
    }
}

/// A server unpacks a tar onto its disk, also for a memory stream. The directory then outlives the deletion of that stream,
/// and the server is unhealthy. All servers that restore memory streams accept a message archive.
fn test_archive(meta: &StreamMeta) -> Result<Vec<u8>> {
    if StreamConfig::of(&meta.config).is_in_memory() {
        Ok(empty_message_archive()?)
    } else {
        Ok(empty_tar(meta)?)
    }
}

async fn send_test_upload(
    mut transfer: RestoreTransfer,
    name: &str,
    archive: Vec<u8>,
) -> TestUpload {
    let upload = async {
        for chunk in archive.chunks(transfer.chunk_bytes()) {
            transfer.send(chunk.to_vec().into()).await?;
        }
        transfer.finish().await
    };
    match tokio::time::timeout(TEST_TIMEOUT, upload).await {
        Ok(Ok(_)) => TestUpload::Passed,
        // The chunks have arrived. The deletion makes room, and the plan has checked how much.
        Ok(Err(error)) if error.lacks_storage() => TestUpload::Passed,
        Ok(Err(error)) => TestUpload::Failed(error),
        Err(_) => TestUpload::Failed(RequestError::timed_out(name, TEST_TIMEOUT)),
    }
}
