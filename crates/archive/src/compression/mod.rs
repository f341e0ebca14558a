//! Decompression and compression of archives: S2 frames, gzip, or none. The first bytes identify the compression.

mod frames;
mod gzip;
mod read_ahead;
mod resync;
mod write;

use std::io::{self, BufReader, Read};
use std::ops::Range;

use serde::Serialize;

use super::defect::{Defect, Defects, Level};
use super::error::{ArchiveError, Result};
use super::read_callback::ReadCallback;
use read_ahead::ReadAhead;

pub(super) use frames::decode_all;
pub(super) use resync::decode_intact;
pub(super) use write::FrameWriter;

/// Starting a thread would take longer than decoding an archive that is smaller than this.
const SMALL_ARCHIVE_BYTES: u64 = 128 << 10;
/// Larger reads bypass the buffer, so most of a frame is not copied through it.
const READ_BUFFER_BYTES: usize = 32 << 10;
/// The bytes that identify a file, up to the end of `ustar` in a tar.
const HEAD_BYTES: usize = 262;

/// The compression of an archive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    /// S2 frames, including those of Snappy, which S2 extends.
    S2,
    /// gzip, as in the `.tgz` files of older `nats` CLIs.
    Gzip,
    /// No compression.
    #[default]
    None,
}

impl Compression {
    fn detect(head: &[u8]) -> Self {
        if head.starts_with(&[0xff, 6, 0, 0]) {
            Self::S2
        } else if head.starts_with(&[0x1f, 0x8b]) {
            Self::Gzip
        } else {
            Self::None
        }
    }
}

/// Whether a file begins like a tar or a message archive. A frame without compression has these bytes later.
fn is_uncompressed(head: &[u8]) -> bool {
    head.starts_with(b"NATSARC") || head.ends_with(b"ustar")
}

/// A chunk of decoded content, and the defects that were found while decoding it.
#[derive(Debug, Default)]
struct Chunk {
    bytes: Vec<u8>,
    defects: Vec<Defect>,
    /// Whether the bytes are what remains of damaged frames. They can be wrong, and too few or too many.
    is_damaged: bool,
}

type Chunks = Box<dyn Iterator<Item = io::Result<Chunk>> + Send>;

/// Content that a [`Decoder`] has just consumed. It is valid until the decoder reads again.
pub(super) enum Span {
    /// A part of the decoder's buffer.
    Buffered(Range<usize>),
    /// Content from several chunks.
    Copied(Vec<u8>),
}

/// Reads the decoded content of an archive.
///
/// Decoding continues after damage if the content that follows can still be located. Callers must call
/// [`Decoder::take_defects`] before they rely on the content.
pub(super) struct Decoder {
    /// `None` after the last chunk, or an error.
    chunks: Option<Chunks>,
    buffer: Vec<u8>,
    /// Number of bytes of the buffer that were consumed.
    consumed: usize,
    defects: Vec<Defect>,
    bytes: u64,
    compression: Compression,
    on_decoded: Option<ReadCallback>,
    /// A damaged chunk, before which the content seems to end.
    held: Option<Chunk>,
    passes_damage: bool,
    /// The position after the last damaged chunk that was passed on.
    damage_end: Option<u64>,
}

impl Decoder {
    /// Detects the compression and starts decoding. The level decides whether the checksums of frames are verified.
    pub(super) fn start(input: impl Read + Send + 'static, level: Level) -> Result<Self> {
        Self::start_with(input, level, false)
    }

    /// Like [`Decoder::start`]. If it `resyncs`, the content ends at each damaged frame, until [`Decoder::skip_damage`] or
    /// [`Decoder::pass_damage`] is called.
    pub(super) fn start_with(
        input: impl Read + Send + 'static,
        level: Level,
        resyncs: bool,
    ) -> Result<Self> {
        let mut input = BufReader::with_capacity(READ_BUFFER_BYTES, input);
        let mut start = Vec::new();
        let mut limited = input.by_ref().take(SMALL_ARCHIVE_BYTES);
        limited.read_to_end(&mut start).map_err(failed())?;
        let is_small = limited.limit() > 0;
        let head = &start[..start.len().min(HEAD_BYTES)];
        let compression = match Compression::detect(head) {
            Compression::None if resyncs && !is_uncompressed(head) => Compression::S2,
            detected @ (Compression::S2 | Compression::Gzip | Compression::None) => detected,
        };
        let input = io::Cursor::new(start).chain(input);
        let verify = level >= Level::Checksums;
        let mut chunks: Chunks = match compression {
            Compression::S2 if resyncs => Box::new(resync::IntactFrames::new(input)),
            Compression::S2 => Box::new(frames::Frames::new(input, verify)),
            Compression::Gzip => Box::new(gzip::gzip_chunks(input)),
            Compression::None => Box::new(gzip::plain_chunks(input)),
        };
        if !is_small {
            let started = ReadAhead::start(chunks);
            chunks = Box::new(started.map_err(ArchiveError::io("starting a thread"))?);
        }
        Ok(Self {
            chunks: Some(chunks),
            buffer: Vec::new(),
            consumed: 0,
            defects: Vec::new(),
            bytes: 0,
            compression,
            on_decoded: None,
            held: None,
            passes_damage: false,
            damage_end: None,
        })
    }

