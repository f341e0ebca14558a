//! A short content digest, which is recorded for every message.

use std::fmt;
use std::str::FromStr;

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The first 16 bytes of a SHA-256, written as 32 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest([u8; 16]);

impl Digest {
    /// Computes the digest of a byte string.
    pub fn of(bytes: &[u8]) -> Self {
        Self::of_parts([bytes])
    }

    /// Returns the digest with these bytes.
    pub fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// Returns the bytes of the digest.
    pub fn to_bytes(self) -> [u8; 16] {
        self.0
    }

    /// Computes the digest of several parts. The length of each part is hashed too, so that moving a byte from
    /// one part to the next changes the digest.
    pub fn of_parts<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let mut hasher = Context::new(&SHA256);
        for part in parts {
            hasher.update(&(part.len() as u64).to_le_bytes());
            hasher.update(part);
        }
        let mut short = [0; 16];
        short.copy_from_slice(&hasher.finish().as_ref()[..16]);
        Self(short)
    }

    /// Computes the digest of a NATS header block (`NATS/1.0`, then lines of `Name: value`). The order of the
    /// lines does not matter, because clients send them in any order.
    pub fn of_headers(block: &[u8]) -> Self {
        let mut lines: Vec<&[u8]> = block
            .split(|byte| *byte == b'\n')
            .map(|line| line.strip_suffix(b"\r").unwrap_or(line))
            .filter(|line| !line.is_empty() && !line.starts_with(b"NATS/1.0"))
            .collect();
        lines.sort_unstable();
        Self::of_parts(lines)
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Histories have a digest for every message, so this does not allocate.
        let mut digits = [0; 32];
        hex::encode_to_slice(self.0, &mut digits).map_err(|_| fmt::Error)?;
        f.write_str(str::from_utf8(&digits).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Digest {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut bytes = [0; 16];
        match hex::decode_to_slice(text, &mut bytes) {
            Ok(()) => Ok(Self(bytes)),
            Err(_) => Err("expected 32 hexadecimal digits"),
        }
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_can_be_parsed_from_their_text() {
        let digest = Digest::of(b"payload");
        assert_eq!(digest.to_string().parse(), Ok(digest));
        assert!("xyz".parse::<Digest>().is_err());
    }

    #[test]
    fn the_boundaries_of_parts_change_the_digest() {
        let parts = |a: &'static [u8], b: &'static [u8]| Digest::of_parts([a, b]);
        assert_ne!(parts(b"ab", b"c"), parts(b"a", b"bc"));
    }

    #[test]
    fn the_order_of_headers_does_not_change_the_digest() {
        let first = Digest::of_headers(b"NATS/1.0\r\nA: 1\r\nB: 2\r\n\r\n");
        let reordered = Digest::of_headers(b"NATS/1.0\r\nB: 2\r\nA: 1\r\n\r\n");
        let other = Digest::of_headers(b"NATS/1.0\r\nA: 1\r\nB: 3\r\n\r\n");
        assert_eq!(first, reordered);
        assert_ne!(first, other);
        assert_eq!(
            Digest::of_headers(b""),
            Digest::of_headers(b"NATS/1.0\r\n\r\n")
        );
    }
}
