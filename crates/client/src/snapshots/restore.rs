//! Restores streams: `$JS.API.STREAM.RESTORE`, then chunks, each of which the server acknowledges.
//!
//! Several chunks are in flight at the same time, because one at a time would be limited by the round trip. The
//! server aborts without a message when it receives no chunk for five seconds. The response to a chunk is empty,
//! or an error that ends the restore. An empty chunk marks the end. Its response contains the stream info, and
//! arrives when the server has loaded the stream. It follows the last chunk at once, so a small stream takes two round trips.

use std::collections::BTreeMap;
use std::time::Duration;

use async_nats::{Message, StatusCode};
use bytes::Bytes;
use futures_util::StreamExt as _;
use lifeboat_wait::pause_for;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use crate::error::{RequestError, Result};
use crate::streams::stream::StreamInfo;
use crate::transport::connection::Connection;
use crate::transport::response::decode;
use crate::transport::subscriptions::TransferInbox;
use crate::transport::transfers::MIN_IN_FLIGHT;

/// The chunk size and concurrency of a restore.
#[derive(Debug, Clone, Copy)]
pub struct RestoreTuning {
    /// The maximum number of bytes per chunk.
    pub chunk_bytes: usize,
    /// The maximum number of chunks in flight to a near server. A fast link to a distant one gets up to four times as many.
    pub in_flight: usize,
}

impl RestoreTuning {
    /// Returns the settings that were fastest on loopback, within the server's maximum payload.
    pub fn for_connection(connection: &Connection) -> Self {
        Self {
            chunk_bytes: (512 << 10).min(connection.max_payload() / 2).max(1),
            in_flight: 8,
        }
    }
}

/// How long the reason for an aborted restore may take to arrive.
const REASON_TIMEOUT: Duration = Duration::from_secs(1);
/// The initial chunk size. On a slow link, a large chunk would take longer than the server waits.
const INITIAL_CHUNK_BYTES: usize = 64 << 10;
const MIN_CHUNK_BYTES: usize = 8 << 10;
/// A response that takes longer halves the chunk size. The server aborts after five seconds without a chunk.
const SLOW_RESPONSE: Duration = Duration::from_secs(1);
/// A response that takes less doubles the chunk size.
const FAST_RESPONSE: Duration = Duration::from_millis(250);

/// The timeout for the response to a chunk. The server writes the chunk to disk first.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for the last response. The server loads the whole stream first.
const LOAD_TIMEOUT: Duration = Duration::from_secs(600);
/// The timeout for aborting a restore. The server aborts on its own after five seconds without a chunk.
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// How long the first chunk is retried. In a new or busy cluster, the subscription of the server takes time to
/// propagate. Later, the server has aborted the restore.
const INTEREST_TIMEOUT: Duration = Duration::from_secs(5);

/// The minimum timeout for starting a restore. In a cluster, the assigned node first becomes the leader of the
/// stream's new Raft group.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// A restore in progress.
#[derive(Debug)]
pub struct RestoreTransfer {
    connection: Connection,
    subject: String,
    inbox: String,
    responses: TransferInbox,
    /// The sizes of the chunks without a response, by their number.
    in_flight: BTreeMap<u64, usize>,
    sent: u64,
    tuning: RestoreTuning,
    connect_count: u64,
    chunk_bytes: usize,
    last_response: Instant,
    /// Whether all chunks were sent and the server is loading the stream.
    is_loading: bool,
}

#[derive(Deserialize)]
struct Response {
    /// Missing if the server created an empty stream instead.
    deliver_subject: Option<String>,
}

impl Connection {
    /// Starts the restore of a stream. This reserves the name of the stream.
    ///
    /// # Errors
    /// [`RequestError::Rejected`] with the server's reason, such as a name in use (10130).
    /// [`RequestError::EmptyStreamCreated`] when the server created an empty stream. Servers up to 2.14 do
    /// so if they assigned the restore to a node that is offline.
    pub async fn restore(
        &self,
        stream: &str,
        config: &Value,
        state: &Value,
        tuning: RestoreTuning,
    ) -> Result<RestoreTransfer> {
        let body = json!({ "config": config, "state": state });
        let connect_count = self.connect_count();
        let call = format!("STREAM.RESTORE.{stream}");
        let within = START_TIMEOUT.max(self.request_timeout());
        let response: Response = self.call_within(&call, &body, within).await?;
        let Some(subject) = response.deliver_subject else {
            let subject = self.api_subject(&call);
            return Err(RequestError::EmptyStreamCreated(subject));
        };
        let inbox = self.client().new_inbox();
        let responses = self.open_transfer_inbox(&format!("{inbox}.*")).await?;
        Ok(RestoreTransfer {
            connection: self.clone(),
            responses,
            subject,
            inbox,
            in_flight: BTreeMap::new(),
            sent: 0,
            chunk_bytes: INITIAL_CHUNK_BYTES.min(tuning.chunk_bytes),
            last_response: Instant::now(),
            is_loading: false,
            tuning,
            connect_count,
        })
    }
}

