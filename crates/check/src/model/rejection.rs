//! Why a server has rejected a message.

/// Whether the text of an error says that a stream with `discard: new` has reached its own limits.
pub fn is_stream_full(error: &str) -> bool {
    ["messages", "bytes", "messages per subject"]
        .iter()
        .any(|limit| error.contains(&format!("maximum {limit} exceeded")))
}

/// Whether the text of an error says that a compare-and-set has failed. The client then decides anew what to send.
pub(crate) fn is_conflict(error: &str) -> bool {
    ["(10070)", "(10071)", "(10164)"]
        .iter()
        .any(|code| error.ends_with(code))
}
