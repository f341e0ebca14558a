//! How a stream receives its messages: from publishers or from other streams.

use serde::{Deserialize, Serialize};

/// How a stream receives its messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StreamSource {
    /// Clients publish messages to the stream.
    #[default]
    Publishers,
    /// The stream is an object store, and clients put objects into it.
    Objects,
    /// The stream mirrors another stream: it has the same messages at the same sequences.
    Mirror(String),
    /// The stream sources other streams: it has their messages, at its own sequences.
    Sources(Vec<String>),
}

impl StreamSource {
    /// Returns the names of the upstreams: the streams that it mirrors or sources.
    pub fn upstreams(&self) -> &[String] {
        match self {
            Self::Publishers | Self::Objects => &[],
            Self::Mirror(upstream) => std::slice::from_ref(upstream),
            Self::Sources(upstreams) => upstreams,
        }
    }

    /// Whether clients publish messages to the stream.
    pub fn is_published(&self) -> bool {
        *self == Self::Publishers
    }
}

/// Whether a stream is a key-value bucket or an object bucket, according to its name.
pub fn is_bucket(stream: &str) -> bool {
    stream.starts_with("KV_") || stream.starts_with("OBJ_")
}
