//! Sends an archive to the server that has accepted its restore, and waits until that server has loaded the stream.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use parking_lot::Mutex;
use serde_json::Value;

use super::creation_time::{Disagreement, share_creation_time};
use super::pace::Pace;
use super::upload_source::{ChunkLimit, UploadSource};
use crate::backup::error::{BackupError, Result};
use crate::backup::restore_job::RestoreJob;
use lifeboat_client::internal::{RequestError, RestoreTransfer, StreamInfo};

/// JetStream's error numbers for a name in use: 10130 when a restore starts, 10058 when it ends and another client
/// has created the stream in the meantime.
const NAME_IN_USE: [u32; 2] = [10130, 10058];
/// How often to report that the server is still loading the stream.
const REPORT_INTERVAL: Duration = Duration::from_secs(15);

impl RestoreJob<'_> {
    /// Sends the archive with several chunks in flight.
    pub async fn send(&self, source: UploadSource, transfer: &mut RestoreTransfer) -> Result<()> {
        let (stream, progress) = (&self.plan.stream, self.progress);
        let failed = |error| restore_error(stream, "sending", error);
        progress.phase("sending", source.total);
        let (mut pace, began) = (Pace::default(), Instant::now());
        let limit_of = |transfer: &RestoreTransfer, pace: &Pace| ChunkLimit {
            bytes: transfer.chunk_bytes(),
            frames: pace.frames_per_chunk(began.elapsed()),
        };
        let limit = Arc::new(Mutex::new(limit_of(transfer, &pace)));
        let mut chunks = source.start(Arc::clone(&limit));
        let mut sent = 0;
        while let Some(chunk) = chunks.recv().await {
            let chunk = chunk.map_err(|source| BackupError::Io {
                what: String::from("reading the backup"),
                source,
            })?;
            sent += chunk.bytes.len() as u64;
            transfer.send(chunk.bytes).await.map_err(failed)?;
            pace.record(chunk.frames, transfer.chunks_in_flight());
            *limit.lock() = limit_of(transfer, &pace);
            progress.done(sent);
        }
        progress.phase("loading", None);
        Ok(())
    }

    /// Returns what the replicas will disagree on.
    pub(super) async fn align_replicas(
        &self,
        transfer: &mut RestoreTransfer,
        config: &Value,
    ) -> Result<Option<Disagreement>> {
        if !self.plan.shares_creation_time() {
            return Ok(None);
        }
        let stream = &self.plan.stream;
        let flushed = transfer.flush().await;
        flushed.map_err(|error| restore_error(stream, "sending", error))?;
        let shared = Box::pin(share_creation_time(self.connection, stream, config)).await;
        Ok(shared.err())
    }

    pub(super) async fn find_leader(&self) -> Option<String> {
        let info = self.connection.stream_info(&self.plan.stream).await.ok()?;
        info.leader().map(str::to_owned)
    }

    /// Ends the upload. Returns the stream as the server has loaded it.
    pub async fn load(&self, transfer: &mut RestoreTransfer) -> Result<StreamInfo> {
        let (stream, progress) = (&self.plan.stream, self.progress);
        let failed = |error| restore_error(stream, "sending", error);
        let mut loaded = pin!(transfer.finish());
        let began = Instant::now();
        loop {
            tokio::select! {
                loaded = &mut loaded => return loaded.map_err(failed),
                () = pause_for(REPORT_INTERVAL) => progress.note(&format!(
                    "{stream}: the server received everything but has not responded for {:.0?}: it is loading the \
                     stream, or the node of a replica is down",
                    began.elapsed()
                )),
            }
        }
    }
}

/// Converts the error of a restore request. Distinguishes a name in use from all other failures.
pub(super) fn restore_error(stream: &str, doing: &str, error: RequestError) -> BackupError {
    let code = error.err_code();
    if code.is_some_and(|code| NAME_IN_USE.contains(&code)) {
        let stream = stream.to_owned();
        return BackupError::StreamExists(stream);
    }
    BackupError::request(format!("{doing} {stream}"))(error)
}
