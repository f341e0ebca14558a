//! Why a server has rejected a message.

/// Whether the text of an error says that a stream with `discard: new` has reached its own limits.
pub fn is_stream_full(error: &str) -> bool {
    ["messages", "bytes", "messages per subject"]
        .iter()
        .any(|limit| error.contains(&format!("maximum {limit} exceeded")))
}
