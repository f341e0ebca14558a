//! Detects input that needs another step first: a backup or data directory that was packed, or a server's store.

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
const HEAD_BYTES: u64 = 8;
/// The first bytes of what servers send: S2 frames, or a message archive without them.
const SNAPSHOT_MAGICS: [&[u8]; 2] = [b"\xff\x06\x00\x00", b"NATSARC"];

/// A program that packs or compresses files.
struct Packer {
    magic: &'static [u8],
    unpack: &'static str,
}

const PACKERS: [Packer; 7] = [
    Packer {
        magic: b"PK\x03\x04",
        unpack: "unzip",
    },
    Packer {
        magic: b"7z\xbc\xaf\x27\x1c",
        unpack: "7z x",
    },
    Packer {
        magic: b"Rar!\x1a\x07",
        unpack: "unrar x",
    },
    Packer {
        magic: b"\xfd7zXZ\x00",
        unpack: "xz -d",
    },
    Packer {
        magic: b"\x28\xb5\x2f\xfd",
        unpack: "zstd -d",
    },
    Packer {
        magic: b"\x04\x22\x4d\x18",
        unpack: "lz4 -d",
    },
    Packer {
        magic: b"BZh",
        unpack: "bzip2 -d",
    },
];

/// Rejects a file that was packed by another program, and a tar file that contains a backup or data directory.
pub(super) fn check_unpacked(path: &Path) -> Result<()> {
    let head = lifeboat_files::open(path)
        .map(read_head)
        .unwrap_or_default();
    let reason = if let Some(packer) = PACKERS.iter().find(|packer| head.starts_with(packer.magic))
    {
        let command = packer.unpack;
        &format!("it is packed; unpack it with `{command}` and pass the result")
    } else if contains_backup(path).unwrap_or(false) {
        "it is a packed backup or data directory; unpack it with `tar xf` and pass the directory"
    } else {
        return Ok(());
    };
    Err(OfflineError::invalid(path.display(), reason))
}

/// Whether a file of any name begins like the snapshot of a stream.
pub(super) fn is_snapshot(content: impl Read) -> bool {
    let head = read_head(content);
    SNAPSHOT_MAGICS.iter().any(|magic| head.starts_with(magic))
}

/// After an error, it returns the bytes so far. The reader of the archive reports that error.
fn read_head(content: impl Read) -> Vec<u8> {
    let mut head = Vec::new();
    let _read = content.take(HEAD_BYTES).read_to_end(&mut head);
    head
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
    let mut file = BufReader::new(lifeboat_files::open(path)?);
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
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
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
        if is_store
            || is_snapshot(&mut entry)
            || (backup_files.iter().chain(&["meta.inf"])).any(|name| path.ends_with(name))
        {
            return Ok(true);
        }
    }
    Ok(false)
}