impl RestoreTransfer {
    /// Returns the size of the next chunk. It grows to the maximum if the link is fast enough.
    pub fn chunk_bytes(&self) -> usize {
        self.chunk_bytes
    }

    pub fn chunks_in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// Sends a chunk. Waits for earlier responses first if too many chunks are in flight.
    ///
    /// # Errors
    /// When the server responds to any chunk with an error, or not in time. [`RequestError::RestoreAborted`] when it
    /// has aborted the restore.
    pub async fn send(&mut self, chunk: Bytes) -> Result<()> {
        match self.send_chunk(chunk).await {
            Ok(()) => Ok(()),
            Err(error) => Err(self.explain(error).await),
        }
    }

    async fn send_chunk(&mut self, chunk: Bytes) -> Result<()> {
        while self.in_flight.len() >= self.max_in_flight() {
            self.receive_response().await?;
        }
        // A standalone server has subscribed before its response.
        let may_be_unheard = self.sent == 0 && !self.connection.is_standalone();
        self.publish(chunk.clone()).await?;
        if may_be_unheard {
            self.confirm_first_chunk(chunk).await?;
        }
        Ok(())
    }

    fn max_in_flight(&self) -> usize {
        let window = self.connection.transfers().upload_window();
        let chunks = (self.tuning.in_flight as u64).saturating_mul(window) / MIN_IN_FLIGHT;
        usize::try_from(chunks).unwrap_or(usize::MAX).max(1)
    }

    /// Waits until the server has answered all chunks.
    ///
    /// # Errors
    /// See [`Self::send`].
    pub async fn flush(&mut self) -> Result<()> {
        while !self.in_flight.is_empty() {
            if let Err(error) = self.receive_response().await {
                return Err(self.explain(error).await);
            }
        }
        Ok(())
    }

    /// Marks the end of the archive and waits until the server has loaded the stream.
    ///
    /// # Errors
    /// When the server rejects the archive.
    pub async fn finish(&mut self) -> Result<StreamInfo> {
        match self.wait_until_loaded().await {
            Ok(loaded) => Ok(loaded),
            Err(error) => Err(self.explain(error).await),
        }
    }

    async fn wait_until_loaded(&mut self) -> Result<StreamInfo> {
        self.publish(Bytes::new()).await?;
        debug!(
            subject = self.subject,
            chunks = self.sent - 1,
            "restore sent"
        );
        self.is_loading = true;
        let response = self.wait_for_end().await;
        self.is_loading = false;
        let loaded = decode::<StreamInfo>(&self.subject, &response?.payload);
        match &loaded {
            Ok(info) => debug!(state = ?info.state, "restore loaded"),
            Err(error) => debug!(%error, "restore failed"),
        }
        loaded
    }

    /// Returns the response to the end of the archive, unless a chunk has failed.
    async fn wait_for_end(&mut self) -> Result<Message> {
        loop {
            let within = match self.in_flight.len() {
                0 | 1 => LOAD_TIMEOUT,
                _ => CHUNK_TIMEOUT,
            };
            let response = self.next_response(within).await?;
            if chunk_number(&response) == Some(self.sent) {
                return Ok(response);
            }
            self.accept(&response)?;
        }
    }

