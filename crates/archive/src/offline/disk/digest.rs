//! Digests of files and of messages.

use std::io::{self, BufReader, Write};
use std::panic::AssertUnwindSafe;
use std::path::Path;

use highway::{HighwayHash as _, HighwayHasher, Key};
use ring::digest::{SHA256, digest};

use super::hasher::Hasher;
use crate::Message;

/// Computes the SHA-256 of a byte string, in hexadecimal.
pub fn sha256(content: &[u8]) -> String {
    hex::encode(digest(&SHA256, content))
}

/// Computes the SHA-256 of a file, in hexadecimal.
pub(crate) fn sha256_of_file(path: &Path) -> io::Result<String> {
    sha256_of_file_while(path, || Ok(()))
}

/// Like [`sha256_of_file`], and stops with the first error of `check`.
pub(crate) fn sha256_of_file_while(
    path: &Path,
    check: impl Fn() -> io::Result<()>,
) -> io::Result<String> {
    const CHECK_EVERY_BYTES: u64 = 16 << 20;
    let mut file = BufReader::with_capacity(1 << 18, lifeboat_files::open(path)?);
    let mut digest = DigestWriter::new(io::sink());
    while io::copy(
        &mut io::Read::take(&mut file, CHECK_EVERY_BYTES),
        &mut digest,
    )? == CHECK_EVERY_BYTES
    {
        check()?;
    }
    let (_, sha256, _) = digest.finish();
    Ok(sha256)
}

/// Computes the SHA-256 of everything that is written through it, and counts the bytes.
pub struct DigestWriter<W> {
    output: W,
    /// The handle of a thread would take `UnwindSafe` from this public type.
    hasher: AssertUnwindSafe<Option<Hasher>>,
    bytes: u64,
}

impl<W: Write> DigestWriter<W> {
    /// Wraps a writer.
    pub fn new(output: W) -> Self {
        Self {
            output,
            hasher: AssertUnwindSafe(Some(Hasher::default())),
            bytes: 0,
        }
    }

    /// Only counts the bytes. The digest is empty, which no file matches.
    pub(crate) fn without_digest(output: W) -> Self {
        Self {
            hasher: AssertUnwindSafe(None),
            ..Self::new(output)
        }
    }

    /// Returns the output, the SHA-256 in hexadecimal and the number of bytes written.
    pub fn finish(self) -> (W, String, u64) {
        let sha256 = self.hasher.0.map(|hasher| hex::encode(hasher.finish()));
        (self.output, sha256.unwrap_or_default(), self.bytes)
    }
}

impl<W: Write> Write for DigestWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.output.write(bytes)?;
        if let Some(hasher) = &mut self.hasher.0 {
            hasher.update(&bytes[..count])?;
        }
        self.bytes += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

/// Computes the digest of one message: sequence, time, subject, headers and payload.
pub fn message_digest(message: &Message<'_>) -> [u64; 4] {
    let mut digest = MessageDigest::new();
    digest.add(message);
    digest.finish()
}

/// Computes a short digest of the subject and the payload, which a message keeps when it is published again.
pub fn content_digest(message: &Message<'_>) -> u64 {
    let mut hasher = HighwayHasher::new(Key::default());
    hasher.append(&(message.subject.len() as u64).to_le_bytes());
    hasher.append(message.subject);
    hasher.append(message.payload);
    hasher.finalize64()
}

/// A digest over a series of messages and their order. It detects accidental differences between two streams. It
/// is not cryptographic: the SHA-256 of the file protects against manipulation.
pub(crate) struct MessageDigest(HighwayHasher);

impl MessageDigest {
    pub(crate) fn new() -> Self {
        Self(HighwayHasher::new(Key::default()))
    }

    pub(crate) fn add(&mut self, message: &Message<'_>) {
        self.0.append(&message.sequence.to_le_bytes());
        self.0.append(&message.time_ns.to_le_bytes());
        let headers = message.portable_headers();
        for parts in [[message.subject, &[]], headers, [message.payload, &[]]] {
            let length: usize = parts.iter().map(|part| part.len()).sum();
            self.0.append(&(length as u64).to_le_bytes());
            parts.iter().for_each(|part| self.0.append(part));
        }
    }

    pub(crate) fn finish(self) -> [u64; 4] {
        self.0.finalize256()
    }
}
