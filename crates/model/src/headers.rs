//! Reads and writes header blocks as servers do: as bytes, and with names that match only in the same case.

use std::fmt::Display;

const FIRST_LINE: &[u8] = b"NATS/1.0\r\n";
const PUBLISHER_ID: &str = "Nats-Msg-Id";

/// What a header means to a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// Servers only store it.
    Inert,
    /// It says what the message is, or what it replaces.
    Instruction,
    /// It concerns the first publish: a condition, a batch, a trace, or the source or schedule that produced the message.
    Circumstance,
    Unknown,
}

/// The headers that start with `Nats-`, from the server's `stream.go`, `msgtrace.go` and `mqtt.go`, and those of clients.
pub(crate) fn role_of(name: &[u8]) -> Role {
    let Some(name) = name.strip_prefix(b"Nats-") else {
        return Role::Inert;
    };
    match name {
        b"Msg-Id"
        | b"Rollup"
        | b"TTL"
        | b"Incr"
        | b"Schedule"
        | b"Schedule-Target"
        | b"Schedule-Source"
        | b"Schedule-TTL"
        | b"Schedule-Rollup"
        | b"Schedule-Time-Zone" => Role::Instruction,
        b"Expected-Stream"
        | b"Expected-Last-Sequence"
        | b"Expected-Last-Subject-Sequence"
        | b"Expected-Last-Subject-Sequence-Subject"
        | b"Expected-Last-Msg-Id"
        | b"Batch-Id"
        | b"Batch-Sequence"
        | b"Batch-Commit"
        | b"Required-Api-Level"
        | b"Request-Info"
        | b"Stream-Source"
        | b"Scheduler"
        | b"Schedule-Next"
        | b"Trace-Dest"
        | b"Trace-Hop"
        | b"Trace-Only"
        | b"Trace-Origin-Account" => Role::Circumstance,
        b"Marker-Reason"
        | b"Counter-Sources"
        | b"Stream"
        | b"Subject"
        | b"Sequence"
        | b"Last-Sequence"
        | b"Time-Stamp"
        | b"Msg-Size"
        | b"Num-Pending"
        | b"UpTo-Sequence"
        | b"Pin-Id"
        | b"Response-Type"
        | b"Service-Error"
        | b"Service-Error-Code" => Role::Inert,
        _ => Role::Unknown,
    }
}

/// A line of a header block.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Line<'a> {
    pub(crate) name: &'a [u8],
    pub(crate) value: &'a [u8],
    text: &'a [u8],
}

pub(crate) fn lines(block: &[u8]) -> impl Iterator<Item = Line<'_>> {
    let texts = block.split(|byte| *byte == b'\n').skip(1);
    texts.filter_map(|text| {
        let text = text.strip_suffix(b"\r").unwrap_or(text);
        let colon = text.iter().position(|byte| *byte == b':')?;
        Some(Line {
            name: &text[..colon],
            value: text[colon + 1..].trim_ascii_start(),
            text,
        })
    })
}

/// Returns the value of a header as a server finds it. `nats-rollup` is not `Nats-Rollup`.
pub fn exact_header<'a>(block: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let line = lines(block).find(|line| line.name == name.as_bytes());
    line.map(|line| line.value)
}

/// Like [`exact_header`], for a value that is text.
pub fn header_value<'a>(block: &'a [u8], name: &str) -> Option<&'a str> {
    str::from_utf8(exact_header(block, name)?).ok()
}

/// Returns the ID by which a stream detects a repeated publish.
pub fn publisher_id_of(headers: &[u8]) -> Option<&[u8]> {
    exact_header(headers, PUBLISHER_ID)
}

/// Whether a message of a bucket says that its key was deleted, purged or has expired (ADR-8, ADR-43).
pub fn is_deletion(headers: &[u8]) -> bool {
    let operation = exact_header(headers, "KV-Operation");
    matches!(operation, Some(b"DEL" | b"PURGE"))
        || exact_header(headers, "Nats-Marker-Reason").is_some()
}

/// The headers of a message to publish. Lines keep their bytes and their order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HeaderBlock {
    lines: Vec<u8>,
}

impl HeaderBlock {
    /// Takes the headers of a stored message, except those that concern its first publish. A server would reject those, or obey
    /// them again: the message that a schedule has produced would cancel today's schedule.
    pub fn of_stored(block: &[u8]) -> Self {
        Self::of_lines(lines(block).filter(|line| role_of(line.name) != Role::Circumstance))
    }

    /// Takes all headers of a stored message, for an archive.
    pub fn of_archived(block: &[u8]) -> Self {
        Self::of_lines(lines(block))
    }

    fn of_lines<'a>(kept: impl Iterator<Item = Line<'a>>) -> Self {
        let texts = kept.flat_map(|line| [line.text, b"\r\n"]);
        Self {
            lines: texts.flatten().copied().collect(),
        }
    }

    /// Replaces a header.
    #[must_use]
    pub fn with(self, name: &str, value: impl Display) -> Self {
        let mut block = self.without(name);
        block.lines.extend(format!("{name}: {value}\r\n").bytes());
        block
    }

    #[must_use]
    pub fn without(self, name: &str) -> Self {
        Self::of_lines(lines(&self.to_bytes()).filter(|line| line.name != name.as_bytes()))
    }

    /// Lets the server store the message only if its subject ends at this sequence, or has no message for 0.
    #[must_use]
    pub fn expecting(self, last_of_subject: u64) -> Self {
        self.with("Nats-Expected-Last-Subject-Sequence", last_of_subject)
    }

    /// Lets the server store the message although it still knows its ID.
    #[must_use]
    pub fn without_id(self) -> Self {
        self.without(PUBLISHER_ID)
    }

    #[must_use]
    pub fn with_increment(self, amount: i128) -> Self {
        self.with("Nats-Incr", format_args!("{amount:+}"))
    }

    /// Returns the block as it is sent. Without a header, it is empty.
    pub fn to_bytes(&self) -> Vec<u8> {
        if self.lines.is_empty() {
            return Vec::new();
        }
        [FIRST_LINE, &self.lines, b"\r\n"].concat()
    }
}
