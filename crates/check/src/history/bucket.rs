//! Values and objects of buckets, as clients read them.

use serde::{Deserialize, Serialize};

use lifeboat_model::internal::Digest;

/// The value of a key in a key-value bucket, as a client reads it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketValue {
    /// Subject of the key.
    pub subject: String,
    /// Revision of the value, which is its sequence in the stream.
    pub sequence: u64,
    /// Digest of the value.
    pub payload: Digest,
}

/// An object of an object store, as a client reads it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketObject {
    /// Name of the object.
    pub name: String,
    /// Digest of the content, or the reason why it could not be read.
    pub content: Result<Digest, String>,
}
