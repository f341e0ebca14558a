//! What a tally has counted.

use std::ops::RangeInclusive;
use std::path::PathBuf;

/// The messages of a stream after its recovery. A message that several sources have counts once.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tally {
    /// The stream has them, and lacked them before.
    pub came_back: u64,
    /// Its other messages, also those that clients have published meanwhile.
    pub kept: u64,
    /// Jobs of the sources that consumers have finished.
    pub finished: u64,
    pub expired: u64,
    /// Newer messages have taken their place, by the limits that the stream had.
    pub replaced: u64,
    pub lacks: Vec<Lack>,
    /// The settings that differ from those before the recovery.
    pub changed_settings: Vec<String>,
    /// The consumers that the stream had before the recovery, and lacks now.
    pub lost_consumers: Vec<String>,
    /// The sources that could not be read, each with the reason.
    pub unread: Vec<String>,
}

/// The messages that a source has and the stream lacks, without a reason.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lack {
    pub kind: SourceKind,
    /// A backup that has them.
    pub directory: PathBuf,
    pub missing: u64,
    /// They can be missing too, such as jobs that a worker may have finished.
    pub undecided: u64,
    /// The first and the last of both kinds, in that backup.
    pub sequences: RangeInclusive<u64>,
}

/// A message is counted for the first kind that has it.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SourceKind {
    /// The stream as it was before a restore.
    Replaced,
    Backup,
    /// The recovery has made it, from a disk or from a running server.
    Salvage,
    Mirror(String),
}

/// What the recovery has done with the stream that it found.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Beginning {
    /// It has at most published to it.
    Kept,
    Replaced,
    /// No server had the stream.
    Absent,
}

impl Tally {
    /// Returns the number of messages and consumers that are missing, or can be.
    pub fn lacking(&self) -> u64 {
        let messages = self.lacks.iter().map(|lack| lack.missing + lack.undecided);
        messages.sum::<u64>() + self.lost_consumers.len() as u64
    }
}
