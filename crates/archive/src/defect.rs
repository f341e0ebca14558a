//! The defects of a backup. The kind of a defect determines its severity.

use std::fmt;

use serde::Serialize;

use lifeboat_model::internal::finding::{Finding, Findings, Topic, topics};

/// The level of a check. Each level includes the levels before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// All parts exist, are readable and are in the expected order.
    Structure,
    /// The checksums of frames, records, metadata and indexes match.
    Checksums,
    /// The contents match the counts and sequences that the backup states.
    #[default]
    Content,
}

/// The severity of a defect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Information. The backup is sound.
    Note,
    /// The contents are sound, but something that the stream had is missing.
    Missing,
    /// A part may be sound, but this release can't read it.
    Unsupported,
    /// The content differs from what was written.
    Damage,
}

/// The kind of a defect. The names in reports are stable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum DefectKind {
    /// An S2 frame is invalid or can't be decoded.
    Frame,
    /// The content is truncated inside a frame, a file or a record.
    Truncated,
    /// The closing zeros of a tar, or the closing entry of a message archive, are missing.
    NotClosed,
    /// Data follows the end.
    TrailingData,
    /// A tar entry that servers do not write: an invalid header, a link, or a path outside of the stream's
    /// directory.
    Entry,
    /// A file that servers do not write.
    UnexpectedFile,
    /// Invalid metadata of the stream, a consumer or the backup.
    Metadata,
    /// A length or number exceeds the limits of servers.
    TooLarge,
    /// The lengths in a block's record contradict each other.
    Record,
    /// The archive contains a file, a block or a consumer twice.
    Duplicate,
    /// A block that the index lists is missing.
    MissingBlock,
    /// The server wrote an error instead of content (`errors.txt`).
    ServerError,
    /// The CRC-32C of an S2 frame, or the CRC-32 of a gzip file, does not match.
    FrameChecksum,
    /// The HighwayHash of a record does not match.
    RecordChecksum,
    /// `meta.sum` does not match `meta.inf`.
    MetadataChecksum,
    /// The checksum of `index.db` does not match.
    IndexChecksum,
    /// The backup differs from the one that its manifest describes.
    Manifest,
    /// Sequences or blocks are not in ascending order.
    SequenceOrder,
    /// A message is outside of the stream's first and last sequence.
    SequenceOutOfRange,
    /// The archive contains more messages, or another number of consumers, than it states.
    Count,
    /// A consumer in a server's store is ahead of its stream, which lost its last messages.
    ConsumerAhead,
    /// The positions of a consumer contradict each other.
    ConsumerState,
    /// The backup contains fewer messages than the stream had.
    FewerMessages,
    /// The backup contains fewer streams than the account had.
    FewerStreams,
    /// The backup contains fewer consumers than the stream had.
    FewerConsumers,
    /// The stream had more consumers than the archive contains. They may have been ephemeral: servers count consumers with
    /// memory storage, but do not archive them.
    UnsavedConsumers,
    /// Malformed headers: a client sent them, or their length is damaged.
    MalformedHeaders,
    /// A subject with an empty token or white space, which NATS clients can't publish to: the stream's subject
    /// transform or MQTT created it, or its length is damaged.
    InvalidSubject,
    /// The messages per subject differ from those in the index: the length of a subject is damaged, or the server
    /// miscounted.
    SubjectMismatch,
    /// A consumer without a state. After a restore it starts from the beginning.
    NoConsumerState,
    /// A consumer was saved later than the messages. A restore resets it to the end of the stream.
    ConsumerSavedLater,
    /// The index was not written together with the last block.
    IndexMismatch,
    /// The index is missing. Servers rebuild it from the blocks.
    NoIndex,
    /// The manifest is missing, so the backup can't be proven complete.
    NoManifest,
    /// A message archive has the file name of a tar. The `nats` CLI named the archives of 2.15 servers like this
    /// until it supported the format (jsm.go#852).
    ArchiveName,
    /// A file or an entry has a format that this release does not know, such as that of a later server.
    LaterFormat,
}

