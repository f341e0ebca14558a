//! What a tally has counted.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use lifeboat_client::internal::option_words;

/// The result for one stream.
#[derive(Debug, Clone)]
pub enum Count {
    Taken(Box<Tally>),
    /// It was not tried, for this reason.
    Omitted(String),
    Failed(String),
}

/// The messages of a stream after its recovery. A message that several sources have counts once.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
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
    /// Another disk or backup of a salvage proves their deletion.
    pub deleted: u64,
    pub lacks: Vec<Lack>,
    /// The finished jobs for which a count of deliveries is the only evidence, as undecided ones. A worker can have rejected them.
    pub unconfirmed: Vec<Lack>,
    /// Sequences that are damaged in all sources of a salvage.
    pub destroyed: u64,
    /// The settings that differ from those before the recovery.
    pub changed_settings: Vec<String>,
    /// The consumers that the stream had before the recovery, and lacks now.
    pub lost_consumers: Vec<String>,
    /// For each consumer, the messages that it is known to have finished and will receive again.
    pub repeats: BTreeMap<String, u64>,
    /// The sources that could not be read, each with the reason.
    pub unread: Vec<String>,
    /// The mirrors and upstreams that were left out, each with the reason.
    pub uncompared: Vec<String>,
}

/// The messages that a source has and the stream lacks, without a reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lack {
    pub kind: SourceKind,
    /// A backup or disk that has them. An upstream is not saved.
    pub directory: Option<PathBuf>,
    pub missing: u64,
    /// They can be missing too, such as jobs that a worker may have finished.
    pub undecided: u64,
    /// The first and the last of both kinds, in that source.
    pub sequences: RangeInclusive<u64>,
}

/// A message is counted for the first kind that has it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SourceKind {
    /// The stream as it was before a restore.
    Replaced,
    Backup,
    /// The recovery has made it, from a disk or from a running server.
    Salvage,
    Mirror(String),
    /// The stream is a mirror of this one, or has it as a source.
    Upstream(String),
}

impl Count {
    /// Returns the number of messages and consumers that are known to be missing, or can be.
    pub fn lacking(&self) -> u64 {
        let Self::Taken(tally) = self else { return 0 };
        let messages = tally.lacks.iter().map(|lack| lack.missing + lack.undecided);
        messages.sum::<u64>() + tally.destroyed + tally.lost_consumers.len() as u64
    }

    /// Whether the stream or one of its sources could not be read.
    pub fn has_failed(&self) -> bool {
        match self {
            Self::Taken(tally) => !tally.unread.is_empty(),
            Self::Omitted(_) => false,
            Self::Failed(_) => true,
        }
    }
}

impl Tally {
    /// Returns the directories that it names.
    pub fn directories_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let lacks = self.lacks.iter_mut().chain(&mut self.unconfirmed);
        lacks.flat_map(|lack| &mut lack.directory)
    }
}

impl Lack {
    /// Returns the options with which `republish` takes its messages from its directory.
    pub fn republish_options(&self, stream: &str) -> Vec<String> {
        let options = [
            option_words("--stream", stream),
            option_words("--from", &self.sequences.start().to_string()),
            option_words("--to", &self.sequences.end().to_string()),
        ];
        options.concat()
    }
}

impl SourceKind {
    /// Whether it is another stream, whose settings and consumers say nothing about this one.
    pub(super) fn is_relative(&self) -> bool {
        matches!(self, Self::Mirror(_) | Self::Upstream(_))
    }
}
