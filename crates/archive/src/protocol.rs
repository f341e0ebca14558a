//! Splits one direction of a NATS client connection into its operations.

use lifeboat_model::internal::exact_header;

/// The longest control line. Servers allow 4 KiB by default, and send long `INFO` lines.
pub const MAX_LINE: usize = 256 << 10;
/// The largest message. Servers accept no more, unless their `max_pending` is raised.
pub const MAX_MESSAGE: usize = 65 << 20;
/// A larger buffer is freed once it is empty.
const KEPT_BUFFER: usize = 1 << 20;

/// An operation of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Frame<'a> {
    /// `PUB`, `HPUB`, `MSG` or `HMSG`.
    Message(Message<'a>),
    /// `INFO`, with its JSON.
    Info(&'a [u8]),
    /// `UNSUB` without a limit, with the id of the subscription.
    Unsubscribe(&'a [u8]),
    /// `PONG` or `+OK`.
    Confirmation,
    /// `CONNECT`, with its JSON.
    Connect(&'a [u8]),
    /// `-ERR`, with its text.
    Error(&'a [u8]),
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Message<'a> {
    pub subject: &'a [u8],
    /// Empty for a message of the client.
    pub subscription: &'a [u8],
    pub reply: Option<&'a [u8]>,
    pub headers: &'a [u8],
    pub payload: &'a [u8],
}

/// Why the bytes can't be read. It never quotes them, because they can contain secrets.
pub type FrameError = &'static str;

/// What some bytes begin with.
pub enum Parsed<'a> {
    /// A frame and its length.
    Complete(Frame<'a>, usize),
    /// The line has not ended.
    PartialLine,
    /// The frame has this length, and has not ended.
    PartialMessage(usize),
}

/// Reads operations from bytes that arrive in arbitrary pieces. It keeps at most one incomplete operation.
#[derive(Debug, Default)]
pub struct FrameReader {
    partial: Vec<u8>,
    /// The length of the incomplete operation, once its line has ended.
    length: Option<usize>,
}

impl FrameReader {
    /// Passes each operation that `bytes` completes to `visit`, with its length. After an error, the reader is unusable.
    pub fn read(
        &mut self,
        mut bytes: &[u8],
        mut visit: impl FnMut(Frame<'_>, usize) -> Result<(), FrameError>,
    ) -> Result<(), FrameError> {
        while !bytes.is_empty() {
            if self.partial.is_empty()
                && let Parsed::Complete(frame, length) = parse(bytes)?
            {
                visit(frame, length)?;
                bytes = &bytes[length..];
                continue;
            }
            let missing = match self.length {
                Some(length) => length - self.partial.len(),
                None => line_length(bytes).unwrap_or(usize::MAX),
            };
            if self.length.is_none() && self.partial.len() + missing.min(bytes.len()) > MAX_LINE {
                return Err(LONG_LINE);
            }
            let (taken, rest) = bytes.split_at(missing.min(bytes.len()));
            self.partial.extend_from_slice(taken);
            bytes = rest;
            if taken.len() == missing {
                self.read_partial(&mut visit)?;
            }
        }
        Ok(())
    }

    fn read_partial(
        &mut self,
        visit: &mut impl FnMut(Frame<'_>, usize) -> Result<(), FrameError>,
    ) -> Result<(), FrameError> {
        match parse(&self.partial)? {
            Parsed::Complete(frame, length) => {
                visit(frame, length)?;
                self.length = None;
                self.partial.clear();
                self.partial.shrink_to(KEPT_BUFFER);
            }
            Parsed::PartialMessage(length) => self.length = Some(length),
            Parsed::PartialLine => {}
        }
        Ok(())
    }
}

const LONG_LINE: FrameError = "a control line exceeds 256 KiB";
const BAD_ARGUMENTS: FrameError = "a message has invalid arguments";

/// The length of the first line, with its end.
fn line_length(bytes: &[u8]) -> Option<usize> {
    memchr::memchr(b'\n', bytes).map(|end| end + 1)
}

/// Parses the first operation.
pub fn parse(bytes: &[u8]) -> Result<Parsed<'_>, FrameError> {
    let length = line_length(bytes);
    if length.unwrap_or(bytes.len()) > MAX_LINE {
        return Err(LONG_LINE);
    }
    let Some(length) = length else {
        return Ok(Parsed::PartialLine);
    };
    let line = bytes[..length].trim_ascii();
    let name_length = line.iter().take_while(|byte| !b" \t{".contains(byte));
    let (name, arguments) = line.split_at(name_length.count());
    let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
    let frame = if is("PUB") || is("HPUB") || is("MSG") || is("HMSG") {
        let has_subscription = is("MSG") || is("HMSG");
        return parse_message(bytes, length, arguments, has_subscription, name.len() == 4);
    } else if is("PONG") || is("+OK") {
        Frame::Confirmation
    } else if is("INFO") {
        Frame::Info(arguments)
    } else if is("UNSUB") {
        let mut words = words(arguments);
        match (words.next(), words.next()) {
            (Some(subscription), None) => Frame::Unsubscribe(subscription),
            _ => Frame::Other,
        }
    } else if is("CONNECT") {
        Frame::Connect(arguments)
    } else if is("-ERR") {
        Frame::Error(arguments)
    } else if is("PING") || is("SUB") {
        Frame::Other
    } else {
        return Err("it is not the NATS client protocol without TLS");
    };
    Ok(Parsed::Complete(frame, length))
}

fn words(arguments: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    let words = arguments.split(|byte| matches!(byte, b' ' | b'\t'));
    words.filter(|word| !word.is_empty())
}

/// Parses `subject [subscription] [reply] [header length] length`, and the content that starts at `start`.
fn parse_message<'a>(
    bytes: &'a [u8],
    start: usize,
    arguments: &'a [u8],
    has_subscription: bool,
    has_headers: bool,
) -> Result<Parsed<'a>, FrameError> {
    let mut words = words(arguments);
    let mut size = || words.next_back().and_then(number).ok_or(BAD_ARGUMENTS);
    let total: usize = size()?;
    let headers = if has_headers { size()? } else { 0 };
    let subject = words.next().ok_or(BAD_ARGUMENTS)?;
    let subscription = match has_subscription {
        true => words.next().ok_or(BAD_ARGUMENTS)?,
        false => &[],
    };
    let reply = words.next();
    if headers > total || words.next().is_some() {
        return Err(BAD_ARGUMENTS);
    }
    if total > MAX_MESSAGE {
        return Err("a message exceeds 65 MiB");
    }
    let end = start + total + 2;
    let Some(content) = bytes.get(start..end) else {
        return Ok(Parsed::PartialMessage(end));
    };
    let content = content.strip_suffix(b"\r\n");
    let content = content.ok_or("a message is longer than it states")?;
    let (headers, payload) = content.split_at(headers);
    let message = Message {
        subject,
        subscription,
        reply,
        headers,
        payload,
    };
    Ok(Parsed::Complete(Frame::Message(message), end))
}

pub fn number<T: std::str::FromStr>(digits: &[u8]) -> Option<T> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

impl<'a> Message<'a> {
    /// The value of a header. Servers compare names exactly.
    pub fn header(&self, name: &str) -> Option<&'a [u8]> {
        exact_header(self.headers, name)
    }

    pub fn has_header_in_any_case(&self, name: &str) -> bool {
        let lines = self.headers.split(|byte| *byte == b'\n');
        let mut names = lines.filter_map(|line| line.split(|byte| *byte == b':').next());
        names.any(|header| header.eq_ignore_ascii_case(name.as_bytes()))
    }

    /// Whether the server reports that no client or stream received a request.
    pub fn has_no_responders(&self) -> bool {
        self.headers.starts_with(b"NATS/1.0 503")
    }
}
