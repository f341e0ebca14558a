//! A message in an archive, borrowed from the read buffer.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;
use memchr::memmem;

pub(super) use lifeboat_model::internal::RECORD_BYTES;
use lifeboat_model::internal::effects::Envelope;
use lifeboat_model::internal::{StoredMessage, header_value};

/// A message of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Message<'a> {
    /// Sequence in the stream.
    pub sequence: u64,
    /// Subject. Servers also accept subjects that are not UTF-8.
    pub subject: &'a [u8],
    /// Header block as stored (`NATS/1.0\r\n…`). Empty if the message has no headers.
    pub headers: &'a [u8],
    /// Payload.
    pub payload: &'a [u8],
    /// Time at which the server stored it, in nanoseconds since 1970.
    pub time_ns: i64,
}

impl<'a> Message<'a> {
    /// Returns the subject as text. Invalid UTF-8 is replaced.
    pub fn subject_text(&self) -> Cow<'a, str> {
        String::from_utf8_lossy(self.subject)
    }

    /// Returns the size that servers compare with `max_payload`.
    pub(crate) fn published_bytes(&self) -> u64 {
        (self.headers.len() + self.payload.len()) as u64
    }

    /// Returns the value of a header. Like a server, it tells `nats-msg-id` from `Nats-Msg-Id`.
    pub fn header(&self, name: &str) -> Option<&'a str> {
        header_value(self.headers, name)
    }

    /// Returns the headers without the identity of the upstream that the message was sourced from. Servers add it
    /// from 2.15 on. A restore changes the identity of the upstream, and servers then copy all messages from it
    /// again (`setupSourceConsumer` in `stream.go`).
    pub(crate) fn portable_headers(&self) -> [&'a [u8]; 2] {
        match self.upstream_identity() {
            Some(identity) => [
                &self.headers[..identity.start],
                &self.headers[identity.end..],
            ],
            None => [self.headers, &[]],
        }
    }

    /// Returns the position of the upstream's identity in the headers, including the space before it. The value of
    /// the header is `<stream> <sequence> <filter> <transform> <subject> [<identity>]`.
    fn upstream_identity(&self) -> Option<Range<usize>> {
        const HEADER: &[u8] = b"\r\nNats-Stream-Source:";
        const IDENTITY: usize = 5;
        if self.headers.is_empty() {
            return None;
        }
        let begin = memmem::find(self.headers, HEADER)? + HEADER.len();
        let begin = begin + usize::from(self.headers.get(begin) == Some(&b' '));
        let line = &self.headers[begin..];
        let line = &line[..memmem::find(line, b"\r\n")?];
        let mut spaces = memchr::memchr_iter(b' ', line);
        let start = spaces.nth(IDENTITY - 1)?;
        Some(begin + start..begin + line.len())
    }

    /// Whether the headers are malformed. Servers accept any bytes that a client sends as headers.
    pub(super) fn has_odd_headers(&self) -> bool {
        let block = self.headers;
        let is_valid = block.starts_with(b"NATS/1.0") && block.ends_with(b"\r\n\r\n");
        !is_valid && !block.is_empty()
    }

    /// Whether NATS clients can't publish to the subject, because a token is empty or contains white space. A
    /// subject transform or an MQTT client can create such subjects.
    pub(super) fn has_odd_subject(&self) -> bool {
        let mut tokens = self.subject.split(|byte| *byte == b'.');
        tokens.any(|token| token.is_empty() || token.iter().any(|byte| b" \t\r\n".contains(byte)))
    }

    /// Returns the size of the message's record in a block. Streams with file storage count these bytes.
    pub fn stored_bytes(&self) -> u64 {
        let headers = match self.headers.len() {
            0 => 0,
            length => 4 + length,
        };
        (RECORD_BYTES + self.subject.len() + headers + self.payload.len()) as u64
    }

    pub fn envelope(&self) -> Envelope {
        Envelope::new(self.subject, self.headers, self.payload.len()).at(self.sequence)
    }

    /// Returns an owned copy.
    pub fn to_stored(&self) -> StoredMessage {
        StoredMessage {
            sequence: self.sequence,
            subject: self.subject_text().into_owned(),
            headers: Bytes::copy_from_slice(self.headers),
            payload: Bytes::copy_from_slice(self.payload),
            time_ns: self.time_ns,
        }
    }
}

impl<'a> From<&'a StoredMessage> for Message<'a> {
    fn from(stored: &'a StoredMessage) -> Self {
        Self {
            sequence: stored.sequence,
            subject: stored.subject.as_bytes(),
            headers: &stored.headers,
            payload: &stored.payload,
            time_ns: stored.time_ns,
        }
    }
}

/// The highest sequence that servers can store. Blocks use the bits above it to mark erased records and
/// tombstones.
pub(super) const MAX_SEQUENCE: u64 = (1 << 62) - 1;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn portable_headers_omit_only_the_identity_of_the_upstream() {
        let portable = |headers: &str| {
            let message = Message {
                sequence: 1,
                subject: b"a",
                headers: headers.as_bytes(),
                payload: b"",
                time_ns: 0,
            };
            String::from_utf8(message.portable_headers().concat()).unwrap()
        };
        let source = "NATS/1.0\r\nA: 1\r\nNats-Stream-Source: O 10 > > o.9";
        let (with, without) = (
            format!("{source} Ab3dE6gh\r\nB: 2\r\n\r\n"),
            format!("{source}\r\nB: 2\r\n\r\n"),
        );
        assert_eq!(portable(&with), without);
        for unchanged in [&*without, "", "NATS/1.0\r\nA: 1 2 3 4 5 6 7\r\n\r\n"] {
            assert_eq!(portable(unchanged), unchanged);
        }
    }
}
