//! Continues after a damaged S2 frame, at the next one whose checksum holds.
//!
//! A frame without compression can contain other frames, for example from a backup in an object store. So the length of a
//! damaged frame is believed, unless the frames that begin inside it continue beyond its end.

use std::io::{self, Read};

use super::super::defect::DefectKind;
use super::Chunk;
use super::frames::{
    COMPRESSED, CRC_BYTES, Frames, HEADER_BYTES, IDENTIFIER, MAX_DATA_BYTES, UNCOMPRESSED,
    checksum, decode_data,
};

const IDENTIFIER_BYTES: usize = 10;
/// How far one search reaches.
const SEARCH_BYTES: usize = 1 << 20;
/// The bytes whose checksum one search computes for frames that no other header follows. It keeps the time linear.
const SEARCH_BUDGET: usize = 128 << 20;
/// Frames of this size cost too little to count.
const SMALL_BYTES: usize = 16 << 10;

/// An input whose bytes stay until they are discarded.
struct Window<R> {
    input: R,
    bytes: Vec<u8>,
    /// The first byte that was not discarded.
    start: usize,
    /// The next byte for [`Read`], from `start`.
    cursor: usize,
}

impl<R: Read> Window<R> {
    /// Returns bytes, or fewer at the end.
    fn get(&mut self, at: usize, count: usize) -> io::Result<&[u8]> {
        let missing = (self.start + at + count).saturating_sub(self.bytes.len());
        if missing > 0 {
            (self.input.by_ref().take(missing as u64)).read_to_end(&mut self.bytes)?;
        }
        let rest = self.bytes.get(self.start + at..).unwrap_or_default();
        Ok(&rest[..count.min(rest.len())])
    }

    fn discard(&mut self, count: usize) {
        (self.start, self.cursor) = (self.start + count, 0);
        if self.start >= self.bytes.len() / 2 {
            self.bytes.drain(..self.start.min(self.bytes.len()));
            self.start = 0;
        }
    }
}

impl<R: Read> Read for Window<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let bytes = self.get(self.cursor, into.len())?;
        let count = bytes.len();
        into[..count].copy_from_slice(bytes);
        self.cursor += count;
        Ok(count)
    }
}

/// The type and the whole size of a frame.
#[derive(Clone, Copy)]
struct FrameHeader {
    kind: u8,
    size: usize,
}

impl FrameHeader {
    /// Returns nothing for a header that no writer creates.
    fn parse(header: u32) -> Option<Self> {
        let (kind, length) = (header.to_le_bytes()[0], usize::try_from(header >> 8).ok()?);
        let size = HEADER_BYTES + length;
        let has_data = (CRC_BYTES + 1..=CRC_BYTES + MAX_DATA_BYTES).contains(&length);
        let is_plausible = match kind {
            COMPRESSED | UNCOMPRESSED => has_data,
            _ => kind == IDENTIFIER && size == IDENTIFIER_BYTES,
        };
        is_plausible.then_some(Self { kind, size })
    }
}

/// Reads frames. Damaged ones become damaged chunks, with the bytes that may still be of use.
pub(super) struct IntactFrames<R> {
    frames: Frames<Window<R>>,
    /// Whether the next byte is only where the last search ended.
    is_searching: bool,
}

impl<R: Read> IntactFrames<R> {
    pub(super) fn new(input: R) -> Self {
        let window = Window {
            input,
            bytes: Vec::new(),
            start: 0,
            cursor: 0,
        };
        Self {
            frames: Frames::new(window, true),
            is_searching: false,
        }
    }

    fn get(&mut self, at: usize, count: usize) -> io::Result<&[u8]> {
        self.frames.input.get(at, count)
    }

    fn raw_header(&mut self, at: usize) -> io::Result<Option<u32>> {
        Ok(self
            .get(at, HEADER_BYTES)?
            .try_into()
            .ok()
            .map(u32::from_le_bytes))
    }

    fn header(&mut self, at: usize) -> io::Result<Option<FrameHeader>> {
        Ok(self.raw_header(at)?.and_then(FrameHeader::parse))
    }

    fn is_end(&mut self, at: usize) -> io::Result<bool> {
        Ok(self.get(at - 1, 2)?.len() == 1)
    }

    /// Whether a header or the end of the input is at a position.
    fn is_boundary(&mut self, at: usize) -> io::Result<bool> {
        Ok(self.header(at)?.is_some() || self.is_end(at)?)
    }

    /// Returns the data of a frame if its checksum holds.
    fn intact_data(&mut self, at: usize, header: FrameHeader) -> io::Result<Option<Vec<u8>>> {
        let frame = self.get(at, header.size)?;
        if frame.len() < header.size || header.kind == IDENTIFIER {
            return Ok(None);
        }
        let (crc, data) = frame[HEADER_BYTES..].split_at(CRC_BYTES);
        let holds = |data: &[u8]| checksum(data).to_le_bytes() == crc;
        Ok(match header.kind {
            UNCOMPRESSED => holds(data).then(|| data.to_vec()),
            _ => decode_data(header.kind, data.into())
                .ok()
                .filter(|data| holds(data)),
        })
    }

