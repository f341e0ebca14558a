//! Opens the archive of a stream, in either format, from a file, a directory or memory.

use std::fmt;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::{Buf as _, Bytes};

use super::block_archive::{self, DirectoryFiles, TarFiles};
use super::compression::{Compression, Decoder};
use super::defect::Level;
use super::encryption::StoreKeys;
use super::error::{ArchiveError, Result};
use super::layout::ArchiveFormat;
use super::message::Message;
use super::message_archive;
use super::read_callback::{CountingReader, ReadCallback};
use super::resync::{Resync, SkippingReader};
use super::supplement::Supplement;
use super::visitor::{Item, VisitResult, VisitStop, Visitor};
use lifeboat_model::internal::Sequences;

/// The archive of one stream. It can be read several times.
#[derive(Clone)]
pub struct Archive {
    source: Source,
    on_read: Option<ReadCallback>,
    supplement: Option<Arc<Supplement>>,
    keys: StoreKeys,
    resync: Option<Resync>,
    /// First sequence of the stream when its backup began, or 0 if unknown.
    pub(super) first_sequence: u64,
    /// The size of the largest message, including deleted ones, once a scan has read all of them.
    pub(super) largest_message: Arc<OnceLock<u64>>,
    /// See [`Archive::may_hide_subjects`].
    pub(super) may_hide_subjects: Arc<OnceLock<bool>>,
}

#[derive(Clone)]
enum Source {
    /// A file with a tar or a message archive, compressed or not.
    File(PathBuf),
    /// A stream's directory, in a server's store or extracted from a tar.
    Directory(PathBuf),
    /// The content of a file.
    Memory(Bytes),
    /// Only messages, which can't be scanned.
    Messages(Arc<dyn MessageSource>),
}

/// Messages that come from several archives.
pub(super) trait MessageSource: Send + Sync {
    /// Reads the messages with the given sequences, in ascending order.
    fn read(
        &self,
        live: Option<&Sequences>,
        on_message: &mut dyn FnMut(&Message<'_>) -> VisitResult,
    ) -> Result<()>;
}

/// An opened archive, at its beginning.
pub(super) enum ArchiveReader {
    Directory(Box<DirectoryFiles>),
    Tar(Decoder),
    Messages(Decoder),
}

impl fmt::Debug for Archive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Source::File(path) | Source::Directory(path) => {
                write!(f, "Archive({})", path.display())
            }
            Source::Memory(bytes) => write!(f, "Archive({} bytes)", bytes.len()),
            Source::Messages(_) => f.write_str("Archive(merged)"),
        }
    }
}

impl Archive {
    /// Opens the archive in a file or in a stream's directory, without reading it.
    ///
    /// # Errors
    /// Fails if the path does not exist or is not accessible.
    pub fn open(path: &Path) -> Result<Self> {
        let failed = ArchiveError::io(format!("opening {}", path.display()));
        let kind = fs::metadata(path).map_err(failed)?;
        let source = if kind.is_dir() {
            Source::Directory(path.to_owned())
        } else {
            Source::File(path.to_owned())
        };
        Ok(Self::new(source))
    }

    fn new(source: Source) -> Self {
        Self {
            source,
            on_read: None,
            supplement: None,
            keys: StoreKeys::default(),
            resync: None,
            first_sequence: 0,
            largest_message: Arc::default(),
            may_hide_subjects: Arc::default(),
        }
    }

    /// Returns the archive with this content.
    pub fn in_memory(bytes: impl Into<Bytes>) -> Self {
        Self::new(Source::Memory(bytes.into()))
    }

    pub(super) fn of_messages(source: impl MessageSource + 'static) -> Self {
        Self::new(Source::Messages(Arc::new(source)))
    }

    /// Sets the keys for a stream's directory that is encrypted at rest. Archives of such streams are not encrypted.
    #[must_use]
    pub fn with_keys(self, keys: &StoreKeys) -> Self {
        let keys = keys.clone();
        Self { keys, ..self }
    }

    /// Continues after damage at the next frame, header, record or entry that is intact.
    #[must_use]
    pub(super) fn resyncing(self, resync: Resync) -> Self {
        let resync = Some(resync);
        Self { resync, ..self }
    }

    /// Sets the first sequence that the stream had when the backup began. Blocks also contain earlier messages,
    /// which had already been removed.
    #[must_use]
    pub fn starting_at(self, first_sequence: u64) -> Self {
        Self {
            first_sequence,
            ..self
        }
    }