    /// Aborts the restore immediately rather than after the server's timeout of five seconds, by sending a chunk
    /// without a reply subject. Returns when the server has unsubscribed. It may still create a stream from the
    /// chunks that have arrived.
    ///
    /// # Errors
    /// When the connection is lost, or the server does not unsubscribe.
    pub async fn abort(&mut self) -> Result<()> {
        debug!(subject = self.subject, "aborting the restore");
        if self.is_loading {
            // The server has all chunks and cannot be stopped. The caller can delete the stream afterwards.
            let _response = self.wait_for_end().await;
            return Ok(());
        }
        let (subject, within) = (&self.subject, ABORT_TIMEOUT / 10);
        let invalid_chunk = Bytes::from_static(b"abort");
        let began = Instant::now();
        while began.elapsed() < ABORT_TIMEOUT {
            let client = self.connection.client();
            let sent = client.publish(subject.clone(), invalid_chunk.clone()).await;
            sent.map_err(RequestError::disconnected(subject))?;
            let chunk = invalid_chunk.clone();
            let response = self.connection.request(subject, None, chunk, within).await;
            if matches!(response, Err(RequestError::NoResponders { .. })) {
                return Ok(());
            }
            pause_for(RETRY_PAUSE).await;
        }
        Err(RequestError::timed_out(subject, ABORT_TIMEOUT))
    }

    /// Waits for the response to the first chunk. Sends the chunk again if the server is not subscribed yet.
    async fn confirm_first_chunk(&mut self, chunk: Bytes) -> Result<()> {
        let began = Instant::now();
        loop {
            match self.receive_response().await {
                Err(RequestError::NoResponders { .. }) if began.elapsed() < INTEREST_TIMEOUT => {
                    debug!(subject = self.subject, "retrying the first chunk");
                    self.in_flight.clear();
                    pause_for(RETRY_PAUSE).await;
                    self.publish(chunk.clone()).await?;
                }
                result => return result,
            }
        }
    }

    async fn publish(&mut self, chunk: Bytes) -> Result<()> {
        self.sent += 1;
        self.in_flight.insert(self.sent, chunk.len());
        let reply = format!("{}.{}", self.inbox, self.sent);
        let client = self.connection.client();
        let sent = client.publish_with_reply(self.subject.clone(), reply, chunk);
        sent.await
            .map_err(RequestError::disconnected(&self.subject))
    }

    /// Waits for the response to any chunk in flight.
    async fn receive_response(&mut self) -> Result<()> {
        let response = self.next_response(CHUNK_TIMEOUT).await?;
        self.accept(&response)
    }

    /// Takes the response to a chunk, and adapts the chunk size.
    fn accept(&mut self, response: &Message) -> Result<()> {
        if !response.payload.is_empty() {
            decode::<Value>(&self.subject, &response.payload)?;
        }
        if let Some(number) = chunk_number(response)
            && let Some(bytes) = self.in_flight.remove(&number)
        {
            self.connection.transfers().record(bytes);
        }
        let elapsed = self.last_response.elapsed();
        self.last_response = Instant::now();
        if elapsed > SLOW_RESPONSE {
            self.chunk_bytes = (self.chunk_bytes / 2).max(MIN_CHUNK_BYTES);
            debug!(?elapsed, self.chunk_bytes, "slow response to a chunk");
        } else if elapsed < FAST_RESPONSE {
            self.chunk_bytes = self.chunk_bytes.saturating_mul(2);
        }
        self.chunk_bytes = self.chunk_bytes.min(self.tuning.chunk_bytes);
        Ok(())
    }

    async fn next_response(&mut self, within: Duration) -> Result<Message> {
        let (subject, responses) = (&self.subject, &mut self.responses);
        let response = (self.connection)
            .next_transfer_message(responses, subject, self.connect_count, within)
            .await?;
        match response.status {
            None => Ok(response),
            Some(StatusCode::NO_RESPONDERS) => Err(RequestError::NoResponders(subject.clone())),
            Some(status) => Err(RequestError::unreadable(subject)(status)),
        }
    }

    /// A server that accepted a restore and no longer receives its chunks has aborted it. If it lacks room, it says so
    /// in the response to one chunk, which the "no responders" for later chunks can overtake.
    async fn explain(&mut self, error: RequestError) -> RequestError {
        let RequestError::NoResponders(subject) = error else {
            return error;
        };
        let deadline = Instant::now() + REASON_TIMEOUT;
        while let Ok(Some(response)) = timeout_at(deadline, self.responses.messages.next()).await {
            if let Err(reason) = decode::<Value>(&subject, &response.payload)
                && reason.lacks_storage()
            {
                return reason;
            }
        }
        RequestError::RestoreAborted(subject)
    }
}

fn chunk_number(response: &Message) -> Option<u64> {
    response.subject.rsplit_once('.')?.1.parse().ok()
}
