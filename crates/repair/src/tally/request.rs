//! What a tally has to know about a recovery.

use std::path::{Path, PathBuf};

use super::result::SourceKind;
use lifeboat_archive::internal::offline::MessageFilter;

#[derive(Debug, Clone, Copy)]
pub struct TallyRequest<'a> {
    pub stream: &'a str,
    /// Of each kind, the first one counts first.
    pub sources: &'a [SavedSource],
    pub beginning: Beginning,
    pub relatives: Relatives,
    /// When the recovery began.
    pub began_ns: i64,
    /// Set if the recovery was a single `republish`.
    pub republication: Option<Republication<'a>>,
    /// It needs room for the snapshots. That of a mirror stays there if it has missing messages.
    pub work_directory: &'a Path,
}

/// A backup that the recovery has used or made.
#[derive(Debug, Clone)]
pub struct SavedSource {
    pub kind: SourceKind,
    pub directory: PathBuf,
}

#[derive(Debug, Clone, Copy)]
pub struct Republication<'a> {
    /// Only these messages of the backup are compared.
    pub selection: &'a MessageFilter,
    /// The number of publishes that the server has acknowledged.
    pub published: u64,
}

/// What the recovery has done with the stream that it found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Beginning {
    /// It has at most published to it.
    Kept,
    Replaced,
    /// No server had the stream.
    Absent,
}

/// The running streams that a stream is compared with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relatives {
    All,
    /// The sources include what its copies had after the backup. A mirror can still have what a salvage lacks.
    UpstreamsAndMirrors,
    /// The sources include what its copies had.
    Upstreams,
}