    /// Returns the same archive with a callback for the number of bytes read. The reading thread calls it.
    #[must_use]
    pub fn with_read_callback(&self, on_read: Option<&ReadCallback>) -> Self {
        Self {
            on_read: on_read.cloned(),
            ..self.clone()
        }
    }

    /// Returns the same archive with additional messages. [`Archive::messages`] reads both; a scan ignores them.
    #[must_use]
    pub fn with_supplement(&self, supplement: Supplement) -> Self {
        Self {
            supplement: Some(Arc::new(supplement)),
            ..self.clone()
        }
    }

    /// Returns the format of the archive, which its first bytes identify.
    ///
    /// # Errors
    /// Fails if the archive can't be read.
    pub fn format(&self) -> Result<ArchiveFormat> {
        self.open_reader(Level::Structure)
            .map(|reader| reader.format())
    }

    /// Reads the messages with the given sequences, in ascending order. Without sequences it reads all messages in
    /// the archive: in a message archive these are the live messages, in a block archive also deleted ones.
    ///
    /// # Errors
    /// Fails at the first damage, and returns the errors of `on_message`.
    pub fn messages(
        &self,
        live: Option<&Sequences>,
        on_message: &mut dyn FnMut(&Message<'_>) -> VisitResult,
    ) -> Result<()> {
        self.read_messages(live, true, on_message)
    }

    /// Returns the size of the largest of these messages, headers included, if it exceeds `limit`. After a scan, the
    /// archive is only read again if it contains such a message.
    ///
    /// # Errors
    /// Fails at the first damage.
    pub fn largest_message_above(&self, limit: u64, live: &Sequences) -> Result<Option<u64>> {
        let mut largest = 0;
        let known = self.largest_message.get();
        if known.is_none_or(|known| *known > limit) {
            self.messages(Some(live), &mut |message| {
                largest = largest.max(message.published_bytes());
                Ok(())
            })?;
        }
        Ok((largest > limit).then_some(largest))
    }

    /// Whether a scan has found an index with which servers may not find a stored message by its subject.
    ///
    /// Servers up to 2.12 save only the first block of a subject with one message. After removals, that can be the block of a
    /// removed message (nats-server#8254, #8285).
    pub fn may_hide_subjects(&self) -> bool {
        self.may_hide_subjects.get() == Some(&true)
    }

    /// Reads the messages with the given sequences and skips damaged parts of the archive.
    ///
    /// # Errors
    /// Fails if the archive can't be read at all, and returns the errors of `on_message`.
    pub fn readable_messages(
        &self,
        live: &Sequences,
        on_message: &mut dyn FnMut(&Message<'_>) -> VisitResult,
    ) -> Result<()> {
        self.read_messages(Some(live), false, on_message)
    }

    fn read_messages(
        &self,
        live: Option<&Sequences>,
        stop_at_damage: bool,
        on_message: &mut dyn FnMut(&Message<'_>) -> VisitResult,
    ) -> Result<()> {
        if let Source::Messages(source) = &self.source {
            return source.read(live, on_message);
        }
        let is_live = |sequence| live.is_none_or(|live| live.contains(sequence));
        let supplement = self.supplement.as_ref();
        let mut supplement = supplement.map(|supplement| supplement.reader(live));
        let mut visitor = |item: Item<'_>| {
            if let Item::Message(message) = &item
                && is_live(message.sequence)
            {
                let visited = match &mut supplement {
                    Some(added) => added.read_with(message, on_message),
                    None => on_message(message),
                };
                if visited.is_err() {
                    supplement = None;
                }
                return visited;
            }
            if let Item::Defect(defect) = item
                && stop_at_damage
                && (defect.is_damage() || defect.is_unsupported())
            {
                return Err(ArchiveError::from(defect).into());
            }
            Ok(())
        };
        self.walk(&mut visitor)?;
        match supplement.map(|mut added| added.read_before(u64::MAX, on_message)) {
            Some(Err(VisitStop::Error(error))) => Err(error),
            Some(Ok(()) | Err(VisitStop::EndedEarly)) | None => Ok(()),
        }
    }

    /// Reads the archive to its end, checks all checksums, and passes everything in it to the visitor.
    pub(super) fn walk(&self, visitor: &mut Visitor<'_>) -> Result<()> {
        let mut reader = self.open_reader(Level::Checksums)?;
        reader.walk(Level::Checksums, self.resync.as_ref(), visitor)
    }

    /// Opens the archive and detects its format and compression.
    pub(super) fn open_reader(&self, level: Level) -> Result<ArchiveReader> {
        let resyncs = self.resync.is_some();
        let input: Box<dyn Read + Send> = match &self.source {
            Source::Directory(path) => {
                let files = DirectoryFiles::open(path, self.on_read.clone(), &self.keys, resyncs)?;
                return Ok(ArchiveReader::Directory(Box::new(files)));
            }
            Source::File(path) => {
                let failed = || ArchiveError::io(format!("opening {}", path.display()));
                let file = lifeboat_files::open(path).map_err(failed())?;
                match resyncs {
                    true => Box::new(SkippingReader::of_file(file).map_err(failed())?),
                    false => Box::new(file),
                }
            }
            Source::Memory(bytes) => Box::new(bytes.clone().reader()),
            Source::Messages(_) => {
                return Err(ArchiveError::unsupported(
                    "scanning",
                    "the messages are merged",
                ));
            }
        };
        let decoder = Decoder::start_with(self.count_reads(input), level, resyncs)?;
        match &self.resync {
            Some(resync) => ArchiveReader::resyncing(decoder, resync.format),
            None => ArchiveReader::new(decoder),
        }
    }

    fn count_reads<R: Read>(&self, input: R) -> CountingReader<R> {
        CountingReader::new(input, self.on_read.clone())
    }
}

impl ArchiveReader {
    /// Detects the format of decoded content.
    pub(super) fn new(mut decoder: Decoder) -> Result<Self> {
        const TAR_HEADER_BYTES: usize = 512;
        let head = decoder.peek(TAR_HEADER_BYTES)?;
        if head.starts_with(message_archive::MAGIC) {
            decoder.consume(message_archive::MAGIC.len());
            return Ok(Self::Messages(decoder));
        }
        message_archive::reject_later_version(head)?;
        let is_tar = head.len() < TAR_HEADER_BYTES
            || head[257..].starts_with(b"ustar")
            || head.iter().all(|byte| *byte == 0);
        if !is_tar && decoder.compression() == Compression::None {
            let what = "this file";
            let detail = "it is neither S2, gzip, a message archive nor a tar";
            return Err(ArchiveError::unsupported(what, detail));
        }
        Ok(Self::Tar(decoder))
    }

    /// Like [`ArchiveReader::new`]. Content whose first frame is damaged has the format `assumed`.
    fn resyncing(mut decoder: Decoder, assumed: ArchiveFormat) -> Result<Self> {
        let head = decoder.peek(message_archive::MAGIC.len())?;
        if head == message_archive::MAGIC || (head.is_empty() && assumed == ArchiveFormat::Message)
        {
            decoder.consume(message_archive::MAGIC.len());
            return Ok(Self::Messages(decoder));
        }
        message_archive::reject_later_version(head)?;
        decoder.pass_damage();
        Ok(Self::Tar(decoder))
    }

    /// Reads the archive to its end and passes everything in it to the visitor. A visitor that needs no further
    /// contents is a success.
    pub(super) fn walk(
        &mut self,
        level: Level,
        resync: Option<&Resync>,
        visitor: &mut Visitor<'_>,
    ) -> Result<()> {
        let result = match self {
            Self::Directory(files) => {
                block_archive::walk(&mut **files, true, level, resync, visitor)
            }
            Self::Tar(decoder) => {
                let mut files = match resync {
                    Some(_) => TarFiles::resyncing(decoder),
                    None => TarFiles::new(decoder),
                };
                block_archive::walk(&mut files, false, level, resync, visitor)
            }
            Self::Messages(decoder) => message_archive::walk(decoder, resync.is_some(), visitor),
        };
        match result {
            Ok(()) | Err(VisitStop::EndedEarly) => Ok(()),
            Err(VisitStop::Error(error)) => Err(error),
        }
    }

    pub(super) fn format(&self) -> ArchiveFormat {
        match self {
            Self::Directory(_) | Self::Tar(_) => ArchiveFormat::Block,
            Self::Messages(_) => ArchiveFormat::Message,
        }
    }

    pub(super) fn compression(&self) -> Compression {
        match self {
            Self::Directory(_) => Compression::None,
            Self::Tar(decoder) | Self::Messages(decoder) => decoder.compression(),
        }
    }

    /// Returns the number of bytes read so far, after decompression.
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::Directory(files) => files.bytes(),
            Self::Tar(decoder) | Self::Messages(decoder) => decoder.bytes(),
        }
    }
}
