//! Reads the client protocol of NATS from a socket.

use std::io;

use bytes::{Bytes, BytesMut};
use lifeboat_archive::internal::protocol::{self, Parsed, text};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

const READ_BYTES: usize = 128 << 10;

pub(super) trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

#[derive(Debug, PartialEq)]
pub(crate) struct RawMessage {
    pub headers: Bytes,
    pub payload: Bytes,
}

#[derive(Debug, PartialEq)]
pub(super) enum Frame {
    /// A message, after its subject.
    Message(String, RawMessage),
    Line(String),
}

pub(super) struct Socket {
    pub(super) transport: Box<dyn Transport>,
    buffer: BytesMut,
}

impl Socket {
    pub(super) fn new(transport: impl Transport + 'static) -> Self {
        Self {
            transport: Box::new(transport),
            buffer: BytesMut::new(),
        }
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.transport.write_all(bytes).await?;
        self.transport.flush().await
    }

    /// It can be cancelled without losing bytes.
    pub(super) async fn next_frame(&mut self) -> io::Result<Frame> {
        loop {
            if let Some(frame) = take_frame(&mut self.buffer)? {
                return Ok(frame);
            }
            if self.buffer.capacity() == self.buffer.len() {
                self.buffer.reserve(READ_BYTES);
            }
            if self.transport.read_buf(&mut self.buffer).await? == 0 {
                return Err(io::Error::other("the server has closed the connection"));
            }
        }
    }
}

/// Removes the first frame from a buffer, if it is complete.
fn take_frame(buffer: &mut BytesMut) -> io::Result<Option<Frame>> {
    let Parsed::Complete(frame, length) = protocol::parse(buffer).map_err(io::Error::other)? else {
        return Ok(None);
    };
    let protocol::Frame::Message(message) = frame else {
        let line = text(buffer.split_to(length).trim_ascii_end());
        return Ok(Some(Frame::Line(line)));
    };
    let subject = text(message.subject);
    let payload_end = length - b"\r\n".len();
    let payload_start = payload_end - message.payload.len();
    let headers_start = payload_start - message.headers.len();
    let bytes = buffer.split_to(length).freeze();
    let message = RawMessage {
        headers: bytes.slice(headers_start..payload_start),
        payload: bytes.slice(payload_start..payload_end),
    };
    Ok(Some(Frame::Message(subject, message)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_can_arrive_byte_by_byte() {
        let (mut buffer, mut frames) = (BytesMut::new(), Vec::new());
        for byte in b"HMSG a 1 reply 2 8\r\n\xff\nPING\r\n\r\nPING\r\n" {
            buffer.extend([byte]);
            frames.extend(take_frame(&mut buffer).unwrap());
        }
        let (headers, payload) = (Bytes::from_static(b"\xff\n"), "PING\r\n".into());
        let message = Frame::Message("a".into(), RawMessage { headers, payload });
        assert_eq!(frames, [message, Frame::Line("PING".into())]);
    }

    #[test]
    fn impossible_sizes_are_errors() {
        let endless = "x".repeat(protocol::MAX_LINE + 1);
        for text in [
            "HMSG a 1 9 8\r\n",
            "MSG a 1 -1\r\n",
            "MSG a 1 99999999999\r\n",
            &endless,
        ] {
            assert!(take_frame(&mut text.into()).is_err());
        }
    }
}
