//! The hashes in a stream's files: HighwayHash-64, keyed by the SHA-256 of a name (`filestore.go`).

use highway::{HighwayHash as _, HighwayHasher, Key};
use sha2::{Digest as _, Sha256};

#[derive(Debug, Clone, Copy)]
pub(super) struct HashKey(Key);

impl HashKey {
    /// Returns the key for `meta.inf` and `index.db` of a stream.
    pub(super) fn of_stream(stream: &str) -> Self {
        Self::new(stream)
    }

    pub(super) fn of_block(stream: &str, block: u64) -> Self {
        Self::new(&format!("{stream}-{block}"))
    }

    pub(super) fn of_consumer(stream: &str, consumer: &str) -> Self {
        Self::new(&format!("{stream}/{consumer}"))
    }

    fn new(name: &str) -> Self {
        let digest = Sha256::digest(name.as_bytes());
        let (words, _) = digest.as_chunks();
        Self(Key(std::array::from_fn(|at| u64::from_le_bytes(words[at]))))
    }

    /// Returns the hash of the concatenated parts.
    pub(super) fn hash<'a>(self, parts: impl IntoIterator<Item = &'a [u8]>) -> [u8; 8] {
        let mut hasher = HighwayHasher::new(self.0);
        for part in parts {
            hasher.append(part);
        }
        hasher.finalize64().to_le_bytes()
    }

    /// Returns the hash of a metadata file as 16 hexadecimal digits, the format of `meta.sum`.
    pub(super) fn sum(self, metadata: &[u8]) -> String {
        let hash = u64::from_be_bytes(self.hash([metadata]));
        format!("{hash:016x}")
    }
}
