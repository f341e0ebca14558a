//! Receives snapshots: `$JS.API.STREAM.SNAPSHOT` and the chunks that follow.
//!
//! The server sends the chunks to a subject of this client. The client must acknowledge every chunk that has a
//! reply subject, or the server stops sending (the default window is 8 MiB). An empty message ends the snapshot.
//! Its status is 204 or an error; the end of a small archive has no status. When the stream is deleted or loses
//! its leader, the server sends *nothing* more, so the receiver needs its own timeout.

use std::time::Duration;

use bytes::Bytes;
use semver::Version;
use serde::Deserialize;
use serde_json::{Value, json};
use tracing::debug;

use crate::error::{RequestError, Result};
use crate::streams::stream::{StreamInfo, StreamState};
use crate::transport::connection::Connection;
use crate::transport::subscriptions::TransferInbox;
use crate::transport::transfers::Reservation;

/// The time without a chunk after which a snapshot has failed. Servers abort a snapshot after at most five seconds
/// without an acknowledgement.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(15);
/// The default chunk size: large enough for few round trips, small enough for the limits of all servers.
const CHUNK_BYTES: usize = 512 << 10;
/// The window of servers that do not support `window_size`.
const FIXED_WINDOW_BYTES: usize = 8 << 20;
/// The bytes of an archive in addition to its messages, and those of a message of unknown size.
const OVERHEAD_BYTES: u64 = 4 << 10;
/// The first version that supports `window_size`. Versions 2.12.0 to 2.12.4 reject the field, older ones ignore
/// it.
const WINDOW_SINCE: Version = Version::new(2, 12, 5);
/// JetStream's error number for an invalid request, such as one with an unknown field.
const BAD_REQUEST: u32 = 10025;
/// The status of a complete snapshot.
const NO_CONTENT: u16 = 204;

/// The options of a snapshot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SnapshotOptions {
    /// Whether to omit the consumers.
    pub no_consumers: bool,
    /// Bytes per chunk. The default is 512 KiB, or half of the server's maximum payload if that is less.
    pub chunk_bytes: Option<usize>,
    /// Bytes in flight. The default suits the link. Servers before 2.12.5 have a fixed window.
    pub window_bytes: Option<usize>,
}

impl SnapshotOptions {
    /// Returns the chunk size to request.
    pub fn chunk(&self, connection: &Connection) -> usize {
        // Half of the limit leaves room for the protocol line and the headers of a chunk.
        let limit = connection.max_payload() / 2;
        self.chunk_bytes.unwrap_or(CHUNK_BYTES).min(limit).max(1)
    }

    fn window(&self, connection: &Connection) -> usize {
        let suitable = || usize::try_from(connection.transfers().snapshot_window());
        self.window_bytes
            .unwrap_or_else(|| suitable().unwrap_or(FIXED_WINDOW_BYTES))
    }

    /// Settles the window, so that a snapshot gets the one that was reserved for it.
    #[must_use]
    pub fn for_link(&self, connection: &Connection) -> Self {
        Self {
            window_bytes: Some(self.window(connection)),
            ..*self
        }
    }

    /// Halves the chunk size and the window, for a retry on a slow link.
    #[must_use]
    pub fn with_smaller_chunks(&self, connection: &Connection) -> Self {
        const MIN_CHUNK_BYTES: usize = 16 << 10;
        let chunk = (self.chunk(connection) / 2).max(MIN_CHUNK_BYTES);
        let window = self.window(connection) / 2;
        Self {
            chunk_bytes: Some(chunk),
            window_bytes: Some(window.max(4 * chunk)),
            ..*self
        }
    }
}

/// A snapshot that is being received.
#[derive(Debug)]
pub struct Snapshot {
    /// The stream's configuration, as sent by the server.
    pub config: Value,
    /// The stream's state at the start of the snapshot, as sent by the server.
    pub state: Value,
    subject: String,
    connection: Connection,
    chunks: TransferInbox,
    connect_count: u64,
}

#[derive(Deserialize)]
struct Response {
    config: Value,
    state: Value,
}

