//! Reads single messages exactly as the stream's leader stores them.

use std::task::Poll;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::Stream;
use serde::Deserialize;
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::pipeline::{Load, Pipeline};
use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;
use crate::transport::transfers::{MIN_IN_FLIGHT, Reservation};
use lifeboat_model::internal::StoredMessage;

/// The number of responses for which a read reserves the link.
const RESERVED_RESPONSES: u64 = 64;
/// The bytes of all responses if each has a message of the maximum size, which then still fit into the server's buffer.
const MAX_RESPONSE_BYTES: usize = 48 << 20;

/// Decides how many messages are requested at the same time, by the size of the earlier ones.
pub struct ReadAhead<'a> {
    connection: &'a Connection,
    responses: usize,
    largest: usize,
    /// The size of all messages that will be read, if it is known.
    total: Option<u64>,
}

impl<'a> ReadAhead<'a> {
    pub fn new(connection: &'a Connection) -> Self {
        Self {
            connection,
            responses: 0,
            largest: 1,
            total: None,
        }
    }

    /// States the size of all messages that will be read. Otherwise each can have the maximum size.
    pub fn expect_total(&mut self, bytes: u64) {
        self.total = Some(bytes);
    }

    /// Returns a pipeline for the reads. Their sizes are unknown, so [`Self::has_room`] bounds it instead.
    pub(crate) fn pipeline<'r, T: Send + 'r>(&self) -> Pipeline<'r, T> {
        self.connection.pipeline(Load::Message)
    }

    pub(crate) fn responses(&self) -> usize {
        self.responses
    }

    /// Counts a response, also if it says that there is no message.
    pub(crate) fn record(&mut self, message: Option<&StoredMessage>) {
        let content = message.map_or(0, |message| message.headers.len() + message.payload.len());
        let bytes = encoded_size(content);
        self.connection.transfers().record(bytes);
        self.largest = self.largest.max(bytes);
        self.responses += 1;
    }

    /// Estimates the bytes in flight while this many messages are read.
    pub fn expected_bytes(&self, messages: u64) -> u64 {
        let each = match self.responses {
            0 => self.connection.max_payload(),
            _ => self.largest,
        };
        // A small read must not reserve the whole link, because its stream can fall silent.
        let requests = messages.min(RESERVED_RESPONSES);
        let all = self.total.map_or(u64::MAX, |all| {
            all.saturating_mul(2)
                .max(requests * encoded_size(self.largest) as u64)
        });
        all.min(requests * each as u64)
    }

    /// Whether another read may begin beside those in flight.
    pub(crate) fn has_room(&self, in_flight: usize) -> bool {
        let window = usize::try_from(MIN_IN_FLIGHT).unwrap_or(usize::MAX);
        let total = self.total.and_then(|all| usize::try_from(all).ok());
        let total = total.map_or(usize::MAX, encoded_size);
        let worst = match total <= MAX_RESPONSE_BYTES {
            true => usize::MAX,
            false => MAX_RESPONSE_BYTES / encoded_size(self.connection.max_payload()),
        };
        // Large messages would flood a slow link, so the window begins small unless all of them fit into it.
        let proven = match total <= window {
            true => usize::MAX,
            false => self.responses + 2,
        };
        let requests = (window / self.largest).min(worst).min(proven);
        in_flight < requests.clamp(1, self.connection.window(Load::Message))
    }
}

/// Returns the approximate size of the response with a message, which is encoded in Base64.
fn encoded_size(bytes: usize) -> usize {
    (bytes / 3).saturating_mul(4).saturating_add(256)
}

#[derive(Deserialize)]
struct Response {
    message: RawMessage,
}

#[derive(Deserialize)]
struct RawMessage {
    subject: String,
    seq: u64,
    #[serde(default)]
    hdrs: String,
    #[serde(default)]
    data: String,
    time: String,
}

/// Reads the messages at these sequences, in this order (`$JS.API.STREAM.MSG.GET`). Unlike a consumer, this
/// works for every stream and returns headers and times as stored.
pub fn read_messages(
    connection: &Connection,
    stream: &str,
    sequences: impl IntoIterator<Item = u64>,
) -> impl Stream<Item = Result<StoredMessage>> {
    let call = format!("STREAM.MSG.GET.{stream}");
    let mut sequences = sequences.into_iter().fuse();
    let mut read_ahead = ReadAhead::new(connection);
    let mut reads = read_ahead.pipeline();
    futures_util::stream::poll_fn(move |context| {
        while read_ahead.has_room(reads.len())
            && let Some(sequence) = sequences.next()
        {
            let call = call.clone();
            reads.push(0, async move {
                let response: Response =
                    connection.read(&call, &json!({ "seq": sequence })).await?;
                decode_message(&call, response.message)
            });
        }
        let next = reads.poll_in_order(context);
        if let Poll::Ready(Some(result)) = &next {
            read_ahead.record(result.as_ref().ok());
        }
        next
    })
}

