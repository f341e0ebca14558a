//! Detects input that needs another step first: a backup or data directory that was packed with tar, or a server's store.

use std::io::{BufRead as _, BufReader, Read};
use std::path::Path;

use flate2::read::GzDecoder;

use super::error::{OfflineError, Result};
use crate::files;
use crate::{ArchiveFormat, MANIFEST_FILE, METADATA_FILE};

/// Number of entries to examine. The archive of a stream begins with `meta.inf`.
const MAX_ENTRIES: usize = 16;
/// Number of bytes to examine, after decompression.
const MAX_BYTES: u64 = 16 << 20;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Rejects a tar file that contains a backup or data directory.
pub(super) fn check_unpacked(path: &Path) -> Result<()> {
    if contains_backup(path).unwrap_or(false) {
        let reason = "it is a packed backup or data directory; unpack it with `tar xf` and pass the directory";
        return Err(OfflineError::invalid(path.display(), reason));
    }
    Ok(())
}

/// Whether a directory has `streams/STREAM` of a server below it: it is a `store_dir`, its `jetstream`, or an account in there.
pub(super) fn is_store(path: &Path) -> bool {
    let is_account =
        |directory: &Path| has_entry(&directory.join("streams"), files::has_stored_config);
    !files::has_stream(path)
        && (is_account(path)
            || has_entry(path, is_account)
            || has_entry(&path.join("jetstream"), is_account))
}

fn has_entry(directory: &Path, condition: impl Fn(&Path) -> bool) -> bool {
    let entries = files::list(directory).unwrap_or_default();
    entries.iter().any(|entry| condition(&entry.path()))
}

/// Whether one of the first entries of a tar file belongs to such a directory. Fails if it is not a tar file.
fn contains_backup(path: &Path) -> std::io::Result<bool> {
    let mut file = BufReader::new(files::open(path)?);
    let content: Box<dyn Read> = if file.fill_buf()?.starts_with(&GZIP_MAGIC) {
        Box::new(GzDecoder::new(file))
    } else {
        Box::new(file)
    };
    let backup_files = [
        METADATA_FILE,
        MANIFEST_FILE,
        ArchiveFormat::Block.file_name(),
        ArchiveFormat::Message.file_name(),
    ];
    // Long names are read into memory.
    let content = content.take(MAX_BYTES);
    for entry in tar::Archive::new(content).entries()?.take(MAX_ENTRIES) {
        let entry = entry?;
        let path = entry.path()?;
        let path = path.strip_prefix(".").unwrap_or(&path);
        if ["meta.inf", "msgs", "obs"]
            .iter()
            .any(|name| path.starts_with(name))
        {
            return Ok(false);
        }
        let is_store = path
            .iter()
            .any(|part| part == "jetstream" || part == "msgs");
        if is_store || (backup_files.iter().chain(&["meta.inf"])).any(|name| path.ends_with(name)) {
            return Ok(true);
        }
    }
    Ok(false)
}
