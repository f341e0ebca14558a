//! Compressed blocks, from streams with `compression: s2`.
//!
//! A compressed block begins with `cmp`, one byte for the algorithm and the original size as a varint. S2 frames
//! with the block follow, except for its last eight bytes. These are the hash of the last record and are appended
//! without compression (`CompressionInfo`, `StoreCompression.Compress` in `filestore.go`).

use std::borrow::Cow;

use super::super::compression::{decode_all, decode_intact};
use super::super::cursor::Cursor;
use super::super::defect::{Defect, DefectKind};

const MAGIC: &[u8] = b"cmp";
const S2: u8 = 1;
const HASH_BYTES: usize = 8;
/// Maximum size after decompression. Blocks have at most 8 MiB and one record of 32 MiB.
const MAX_BLOCK_BYTES: u64 = 64 << 20;

/// Returns the records of a block and decompresses them if necessary.
pub(super) fn decompress<'a>(content: &'a [u8], place: &str) -> Result<Cow<'a, [u8]>, Defect> {
    let Some([algorithm, rest @ ..]) = content.strip_prefix(MAGIC) else {
        return Ok(Cow::Borrowed(content));
    };
    let mut cursor = Cursor::new(rest);
    let size = cursor.uvarint();
    let Some((frames, hash)) = cursor.rest().split_last_chunk::<HASH_BYTES>() else {
        return Err(DefectKind::Truncated.at(place, "truncated"));
    };
    if *algorithm != S2 {
        let detail = format!("unknown compression algorithm {algorithm}");
        // S2 frames show that the byte of the algorithm is damaged.
        let max_bytes = usize::try_from(MAX_BLOCK_BYTES).unwrap_or(usize::MAX);
        let (_, has_frames) = decode_intact(frames, max_bytes);
        return Err(if *algorithm > S2 && !has_frames {
            Defect::later_format(place, detail)
        } else {
            DefectKind::Record.at(place, detail)
        });
    }
    let Some(size) = size.filter(|size| *size <= MAX_BLOCK_BYTES) else {
        let detail = "its size after decompression exceeds the limit of 64 MiB";
        return Err(DefectKind::TooLarge.at(place, detail));
    };
    let max_bytes = usize::try_from(size).unwrap_or(usize::MAX);
    let Some(mut records) = decode_all(frames, max_bytes) else {
        return Err(DefectKind::FrameChecksum.at(place, "its compressed data can't be decoded"));
    };
    records.extend(hash);
    Ok(Cow::Owned(records))
}

/// Returns what remains of a block that may be compressed and is damaged, or nothing if it has no intact frame and does not
/// begin like a compressed block.
pub(super) fn decompress_intact(content: &[u8]) -> Option<Vec<u8>> {
    let (frames, hash) = content.split_last_chunk::<HASH_BYTES>()?;
    let max_bytes = usize::try_from(MAX_BLOCK_BYTES).unwrap_or(usize::MAX);
    let (mut records, has_frames) = decode_intact(frames, max_bytes);
    records.extend(hash);
    (has_frames || content.starts_with(MAGIC)).then_some(records)
}
