//! Requests one batch of messages with `$JS.API.DIRECT.GET`. Any replica can respond, and so can a mirror.

use std::time::{Duration, Instant};

use bytes::Bytes;
use serde_json::json;
use tokio::time::timeout;
use tracing::debug;

use super::connection::Connection;
use super::error::{RequestError, Result};
use super::raw::{RawClient, RawMessage};
use lifeboat_archive::internal::model::{StoredMessage, parse_time_ns};

/// A batch ends with the message that reaches this size. Servers from 2.15 on hold back writes while they read one.
pub(super) const MAX_BATCH_BYTES: u64 = 512 << 10;
/// How long a second connection that could not be opened is not tried again.
pub(super) const CONNECT_AGAIN_AFTER: Duration = Duration::from_secs(60);
/// The headers that a server appends to the stored ones, which can have the same names.
const APPENDED: [&str; 6] = [
    "Nats-Stream: ",
    "Nats-Subject: ",
    "Nats-Sequence: ",
    "Nats-Time-Stamp: ",
    "Nats-Num-Pending: ",
    "Nats-Last-Sequence: ",
];

impl Connection {
    /// Returns up to `count` messages from a sequence on, as some replica has them. It can leave out any.
    pub(super) async fn direct_batch(
        &self,
        stream: &str,
        first: u64,
        count: usize,
    ) -> Result<Vec<StoredMessage>> {
        let subject = self.api_subject(&format!("DIRECT.GET.{stream}"));
        let body = json!({ "seq": first, "batch": count, "max_bytes": MAX_BATCH_BYTES });
        let client = self.raw_client().await?;
        let mut responses = client.request(&subject, &body.to_string(), count + 1);
        // The request can have gone to a dead replica, while the leader would respond.
        let within = self.short_timeout();
        let (mut messages, mut bytes) = (Vec::new(), 0);
        for _ in 0..count {
            let Some(response) = (self.transfers())
                .wait_response(within, responses.recv())
                .await
            else {
                // Its server may have lost the cluster.
                self.cache()
                    .raw_client
                    .lock()
                    .await
                    .take_if(|one| one.is_ok());
                return Err(RequestError::timed_out(&subject, within));
            };
            let closed = || RequestError::disconnected(&subject)("the connection was lost");
            let response = response.ok_or_else(closed)??;
            self.transfers()
                .record(response.headers.len() + response.payload.len());
            bytes += response.payload.len() as u64;
            match decode(stream, &response) {
                Some(message) => messages.push(message),
                // A status ends the batch.
                None if response.headers.starts_with(b"NATS/1.0 ") => break,
                None => {}
            }
            if bytes >= MAX_BATCH_BYTES {
                break;
            }
        }
        debug!(subject, first, messages = messages.len(), "batch");
        Ok(messages)
    }

    pub(super) async fn raw_client(&self) -> Result<RawClient> {
        let mut known = self.cache().raw_client.lock().await;
        match &*known {
            Some(Ok(client)) if !client.is_closed() => return Ok(client.clone()),
            Some(Err((at, error))) if at.elapsed() < CONNECT_AGAIN_AFTER => {
                return Err(error.clone());
            }
            Some(_) | None => {}
        }
        let (settings, own) = (self.settings(), self.client().server_info());
        let opening = Box::pin(RawClient::open(settings, &own, self.client().new_inbox()));
        let opened = timeout(self.request_timeout() / 2, opening).await;
        let opened = opened.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let opened = opened.map_err(|error| settings.unreachable(error.to_string()));
        *known = Some(opened.clone().map_err(|error| (Instant::now(), error)));
        opened
    }
}

/// Returns the stored message in a response, unless it is a status, is from a mirror, or can't be restored exactly.
fn decode(stream: &str, response: &RawMessage) -> Option<StoredMessage> {
    let (mut rest, mut values) = (response.headers.strip_suffix(b"\r\n\r\n")?, [""; 6]);
    for (name, value) in APPENDED.iter().zip(&mut values).rev() {
        let (earlier, line) = rest.split_at(rest.iter().rposition(|byte| *byte == b'\n')? + 1);
        *value = str::from_utf8(line).ok()?.strip_prefix(name)?;
        rest = earlier.strip_suffix(b"\r\n")?;
    }
    let [name, subject, sequence, time, ..] = values;
    let headers = match rest {
        // A header block without fields looks the same. Only the size of the stream shows it.
        b"NATS/1.0" => Bytes::new(),
        _ => [rest, b"\r\n\r\n"].concat().into(),
    };
    (name == stream).then_some(StoredMessage {
        sequence: sequence.parse().ok()?,
        subject: subject.to_owned(),
        time_ns: parse_time_ns(time)?,
        payload: response.payload.clone(),
        headers,
    })
}