    /// Returns the defects found since the last call.
    pub(super) fn take_defects(&mut self) -> Vec<Defect> {
        std::mem::take(&mut self.defects)
    }

    pub(super) fn with_callback(mut self, on_decoded: ReadCallback) -> Self {
        self.on_decoded = Some(on_decoded);
        self
    }

    pub(super) fn compression(&self) -> Compression {
        self.compression
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Continues after the damaged frame before which the content has ended. Returns whether there was one.
    pub(super) fn skip_damage(&mut self) -> bool {
        self.held.take().is_some()
    }

    /// Passes on what remains of damaged frames, for content with its own checksums.
    pub(super) fn pass_damage(&mut self) {
        self.passes_damage = true;
    }

    /// Returns the number of bytes that were consumed.
    pub(super) fn position(&self) -> u64 {
        (self.bytes).saturating_sub((self.buffer.len() - self.consumed) as u64)
    }

    /// Whether a damaged frame may have been passed on at or after a position.
    pub(super) fn has_damage_since(&self, position: u64) -> bool {
        self.damage_end.is_some_and(|end| position <= end)
    }

    /// Puts bytes back in front of the content.
    pub(super) fn unread(&mut self, bytes: &[u8]) {
        self.buffer = [bytes, &self.buffer[self.consumed..]].concat();
        self.consumed = 0;
    }

    /// Returns the buffered bytes, and waits for the next chunk if there are none. The result is empty only at the
    /// end of the archive.
    pub(super) fn fill(&mut self) -> Result<&[u8]> {
        while self.consumed == self.buffer.len() {
            let next = match self.held.take() {
                Some(held) => Some(held),
                None => self.next_chunk().map_err(failed())?,
            };
            let Some(mut next) = next else {
                return Ok(&[]);
            };
            // Damaged content can have a defect in every few bytes.
            let free = Defects::KEPT.saturating_sub(self.defects.len());
            self.defects.extend(next.defects.drain(..).take(free));
            if next.is_damaged && !self.passes_damage {
                self.held = Some(next);
                return Ok(&[]);
            }
            self.bytes += next.bytes.len() as u64;
            if next.is_damaged {
                self.damage_end = Some(self.bytes);
            }
            self.buffer = next.bytes;
            self.consumed = 0;
        }
        Ok(&self.buffer[self.consumed..])
    }

    fn next_chunk(&mut self) -> io::Result<Option<Chunk>> {
        let next = match self.chunks.as_mut().and_then(Iterator::next) {
            Some(Ok(next)) => next,
            end => {
                self.chunks = None;
                return end.transpose();
            }
        };
        if let Some(on_decoded) = &self.on_decoded {
            on_decoded(next.bytes.len() as u64)?;
        }
        Ok(Some(next))
    }

    /// Returns the next `count` bytes, or fewer at the end, without consuming them.
    pub(super) fn peek(&mut self, count: usize) -> Result<&[u8]> {
        if self.buffer.len() - self.consumed < count {
            let mut bytes = Vec::new();
            self.read_into(&mut bytes, count as u64)?;
            self.unread(&bytes);
        }
        let end = self.buffer.len().min(self.consumed + count);
        Ok(&self.buffer[self.consumed..end])
    }

    pub(super) fn consume(&mut self, count: usize) {
        self.consumed = self.buffer.len().min(self.consumed + count);
    }

    /// Consumes the next `count` bytes, without a copy if they are in one chunk. Returns `None` if the content ends before.
    pub(super) fn read_span(&mut self, count: usize) -> Result<Option<Span>> {
        let start = self.consumed;
        if count <= self.buffer.len() - start {
            self.consumed += count;
            return Ok(Some(Span::Buffered(start..self.consumed)));
        }
        let mut bytes = Vec::new();
        self.read_into(&mut bytes, count as u64)?;
        Ok((bytes.len() == count).then_some(Span::Copied(bytes)))
    }

    pub(super) fn content_of<'a>(&'a self, span: &'a Span) -> &'a [u8] {
        match span {
            Span::Buffered(range) => &self.buffer[range.clone()],
            Span::Copied(bytes) => bytes,
        }
    }

    /// Appends the next `count` bytes, or fewer at the end, and returns how many. The buffer grows only with bytes
    /// that were read, because a damaged `count` can be very large.
    pub(super) fn read_into(&mut self, into: &mut Vec<u8>, count: u64) -> Result<u64> {
        self.read_parts(count, |part| into.extend_from_slice(part))
    }

    /// Skips the next `count` bytes, or fewer at the end, and returns how many.
    pub(super) fn skip(&mut self, count: u64) -> Result<u64> {
        self.read_parts(count, |_| {})
    }

    fn read_parts(&mut self, count: u64, mut on_part: impl FnMut(&[u8])) -> Result<u64> {
        let mut read = 0;
        while read < count {
            let buffered = self.fill()?;
            if buffered.is_empty() {
                break;
            }
            let length = usize::try_from(count - read)
                .unwrap_or(usize::MAX)
                .min(buffered.len());
            on_part(&buffered[..length]);
            self.consume(length);
            read += length as u64;
        }
        Ok(read)
    }
}

fn failed() -> impl FnOnce(io::Error) -> ArchiveError {
    ArchiveError::io("reading the archive")
}