/// Maximum length of a place or description, in bytes.
const MAX_TEXT: usize = 4 << 10;

impl DefectKind {
    /// Creates a defect of this kind.
    pub fn at(self, place: impl Into<String>, detail: impl Into<String>) -> Defect {
        let (severity, level) = self.classify();
        Defect {
            kind: self,
            severity,
            level,
            place: shorten(place.into()),
            detail: shorten(detail.into()),
            recorded: None,
        }
    }

    /// Creates the defect for something that a backup has recorded as missing.
    pub(crate) fn of_lack(self, place: &str, lack: &Finding) -> Defect {
        Defect {
            recorded: Some(Box::new(lack.topic)),
            ..self.at(place, &lack.text)
        }
    }

    /// Returns the severity, and the level of the checks that find the defect.
    fn classify(self) -> (Severity, Level) {
        match self {
            Self::NoIndex
            | Self::NoManifest
            | Self::ArchiveName
            | Self::MalformedHeaders
            | Self::InvalidSubject
            | Self::UnexpectedFile => (Severity::Note, Level::Structure),
            Self::IndexMismatch
            | Self::NoConsumerState
            | Self::UnsavedConsumers
            | Self::ConsumerSavedLater
            | Self::SubjectMismatch => (Severity::Note, Level::Content),
            Self::FewerMessages
            | Self::FewerStreams
            | Self::FewerConsumers
            | Self::ConsumerAhead => (Severity::Missing, Level::Content),
            Self::LaterFormat => (Severity::Unsupported, Level::Structure),
            Self::Frame
            | Self::Truncated
            | Self::NotClosed
            | Self::TrailingData
            | Self::Entry
            | Self::Metadata
            | Self::TooLarge
            | Self::Record
            | Self::Duplicate
            | Self::MissingBlock
            | Self::ServerError => (Severity::Damage, Level::Structure),
            Self::FrameChecksum
            | Self::RecordChecksum
            | Self::MetadataChecksum
            | Self::IndexChecksum
            | Self::Manifest => (Severity::Damage, Level::Checksums),
            Self::SequenceOrder | Self::SequenceOutOfRange | Self::Count | Self::ConsumerState => {
                (Severity::Damage, Level::Content)
            }
        }
    }
}

/// Shortens text that may come from a damaged archive.
fn shorten(mut text: String) -> String {
    if text.len() > MAX_TEXT {
        text.truncate(text.floor_char_boundary(MAX_TEXT));
        text.push('…');
    }
    text
}

/// A defect of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Defect {
    /// Kind of the defect.
    pub kind: DefectKind,
    /// Severity of the defect.
    pub severity: Severity,
    /// Level of the check that found it.
    pub level: Level,
    /// Location, such as `block 7` or `frame 12 at byte 8123`.
    pub place: String,
    /// Description.
    pub detail: String,
    /// The topic under which the backup has recorded it.
    #[serde(skip)]
    recorded: Option<Box<Topic>>,
}

impl Defect {
    /// Returns the topic of a part that is missing.
    pub fn topic(&self) -> Topic {
        *self
            .recorded
            .as_deref()
            .unwrap_or(&topics::INCOMPLETE_BACKUP)
    }

    /// Creates the defect of a part that this release can't read. `evidence` is a clause such as "it has version 9".
    pub(crate) fn later_format(place: impl Into<String>, evidence: impl fmt::Display) -> Self {
        DefectKind::LaterFormat.at(place, format!("{evidence}; upgrade Lifeboat"))
    }

    /// Whether the part may be sound, but can't be read.
    pub fn is_unsupported(&self) -> bool {
        self.severity == Severity::Unsupported
    }

    /// Whether the content differs from what was written.
    pub fn is_damage(&self) -> bool {
        self.severity == Severity::Damage
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.detail)
    }
}

