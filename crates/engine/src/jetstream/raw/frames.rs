//! Reads the client protocol of NATS from a socket.

use std::io;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// The longest line: the greeting of a server in a large cluster.
const MAX_LINE: usize = 256 << 10;
/// More than the highest `max_payload`.
const MAX_MESSAGE: usize = 65 << 20;
const READ_BYTES: usize = 128 << 10;

pub(super) trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

#[derive(Debug, PartialEq)]
pub(crate) struct RawMessage {
    pub(crate) headers: Bytes,
    pub(crate) payload: Bytes,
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
    let invalid = || io::Error::other("the server has sent an invalid line");
    let Some(end) = buffer.iter().position(|byte| *byte == b'\n') else {
        return (buffer.len() <= MAX_LINE)
            .then_some(None)
            .ok_or_else(invalid);
    };
    let line = String::from_utf8_lossy(&buffer[..end]);
    let (subject, sizes) = match Vec::from_iter(line.split_ascii_whitespace())[..] {
        ["HMSG", subject, .., headers, total] => (subject.to_owned(), [headers, total]),
        ["MSG", subject, .., total] => (subject.to_owned(), ["0", total]),
        _ => {
            let line = line.trim_end().to_owned();
            buffer.advance(end + 1);
            return Ok(Some(Frame::Line(line)));
        }
    };
    let (headers, total) = match sizes.map(str::parse::<usize>) {
        [Ok(headers), Ok(total @ ..=MAX_MESSAGE)] if headers <= total => (headers, total),
        _ => return Err(invalid()),
    };
    if buffer.len() < end + 1 + total + 2 {
        return Ok(None);
    }
    buffer.advance(end + 1);
    let mut payload = buffer.split_to(total).freeze();
    buffer.advance(2);
    let headers = payload.split_to(headers);
    Ok(Some(Frame::Message(
        subject,
        RawMessage { headers, payload },
    )))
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
        let endless = "x".repeat(MAX_LINE + 1);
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
