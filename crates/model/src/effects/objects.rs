//! The messages of an object store (ADR-20).
//!
//! An object is one message on `$O.<bucket>.M.<name>`, which names the chunks on `$O.<bucket>.C.<id>`. A client that deletes or
//! overwrites the object purges those chunks. A renamed object keeps them.

use serde::Deserialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectPart {
    Meta,
    Chunk,
}

/// The message that names an object.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct ObjectMeta {
    #[serde(default)]
    pub name: String,
    #[serde(skip)]
    bucket: String,
    #[serde(default)]
    nuid: String,
    /// Links and deleted objects have none.
    #[serde(default)]
    pub chunks: u64,
    #[serde(default)]
    pub size: u64,
    #[serde(default)]
    pub deleted: bool,
}

/// Returns the bucket and the kind of a subject `$O.<bucket>.<kind>.<name>`.
pub fn split_object_subject(subject: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut tokens = subject.strip_prefix(b"$O.")?.split(|byte| *byte == b'.');
    Some((tokens.next()?, tokens.next()?))
}

impl ObjectPart {
    pub fn of(subject: &[u8]) -> Option<Self> {
        match split_object_subject(subject)? {
            (_, b"M") => Some(Self::Meta),
            (_, b"C") => Some(Self::Chunk),
            _ => None,
        }
    }
}

impl ObjectMeta {
    pub fn of(subject: &[u8], payload: &[u8]) -> Option<Self> {
        let (bucket, _) = split_object_subject(subject).filter(|(_, kind)| *kind == b"M")?;
        Some(Self {
            bucket: String::from_utf8_lossy(bucket).into_owned(),
            ..serde_json::from_slice(payload).ok()?
        })
    }

    /// Returns `None` if the object has no chunks.
    pub fn chunk_subject(&self) -> Option<String> {
        (self.chunks > 0 && !self.deleted).then(|| self.chunk_subject_for(&self.nuid))
    }

    /// Returns where an empty object has the chunk that nats.net adds, and waits for when it reads the object.
    pub fn empty_chunk_subject(&self) -> Option<String> {
        (self.chunks == 0 && !self.deleted).then(|| self.chunk_subject_for(&self.nuid))
    }

    pub fn chunk_subject_for(&self, id: &str) -> String {
        format!("$O.{}.C.{id}", self.bucket)
    }
}
