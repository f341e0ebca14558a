//! Archives without S2 frames: compressed with gzip, as the `nats` CLI wrote them until 2021, or not compressed.

use std::io::{self, Read};
use std::iter;

use flate2::read::MultiGzDecoder;

use super::super::defect::DefectKind;
use super::Chunk;

const CHUNK_BYTES: u64 = 256 << 10;

/// Decodes a gzip file. Damage ends it and is reported as a defect.
pub(super) fn gzip_chunks(input: impl Read) -> impl Iterator<Item = io::Result<Chunk>> {
    let mut input = MultiGzDecoder::new(input);
    let mut is_damaged = false;
    iter::from_fn(move || {
        let mut chunk = Chunk::default();
        if is_damaged {
            return None;
        }
        let (kind, detail) = match read_chunk(&mut input, &mut chunk.bytes) {
            Ok(0) => return None,
            Ok(_) => return Some(Ok(chunk)),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                (DefectKind::Truncated, String::from("truncated"))
            }
            // Errors of the gzip decoder have no error number of the operating system.
            Err(error) if error.raw_os_error().is_none() => {
                (DefectKind::FrameChecksum, error.to_string())
            }
            Err(error) => return Some(Err(error)),
        };
        is_damaged = true;
        chunk.defects.push(kind.at("the gzip data", detail));
        Some(Ok(chunk))
    })
}

/// Reads a file without compression.
pub(super) fn plain_chunks(mut input: impl Read) -> impl Iterator<Item = io::Result<Chunk>> {
    iter::from_fn(move || {
        let mut chunk = Chunk::default();
        match read_chunk(&mut input, &mut chunk.bytes) {
            Ok(0) => None,
            read => Some(read.map(|_| chunk)),
        }
    })
}

fn read_chunk(input: &mut impl Read, bytes: &mut Vec<u8>) -> io::Result<usize> {
    input.take(CHUNK_BYTES).read_to_end(bytes)
}
