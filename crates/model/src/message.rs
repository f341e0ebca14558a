//! A message of a stream, and its fingerprint for comparisons.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Digest;
use super::headers::header_value;

/// The header by which a stream detects duplicate publishes.
const MESSAGE_ID: &str = "Nats-Msg-Id";

/// Size of a record without subject, headers and payload.
pub const RECORD_BYTES: usize = 30;

/// A message that is stored in a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredMessage {
    /// Stream sequence.
    pub sequence: u64,
    /// Subject.
    pub subject: String,
    /// Header block as stored (`NATS/1.0\r\n…`); empty for a message without headers.
    pub headers: Bytes,
    /// Payload.
    pub payload: Bytes,
    /// Time at which the stream stored the message, in nanoseconds since 1970.
    pub time_ns: i64,
}

/// Identifies a stored message and its content by digests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    /// Stream sequence.
    pub sequence: u64,
    /// Value of the `Nats-Msg-Id` header; empty without one.
    pub id: String,
    /// Subject.
    pub subject: String,
    /// Time at which the stream stored the message, in nanoseconds since 1970.
    pub time_ns: i64,
    /// Digest of the headers.
    pub headers: Digest,
    /// Digest of the payload.
    pub payload: Digest,
}

impl StoredMessage {
    /// Returns the value of the `Nats-Msg-Id` header, or an empty string.
    pub fn id(&self) -> &str {
        self.header(MESSAGE_ID).unwrap_or_default()
    }

    /// Returns the value of a header. Like a server, it tells `nats-msg-id` from `Nats-Msg-Id`.
    pub fn header(&self, name: &str) -> Option<&str> {
        header_value(&self.headers, name)
    }

    /// Computes the fingerprint of the message.
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint {
            sequence: self.sequence,
            id: self.id().to_owned(),
            subject: self.subject.clone(),
            time_ns: self.time_ns,
            headers: Digest::of_headers(&self.headers),
            payload: Digest::of(&self.payload),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_header_is_the_id() {
        let message = |headers: &'static [u8]| StoredMessage {
            sequence: 1,
            subject: String::from("a"),
            headers: Bytes::from_static(headers),
            payload: Bytes::new(),
            time_ns: 0,
        };
        assert_eq!(
            message(b"NATS/1.0\r\nX: \xff\r\nNats-Msg-Id: 7\r\n\r\n").id(),
            "7"
        );
        assert_eq!(message(b"NATS/1.0\r\nnats-msg-id: 7\r\n\r\n").id(), "");
        assert_eq!(message(b"\xff\xfe").id(), "");
    }
}
