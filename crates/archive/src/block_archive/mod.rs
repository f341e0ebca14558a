//! The block archive: the files of a stream's directory, in a tar or on disk.

mod compressed;
mod decrypt;
mod directory;
mod files;
mod hash;
mod index;
mod index_write;
mod metadata;
mod offsets;
mod record;
mod record_resync;
mod staged;
mod tar_read;
mod walk;
mod write;

pub(super) use decrypt::check_keys;
pub(super) use directory::DirectoryFiles;
pub(super) use files::{BlockFiles, FileName};
pub use offsets::{HeaderLength, header_lengths, payload_ranges};
pub(super) use record::MAX_RECORD_BYTES;
pub(super) use staged::{config_path, has_encrypted_config};
pub(super) use tar_read::TarFiles;
pub(super) use walk::walk;
pub(super) use write::{BlockWriter, FileSink, SOURCE_INDEX_KEY, append_file, create_file};

/// Maximum size of a file. Blocks have at most 8 MiB and one message of 32 MiB. The index grows with the number of
/// subjects. A larger index is ignored.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// Maximum size of a `meta.inf`. Parsed, it can need 40 times the memory.
const MAX_METADATA_BYTES: usize = 4 << 20;

/// Reads the records of a block without checking their hashes.
#[cfg(fuzzing)]
pub(super) fn fuzz(bytes: &[u8]) {
    if let Ok(records) = compressed::decompress(bytes, "fuzzed") {
        let _count = record::Records::new(&records, "fuzzed", None).count();
    }
}