impl Connection {
    /// Returns the newest message of a stream whose subject matches a pattern, if there is one.
    ///
    /// # Errors
    /// [`RequestError::is_stream_not_found`] is true if the stream does not exist.
    pub async fn last_message(&self, stream: &str, subject: &str) -> Result<Option<StoredMessage>> {
        self.get_message(stream, &json!({ "last_by_subj": subject }))
            .await
    }

    /// Returns the last sequence of a subject, or 0 if it has no message. The stream needs `allow_direct`. Any replica
    /// can respond, so the result can be outdated.
    ///
    /// # Errors
    /// If no replica responds with a message, or that there is none.
    pub async fn last_sequence_of_any_replica(
        &self,
        stream: &str,
        subject: &str,
        within: Duration,
    ) -> Result<u64> {
        let call = self.api_subject(&format!("DIRECT.GET.{stream}.{subject}"));
        let response = self.exchange(&call, None, Bytes::new(), within).await?;
        if response.status == Some(async_nats::StatusCode::NOT_FOUND) {
            return Ok(0);
        }
        let headers = response.headers.unwrap_or_default();
        let sequence = headers
            .get_last("Nats-Sequence")
            .map_or("", |one| one.as_str());
        sequence.parse().map_err(RequestError::unreadable(&call))
    }

    /// Returns the message of a stream at a sequence, if there is one.
    ///
    /// # Errors
    /// See [`Connection::last_message`].
    pub async fn message_at(&self, stream: &str, sequence: u64) -> Result<Option<StoredMessage>> {
        self.get_message(stream, &json!({ "seq": sequence })).await
    }

    /// Returns the first message of a stream from a sequence on, if there is one.
    pub async fn next_message(&self, stream: &str, from: u64) -> Result<Option<StoredMessage>> {
        let body = json!({ "seq": from, "next_by_subj": ">" });
        self.read_message(stream, &body).await
    }

    /// Returns the first message that a stream has stored from a time on. Servers before 2.11 reject the request.
    pub async fn message_since(&self, stream: &str, time_ns: i64) -> Result<Option<StoredMessage>> {
        let time = time::OffsetDateTime::UNIX_EPOCH + time::Duration::nanoseconds(time_ns);
        let time = time.format(&time::format_description::well_known::Rfc3339);
        self.read_message(stream, &json!({ "start_time": time.unwrap_or_default() }))
            .await
    }

    /// Returns the last message of a stream up to a sequence, if there is one. It needs at most 65 requests.
    pub async fn message_up_to(&self, stream: &str, last: u64) -> Result<Option<StoredMessage>> {
        let (mut open, mut found) = (1..=last, None);
        // Most streams have that message, and most others have no earlier one.
        let mut first_probes = [last, 1].into_iter();
        while !open.is_empty() {
            let (start, end) = open.into_inner();
            let from = first_probes.next().unwrap_or(start.midpoint(end));
            match self.next_message(stream, from).await? {
                Some(message) if (from..=end).contains(&message.sequence) => {
                    open = message.sequence.saturating_add(1)..=end.min(u64::MAX - 1);
                    found = Some(message);
                }
                Some(_) | None => open = start..=from - 1,
            }
        }
        Ok(found)
    }

    /// Returns the message that a request selects, if there is one. The request is repeated during an election.
    pub(crate) async fn read_message(
        &self,
        stream: &str,
        body: &Value,
    ) -> Result<Option<StoredMessage>> {
        let call = format!("STREAM.MSG.GET.{stream}");
        optional_message(&call, self.read(&call, body).await)
    }

    /// Waits until the link has room for [`read_messages`], or for a restore, of this many bytes.
    pub async fn reserve_link(&self, bytes: u64) -> Reservation {
        self.transfers().reserve(bytes.min(MIN_IN_FLIGHT)).await
    }

    async fn get_message(&self, stream: &str, body: &Value) -> Result<Option<StoredMessage>> {
        let call = format!("STREAM.MSG.GET.{stream}");
        optional_message(&call, self.call(&call, body).await)
    }
}

fn optional_message(call: &str, response: Result<Response>) -> Result<Option<StoredMessage>> {
    match response {
        Ok(response) => decode_message(call, response.message).map(Some),
        Err(error) if error.is_message_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

fn decode_message(call: &str, message: RawMessage) -> Result<StoredMessage> {
    let binary = |text: &str| {
        let decoded = STANDARD.decode(text).map(Bytes::from);
        decoded.map_err(RequestError::unreadable(call))
    };
    let time = OffsetDateTime::parse(&message.time, &Rfc3339);
    let time = time.map_err(RequestError::unreadable(call))?;
    let time_ns = i64::try_from(time.unix_timestamp_nanos());
    Ok(StoredMessage {
        sequence: message.seq,
        headers: binary(&message.hdrs)?,
        payload: binary(&message.data)?,
        subject: message.subject,
        time_ns: time_ns.map_err(RequestError::unreadable(call))?,
    })
}
