//! Publishes messages and reads their acknowledgements.

use std::time::Duration;

use async_nats::{HeaderMap, HeaderName, HeaderValue};
use bytes::Bytes;
use serde::Deserialize;

use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;
use crate::transport::response::decode;

/// A message to publish.
#[derive(Debug, Clone)]
pub struct OutgoingMessage {
    /// The subject.
    pub subject: String,
    /// The headers, in order.
    pub headers: Vec<(String, String)>,
    /// The payload.
    pub payload: Bytes,
}

/// A stream's acknowledgement of a stored message.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Acknowledgement {
    /// The name of the stream.
    pub stream: String,
    /// The sequence of the message.
    #[serde(rename = "seq")]
    pub sequence: u64,
    /// Whether the message is a duplicate: the stream has a message with the same `Nats-Msg-Id` within its
    /// `duplicate_window`.
    #[serde(default)]
    pub duplicate: bool,
    /// The JetStream domain of the stream, if its servers have one.
    pub domain: Option<String>,
}

impl Acknowledgement {
    pub(crate) fn decode(subject: &str, response: &[u8]) -> Result<Self> {
        let text = replace_go_escapes(&String::from_utf8_lossy(response));
        decode(subject, text.as_bytes())
    }
}

/// A server quotes the name of the stream as Go does (`pubAck` in `stream.go`), so a control character becomes `\x1b`, which
/// is no JSON. This replaces the escapes that JSON lacks.
fn replace_go_escapes(text: &str) -> String {
    let (mut json, mut rest) = (String::new(), text);
    while let Some((before, escape)) = rest.split_once('\\') {
        let (replacement, length) = match escape.bytes().next() {
            Some(b'x') => (String::from("\\u00"), 1),
            Some(b'a') => (String::from("\\u0007"), 1),
            Some(b'v') => (String::from("\\u000b"), 1),
            Some(b'\\') => (String::from("\\\\"), 1),
            Some(b'U') if let Some(character) = escape.get(1..9).and_then(character_of) => {
                (character.to_string(), 9)
            }
            Some(_) | None => (String::from("\\"), 0),
        };
        json.extend([before, &replacement]);
        rest = &escape[length..];
    }
    json + rest
}

fn character_of(hexadecimal: &str) -> Option<char> {
    char::from_u32(u32::from_str_radix(hexadecimal, 16).ok()?)
}

impl Connection {
    /// Publishes a message and waits for the acknowledgement of the stream that has its subject.
    ///
    /// # Errors
    /// After `Rejected` and `NoResponders`, the message is not stored. After other errors, it may be.
    pub async fn publish(
        &self,
        message: &OutgoingMessage,
        within: Duration,
    ) -> Result<Acknowledgement> {
        let headers = message.header_map()?;
        let payload = message.payload.clone();
        let response = self
            .request(&message.subject, Some(headers), payload, within)
            .await?;
        Acknowledgement::decode(&message.subject, &response)
    }

    /// Sends the messages of an atomic batch that precede its commit. They need the headers of the batch.
    /// [`Connection::publish`] then sends the last one.
    ///
    /// # Errors
    /// If the stream does not confirm the start of the batch. After `Unreadable`, it may have stored the first message
    /// as an ordinary one.
    pub async fn stage_batch(&self, messages: &[OutgoingMessage], within: Duration) -> Result<()> {
        let Some((first, others)) = messages.split_first() else {
            return Ok(());
        };
        let (subject, headers) = (&first.subject, Some(first.header_map()?));
        let response = self
            .request(subject, headers, first.payload.clone(), within)
            .await?;
        if !response.is_empty() {
            Acknowledgement::decode(subject, &response)?;
            return Err(RequestError::unreadable(subject)(
                "the server has no atomic batches",
            ));
        }
        let sending = async {
            for message in others {
                let (headers, payload) = (message.header_map()?, message.payload.clone());
                let sent =
                    (self.client()).publish_with_headers(message.subject.clone(), headers, payload);
                sent.await.map_err(RequestError::disconnected(subject))?;
            }
            Ok(())
        };
        let sent = tokio::time::timeout(within, sending).await;
        sent.map_err(|_| RequestError::timed_out(subject, within))?
    }
}

impl OutgoingMessage {
    fn header_map(&self) -> Result<HeaderMap> {
        let mut headers = HeaderMap::new();
        for (name, value) in &self.headers {
            let name = name.parse::<HeaderName>();
            let name = name.map_err(RequestError::unreadable(&self.subject))?;
            let value = value.parse::<HeaderValue>();
            let value = value.map_err(RequestError::unreadable(&self.subject))?;
            headers.append(name, value);
        }
        Ok(headers)
    }

    /// Returns the header block as the stream stores it. The order of the lines may differ.
    pub fn header_block(&self) -> Bytes {
        let headers = self.headers.iter();
        header_block(headers.map(|(name, value)| (name.as_str(), value.as_str())))
    }
}

/// Formats headers as the block that is sent on the wire.
pub(crate) fn header_block<'a>(headers: impl Iterator<Item = (&'a str, &'a str)>) -> Bytes {
    let mut block = String::from("NATS/1.0\r\n");
    for (name, value) in headers {
        block.extend([name, ": ", value, "\r\n"]);
    }
    Bytes::from(block + "\r\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgement_can_have_the_escapes_of_go() {
        let response = br#"{"stream":"\x1b\a\v\b\u00a0\U000e0001\"\\x", "seq":7}"#;
        let stream = Acknowledgement::decode("", response).unwrap().stream;
        assert_eq!(stream, "\x1b\x07\x0b\x08\u{a0}\u{e0001}\"\\x");
    }
}