/// The defects of a backup. All are counted. The first [`Defects::KEPT`] are kept, with notes only as far as there is space.
#[derive(Debug, Clone, Default)]
pub struct Defects {
    kept: Vec<Defect>,
    /// Number of notes among them.
    notes: usize,
    first_damage: Option<Defect>,
    total: u64,
    worst: Option<Severity>,
}

impl Defects {
    /// Maximum number of defects that are kept. A damaged archive can have one for every message.
    pub const KEPT: usize = 1000;

    /// Adds a defect.
    pub fn push(&mut self, defect: Defect) {
        self.total += 1;
        self.worst = self.worst.max(Some(defect.severity));
        if self.first_damage.is_none() && defect.is_damage() {
            self.first_damage = Some(defect.clone());
        }
        self.keep(defect);
    }

    fn keep(&mut self, defect: Defect) {
        let is_note = defect.severity == Severity::Note;
        if self.kept.len() == Self::KEPT {
            if is_note || self.notes == 0 {
                return;
            }
            let is_note = |kept: &Defect| kept.severity == Severity::Note;
            if let Some(last) = self.kept.iter().rposition(is_note) {
                self.kept.remove(last);
                self.notes -= 1;
            }
        }
        self.notes += usize::from(is_note);
        self.kept.push(defect);
    }

    /// Adds all defects of another list, including those that it only counted.
    pub fn append(&mut self, other: &Self) {
        other
            .kept
            .iter()
            .cloned()
            .for_each(|defect| self.keep(defect));
        self.total += other.total;
        self.worst = self.worst.max(other.worst);
        if self.first_damage.is_none() {
            self.first_damage.clone_from(&other.first_damage);
        }
    }

    /// Returns the defects that were kept, in the order in which they were found.
    pub fn kept(&self) -> &[Defect] {
        &self.kept
    }

    /// Returns the kept defects that are more than notes.
    pub fn serious(&self) -> impl Iterator<Item = &Defect> {
        let defects = self.kept.iter();
        defects.filter(|defect| defect.severity > Severity::Note)
    }

    /// Returns the kept defects of the parts that are missing.
    pub fn of_missing_parts(&self) -> impl Iterator<Item = &Defect> {
        self.kept
            .iter()
            .filter(|defect| defect.severity == Severity::Missing)
    }

    /// Describes the parts that are missing.
    pub fn missing(&self) -> Findings {
        let defects = self.of_missing_parts();
        defects
            .map(|defect| Finding::new(defect.topic(), defect.to_string()))
            .collect()
    }

    /// Returns the kept defects of the parts that this release can't read.
    pub fn unsupported(&self) -> impl Iterator<Item = &Defect> {
        self.kept.iter().filter(|defect| defect.is_unsupported())
    }

    /// Returns the number of defects of all severities.
    pub fn total(&self) -> u64 {
        self.total
    }

    /// Returns the highest severity, or `None` without defects.
    pub fn worst(&self) -> Option<Severity> {
        self.worst
    }

    /// Returns the first damage.
    pub fn first_damage(&self) -> Option<&Defect> {
        self.first_damage.as_ref()
    }
}

impl Extend<Defect> for Defects {
    fn extend<T: IntoIterator<Item = Defect>>(&mut self, defects: T) {
        defects.into_iter().for_each(|defect| self.push(defect));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_kept_in_place_of_notes() {
        let mut defects = Defects::default();
        let note = || DefectKind::UnexpectedFile.at("x", "y");
        defects.extend((0..=Defects::KEPT).map(|_| note()));
        defects.push(DefectKind::Record.at("x", "y"));
        assert_eq!(defects.kept().len(), Defects::KEPT);
        assert_eq!(defects.serious().count(), 1);
        assert_eq!(defects.total(), Defects::KEPT as u64 + 2);
    }
}