    fn is_intact(&mut self, at: usize) -> io::Result<bool> {
        match self.header(at)? {
            Some(header) => Ok(self.intact_data(at, header)?.is_some()),
            None => Ok(false),
        }
    }

    fn next_chunk(&mut self) -> io::Result<Option<Chunk>> {
        if self.get(0, 1)?.is_empty() {
            return Ok(None);
        }
        let (number, offset) = (self.frames.number, self.frames.offset);
        let header = self.header(0)?;
        if let Some(header) = header
            && let Some(chunk) = self.frames.next().transpose()?
            && chunk.defects.is_empty()
        {
            self.frames.input.discard(header.size);
            self.is_searching = false;
            return Ok(Some(chunk));
        }
        (self.frames.number, self.frames.offset) = (number, offset);
        let (mut chunk, size) = match self.is_searching {
            true => self.search(None)?,
            false => self.read_damaged(header)?,
        };
        let detail = format!("{size} bytes are damaged");
        (chunk.defects).push(self.frames.defect(DefectKind::Frame, &detail));
        self.frames.input.discard(size);
        (self.frames.number, self.frames.offset) = (number + 1, offset + size as u64);
        Ok(Some(chunk))
    }

    /// Returns what remains of the damaged frame at the start, and the distance to the next one.
    fn read_damaged(&mut self, header: Option<FrameHeader>) -> io::Result<(Chunk, usize)> {
        let intact = |bytes, size| {
            Ok((
                Chunk {
                    bytes,
                    ..Chunk::default()
                },
                size,
            ))
        };
        // Only the identifier is damaged, or what precedes it in a compressed block.
        if self.frames.number == 0 {
            for start in IDENTIFIER_BYTES..3 * IDENTIFIER_BYTES {
                if self.is_intact(start)? {
                    return intact(Vec::new(), start);
                }
            }
        }
        let raw = self.raw_header(0)?;
        let flipped = raw
            .iter()
            .flat_map(|raw| (0..u32::BITS).map(move |bit| raw ^ (1 << bit)));
        for original in flipped.filter_map(FrameHeader::parse) {
            if self.is_boundary(original.size)?
                && let Some(data) = self.intact_data(0, original)?
            {
                return intact(data, original.size);
            }
        }
        let Some(header) = header.filter(|header| header.kind != IDENTIFIER) else {
            return self.search(None);
        };
        if !self.is_intact(header.size)? && !self.is_end(header.size)? {
            return self.search(Some(header));
        }
        let data = &self.get(0, header.size)?[HEADER_BYTES + CRC_BYTES..];
        let bytes = decode_data(header.kind, data.into()).unwrap_or_else(|_| data.to_vec());
        Ok((damaged(bytes), header.size))
    }

    /// Searches for the next intact frame. `damaged` is the header at the start, if it is plausible.
    fn search(&mut self, header: Option<FrameHeader>) -> io::Result<(Chunk, usize)> {
        let covered = header.map_or(0, |header| header.size);
        let limit = self.get(0, covered.max(SEARCH_BYTES))?.len();
        let (mut budget, mut found) = (SEARCH_BUDGET, None);
        for at in 1..limit {
            let Some(candidate) = self.header(at)? else {
                continue;
            };
            if candidate.size > SMALL_BYTES && !self.is_boundary(at + candidate.size)? {
                let Some(rest) = budget.checked_sub(candidate.size) else {
                    continue;
                };
                budget = rest;
            }
            if self.intact_data(at, candidate)?.is_some()
                && self.continues_beyond(at, covered, &mut budget)?
            {
                found = Some(at);
                break;
            }
        }
        self.is_searching = found.is_none();
        let size = found.unwrap_or(limit);
        let start = header.map_or(0, |_| HEADER_BYTES + CRC_BYTES).min(size);
        Ok((damaged(self.get(start, size - start)?.to_vec()), size))
    }

    /// Whether the headers from a position lead to an intact frame that ends after `end`.
    fn continues_beyond(
        &mut self,
        mut at: usize,
        end: usize,
        budget: &mut usize,
    ) -> io::Result<bool> {
        while let Some(header) = self.header(at)? {
            if at + header.size > end {
                return self.is_intact(at);
            }
            let Some(rest) = budget.checked_sub(HEADER_BYTES) else {
                break;
            };
            (at, *budget) = (at + header.size, rest);
        }
        Ok(false)
    }
}

fn damaged(bytes: Vec<u8>) -> Chunk {
    Chunk {
        bytes,
        defects: Vec::new(),
        is_damaged: true,
    }
}

impl<R: Read> Iterator for IntactFrames<R> {
    type Item = io::Result<Chunk>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_chunk().transpose()
    }
}

/// Decodes the frames in a buffer up to `max_bytes`, with what remains of damaged ones. Also returns whether any is intact.
pub(crate) fn decode_intact(data: &[u8], max_bytes: usize) -> (Vec<u8>, bool) {
    let (mut all, mut has_frames) = (Vec::new(), false);
    for chunk in IntactFrames::new(data).map_while(Result::ok) {
        if all.len() + chunk.bytes.len() > max_bytes {
            break;
        }
        has_frames |= !chunk.is_damaged && !chunk.bytes.is_empty();
        all.extend(chunk.bytes);
    }
    (all, has_frames)
}