impl Connection {
    /// Waits until the link and the connection have room for a snapshot of a stream, given its response to `STREAM.INFO`.
    pub async fn reserve_snapshot(
        &self,
        info: &StreamInfo,
        options: SnapshotOptions,
    ) -> Reservation {
        let window = match info.reported_version() {
            Some(version) if version >= WINDOW_SINCE => options.window(self),
            Some(_) | None => FIXED_WINDOW_BYTES,
        };
        // Blocks can still contain the messages that were removed.
        let state = &info.state;
        let average = state.bytes.checked_div(state.messages);
        let messages = state
            .last_seq
            .saturating_mul(average.unwrap_or(OVERHEAD_BYTES));
        let bytes = messages.saturating_add(OVERHEAD_BYTES * (1 + state.consumer_count as u64));
        let seat = self.admit_snapshot().await;
        let reservation = self.transfers().reserve(bytes.min(window as u64)).await;
        reservation.with_seat(seat)
    }

    /// Requests a snapshot from a stream's leader. Without a leader, there is no response.
    ///
    /// # Errors
    /// [`RequestError::Rejected`] with the server's reason.
    pub async fn snapshot(&self, stream: &str, options: SnapshotOptions) -> Result<Snapshot> {
        let call = format!("STREAM.SNAPSHOT.{stream}");
        let subject = self.api_subject(&call);
        let inbox = self.client().new_inbox();
        let chunks = self.open_transfer_inbox(&inbox).await?;
        // The server must register the subscription before the request, or the first chunks are lost.
        let flushed = self.client().flush().await;
        flushed.map_err(RequestError::disconnected(&subject))?;
        // `jsck` is never set: with it, servers up to 2.14 truncate blocks in which they find an error.
        let mut body = json!({
            "deliver_subject": inbox,
            "no_consumers": options.no_consumers,
            "chunk_size": options.chunk(self),
            "window_size": options.window(self),
        });
        let connect_count = self.connect_count();
        let mut response = self.call::<Response>(&call, &body).await;
        // The version of the stream's leader is unknown here.
        if let Err(error) = &response
            && error.err_code() == Some(BAD_REQUEST)
            && let Some(body) = body.as_object_mut()
            && body.remove("window_size").is_some()
        {
            response = self.call(&call, &json!(body)).await;
        }
        let response = response?;
        Ok(Snapshot {
            config: response.config,
            state: response.state,
            subject,
            connection: self.clone(),
            chunks,
            connect_count,
        })
    }
}

impl Snapshot {
    /// Parses the stream's state at the start of the snapshot.
    ///
    /// # Errors
    /// [`RequestError::Unreadable`] when the state is invalid.
    pub fn stream_state(&self) -> Result<StreamState> {
        StreamState::deserialize(&self.state).map_err(RequestError::unreadable(&self.subject))
    }

    /// Returns the next chunk and acknowledges it. Returns `None` when the snapshot is complete.
    ///
    /// # Errors
    /// When the server aborts the snapshot or stops sending.
    pub async fn next_chunk(&mut self) -> Result<Option<Bytes>> {
        let (subject, chunks) = (&self.subject, &mut self.chunks);
        let message = (self.connection)
            .next_transfer_message(chunks, subject, self.connect_count, CHUNK_TIMEOUT)
            .await?;
        if message.payload.is_empty() {
            let code = message.status.map_or(NO_CONTENT, |status| status.as_u16());
            debug!(subject, code, "snapshot ended");
            if code == NO_CONTENT {
                return Ok(None);
            }
            let description = message.description.as_deref();
            return Err(RequestError::Rejected {
                subject: subject.clone(),
                code,
                err_code: 0,
                description: description.unwrap_or("snapshot failed").to_owned(),
            });
        }
        self.connection.transfers().record(message.payload.len());
        if let Some(reply) = message.reply {
            let acknowledged = self.connection.client().publish(reply, Bytes::new()).await;
            acknowledged.map_err(RequestError::disconnected(subject))?;
        }
        Ok(Some(message.payload))
    }
}
