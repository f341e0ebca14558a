//! The contents of an archive. Both formats pass them to a visitor in the same way.

use serde_json::{Map, Value};

use super::consumer::Consumer;
use super::defect::Defect;
use super::error::{ArchiveError, Result};
use super::message::Message;
use super::stream_index::Index;
use super::stream_state::StreamState;

/// Name and configuration of a stream.
#[derive(Debug, Clone, PartialEq)]
pub struct StreamMeta {
    /// Name of the stream.
    pub name: String,
    /// Its configuration, as the server writes it.
    pub config: Map<String, Value>,
    /// Creation time, RFC 3339.
    pub created: Option<String>,
}

/// A part of an archive. Archives contain them in this order, except for defects.
pub(super) enum Item<'a> {
    Defect(Defect),
    /// The stream's metadata. Only block archives contain it.
    Stream(StreamMeta),
    /// The stream's state. Only message archives contain it.
    State(StreamState),
    /// The beginning of the block with this number.
    Block(u64),
    /// A message. A later tombstone or the index may still mark it as deleted.
    Message(Message<'a>),
    /// A sequence whose record no longer contains a message.
    Erased(u64),
    /// A deleted sequence. Its message may be in this block or in an earlier one.
    Tombstone(u64),
    /// The end of a block, with the hash that its last record contains.
    BlockEnd([u8; 8]),
    /// The index of a block archive.
    Index(Index),
    Consumer(Consumer),
    /// Damage has destroyed a part, or made it unreliable. A defect describes it.
    Lost(LostPart),
    /// A part has a later format, and is skipped. A defect describes it.
    Unread(UnreadPart),
}

/// A part of an archive that may be sound, but that this release can't read.
pub(super) enum UnreadPart {
    /// The block that has just begun.
    Block,
    Index,
    ConsumerState(String),
}

/// A part of an archive that can't be used.
pub(super) enum LostPart {
    /// Any number of records or entries at this position.
    Records,
    /// The stream's configuration.
    Config,
    ConsumerConfig(String),
    ConsumerState(String),
}

/// Receives the contents of an archive. An error stops the reading.
pub(super) type Visitor<'a> = dyn FnMut(Item<'_>) -> VisitResult + 'a;

/// The reason why reading stopped before the end of the archive.
#[derive(Debug)]
pub enum VisitStop {
    /// The archive can't be read, or the callback failed.
    Error(ArchiveError),
    /// The callback needs no further contents.
    EndedEarly,
}

impl From<ArchiveError> for VisitStop {
    fn from(error: ArchiveError) -> Self {
        Self::Error(error)
    }
}

/// The result of a callback that receives messages or other contents.
pub type VisitResult = Result<(), VisitStop>;
