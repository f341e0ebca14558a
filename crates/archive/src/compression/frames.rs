//! Reads S2 frames. A frame consists of its type, a length of three bytes, and its content: a masked CRC-32C and
//! the data, compressed or not.
//!
//! Standard S2 readers skip frames with an unknown type of 0x80 or above, and treat a truncated frame header as
//! the end. One flipped bit in a frame's type would then silently drop its data. Servers write only data frames
//! after the stream identifier, so this reader reports anything else as a defect.

use std::borrow::Cow;
use std::io::{self, Read};

use super::super::defect::{Defect, DefectKind};
use super::Chunk;

pub(super) const IDENTIFIER: u8 = 0xff;
/// Content of the identifier: S2, or Snappy, which S2 extends.
const NAMES: [&[u8]; 2] = [b"S2sTwO", b"sNaPpY"];
pub(super) const COMPRESSED: u8 = 0;
pub(super) const UNCOMPRESSED: u8 = 1;
pub(super) const HEADER_BYTES: usize = 4;
pub(super) const CRC_BYTES: usize = 4;
/// Maximum size of a frame's decoded data according to the S2 format.
pub(super) const MAX_DATA_BYTES: usize = 4 << 20;

/// Returns the checksum of a frame's decoded data, masked as in Snappy's framing format.
pub(super) fn checksum(data: &[u8]) -> u32 {
    crc32c::crc32c(data)
        .rotate_right(15)
        .wrapping_add(0xa282_ead8)
}

pub(super) struct Frames<R> {
    pub(super) input: R,
    verify: bool,
    pub(super) number: u64,
    pub(super) offset: u64,
}

impl<R: Read> Frames<R> {
    pub(super) fn new(input: R, verify: bool) -> Self {
        Self {
            input,
            verify,
            number: 0,
            offset: 0,
        }
    }

    pub(super) fn defect(&self, kind: DefectKind, detail: &str) -> Defect {
        let place = format!("frame {} at byte {}", self.number, self.offset);
        kind.at(place, detail)
    }

    fn truncated(&self, detail: &str) -> Chunk {
        Chunk {
            defects: vec![self.defect(DefectKind::Truncated, detail)],
            ..Chunk::default()
        }
    }

    fn next_frame(&mut self) -> io::Result<Option<Chunk>> {
        let (kind, length) = match self.read(HEADER_BYTES)?[..] {
            [] => return Ok(None),
            [kind, a, b, c] => (kind, u32::from_le_bytes([a, b, c, 0]) as usize),
            _ => return Ok(Some(self.truncated("truncated inside the frame header"))),
        };
        // The data has its own buffer, which becomes the chunk if it is not compressed.
        let crc = self.read(length.min(CRC_BYTES))?;
        let data = self.read(length.saturating_sub(CRC_BYTES))?;
        let chunk = if crc.len() + data.len() < length {
            self.truncated("truncated inside the frame")
        } else {
            self.decode(kind, &crc, data)
        };
        self.offset += (HEADER_BYTES + length) as u64;
        self.number += 1;
        Ok(Some(chunk))
    }

    /// Returns the next `count` bytes, or fewer at the end.
    fn read(&mut self, count: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(count.min(MAX_DATA_BYTES));
        self.input
            .by_ref()
            .take(count as u64)
            .read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// `crc` has the first bytes of the frame's content, and `data` the rest.
    fn decode(&self, kind: u8, crc: &[u8], data: Vec<u8>) -> Chunk {
        let mut chunk = Chunk::default();
        let mut report = |kind, detail: &str| chunk.defects.push(self.defect(kind, detail));
        if self.number == 0 && kind != IDENTIFIER {
            let detail = "the first frame is not an S2 stream identifier";
            report(DefectKind::Frame, detail);
        }
        match kind {
            IDENTIFIER if NAMES.contains(&[crc, &data].concat().as_slice()) => {}
            COMPRESSED | UNCOMPRESSED if crc.len() == CRC_BYTES => {
                let decoded = decode_data(kind, data.into());
                match &decoded {
                    Ok(bytes) if self.verify && checksum(bytes).to_le_bytes() != crc => {
                        let detail = "the checksum (CRC-32C) does not match";
                        report(DefectKind::FrameChecksum, detail);
                    }
                    Ok(_) => {}
                    Err(_) => report(DefectKind::Frame, "the data can't be decoded"),
                }
                chunk.bytes = decoded.unwrap_or_else(|zeros| zeros);
            }
            _ => {
                let length = crc.len() + data.len();
                let detail = format!("unexpected type {kind:#04x} of {length} bytes");
                report(DefectKind::Frame, &detail);
            }
        }
        chunk
    }
}

/// Decodes the data of a frame. If this fails but the decoded size is known, the error contains that many zeros,
/// so that the following content keeps its position.
pub(super) fn decode_data(kind: u8, data: Cow<'_, [u8]>) -> Result<Vec<u8>, Vec<u8>> {
    let length = match kind {
        UNCOMPRESSED => data.len(),
        _ => minlz::s2::decode_len(&data).map_or(usize::MAX, |(length, _)| length),
    };
    if length > MAX_DATA_BYTES {
        Err(Vec::new())
    } else if kind == UNCOMPRESSED {
        Ok(data.into_owned())
    } else {
        minlz::s2::decode(&data).map_err(|_| vec![0; length])
    }
}

impl<R: Read> Iterator for Frames<R> {
    type Item = io::Result<Chunk>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_frame().transpose()
    }
}

/// Decodes all frames in a buffer. Returns `None` if a frame is damaged or the result exceeds `max_bytes`.
pub(crate) fn decode_all(data: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    let mut all = Vec::new();
    for chunk in Frames::new(data, true) {
        let chunk = chunk.ok()?;
        if !chunk.defects.is_empty() || all.len() + chunk.bytes.len() > max_bytes {
            return None;
        }
        all.extend(chunk.bytes);
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn compress(content: &[u8]) -> Vec<u8> {
        let mut frames = Vec::new();
        minlz::s2::Writer::new(&mut frames)
            .write_all(content)
            .unwrap();
        frames
    }

    #[test]
    fn detects_truncation_at_every_length() {
        let frames = compress(&b"some content".repeat(20));
        assert_eq!(
            decode_all(&frames, 1 << 20).unwrap(),
            b"some content".repeat(20)
        );
        for length in 1..frames.len() {
            // A stream that ends after the identifier is valid and empty.
            let decoded = decode_all(&frames[..length], 1 << 20);
            assert!(
                decoded.is_none_or(|bytes| bytes.is_empty()),
                "truncated to {length}"
            );
        }
    }

    #[test]
    fn undecodable_data_is_replaced_by_zeros_of_the_same_length() {
        let content = b"0123456789".repeat(100);
        let mut frames = compress(&content);
        let last = frames.len() - 1;
        frames[last] = 0xff;
        let chunks: Vec<_> = Frames::new(&frames[..], true).map(Result::unwrap).collect();
        let length: usize = chunks.iter().map(|chunk| chunk.bytes.len()).sum();
        assert_eq!(length, content.len());
        assert_eq!(chunks.iter().flat_map(|chunk| &chunk.defects).count(), 1);
    }

    #[test]
    fn rejects_decoded_sizes_above_the_limit_of_s2() {
        // A frame of eight bytes with a decoded size of 4 GiB.
        let mut frames = vec![0xff, 6, 0, 0];
        frames.extend(NAMES[0]);
        frames.extend([0, 9, 0, 0, 1, 2, 3, 4, 0xff, 0xff, 0xff, 0xff, 0x0f]);
        assert!(decode_all(&frames, usize::MAX).is_none());
    }
}
