//! Packs a backup into the file of a part, and puts that file into a store. The part has no name until its digest is known.
//!
//! If the store is a directory, a large part is packed there and renamed. The disk then works while the part is hashed.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};

use tracing::debug;

use crate::error::{RepositoryError, Result};
use crate::keys::Recipients;
use crate::location::directory_at;
use crate::store::{CHUNK_BYTES, Store};
use lifeboat_archive::internal::offline::{DigestWriter, Staging, SyncingFile, sha256};

pub(crate) const BUFFER_BYTES: usize = 256 << 10;
/// The name of the file in an unfinished directory.
const STAGED_FILE: &str = "part";

pub(crate) struct PackedPart {
    pub(crate) content: Content,
    place: Place,
}

pub(crate) struct Content {
    pub(crate) sha256: String,
    pub(crate) bytes: u64,
}

enum Place {
    /// A file in the scratch directory.
    BesideBackup(PathBuf),
    /// An unfinished directory at the top of the store, which readers do not list. Its file is synced.
    InStore(Staging),
}

impl PackedPart {
    /// Packs a backup for a store, and removes its directory. It blocks the thread.
    pub(crate) fn pack(backup: &Path, store: &Store, recipients: &Recipients) -> Result<Self> {
        let bytes = size_of_files(backup).map_err(RepositoryError::io("reading", backup))?;
        let root = directory_at(store.location()).filter(|_| bytes > CHUNK_BYTES);
        // An upload needs no permission to write at the top of the store.
        let staging = root.and_then(|root| Staging::create_scratch(root).ok());
        let failed = |error: io::Error| RepositoryError::Store {
            doing: format!("packing {} into {}", backup.display(), store.location()),
            reason: error.to_string(),
        };
        let part = match staging {
            Some(staging) => Self::pack_in_store(backup, staging, recipients).map_err(failed)?,
            None => Self::pack_beside(backup, recipients)?,
        };
        fs::remove_dir_all(backup).map_err(RepositoryError::io("removing", backup))?;
        Ok(part)
    }

    fn pack_in_store(backup: &Path, staging: Staging, recipients: &Recipients) -> io::Result<Self> {
        let file = File::create_new(staging.path().join(STAGED_FILE))?;
        let content = write_part(backup, &mut SyncingFile::new(&file), recipients)?;
        file.sync_all()?;
        Ok(Self {
            content,
            place: Place::InStore(staging),
        })
    }

    fn pack_beside(backup: &Path, recipients: &Recipients) -> Result<Self> {
        // Names of streams have no dots, and this one is never too long.
        let name = sha256(backup.as_os_str().as_encoded_bytes());
        let path = backup.with_file_name(format!("{name}.tar"));
        let content = File::create_new(&path)
            .and_then(|mut file| write_part(backup, &mut file, recipients))
            .map_err(RepositoryError::io("writing", &path))?;
        Ok(Self {
            content,
            place: Place::BesideBackup(path),
        })
    }

    /// Creates the object, and removes the file.
    pub(crate) async fn move_to(self, store: &Store, name: &str) -> Result<()> {
        let path = match &self.place {
            Place::BesideBackup(path) => path.clone(),
            Place::InStore(staging) => {
                let directory = staging.path().file_name().unwrap_or_default();
                let path = staging.path().join(STAGED_FILE);
                match store
                    .rename(&format!("{}/{STAGED_FILE}", directory.display()), name)
                    .await
                {
                    // The parts can be on another file system.
                    Err(error) if path.exists() => debug!(%error, "copying the part"),
                    result => return result,
                }
                path
            }
        };
        store.upload(name, &path, self.content.bytes).await?;
        fs::remove_file(&path).map_err(RepositoryError::io("removing", &path))
    }
}

fn size_of_files(directory: &Path) -> io::Result<u64> {
    fs::read_dir(directory)?
        .map(|entry| Ok(entry?.metadata()?.len()))
        .sum()
}

pub(crate) fn write_part(
    backup: &Path,
    file: &mut dyn Write,
    recipients: &Recipients,
) -> io::Result<Content> {
    let mut output = DigestWriter::new(BufWriter::with_capacity(BUFFER_BYTES, file));
    if recipients.is_empty() {
        write_tar(backup, &mut output)?;
    } else {
        let mut encrypted = recipients.encrypt(&mut output)?;
        write_tar(backup, &mut encrypted)?;
        encrypted.finish()?;
    }
    output.flush()?;
    let (_, sha256, bytes) = output.finish();
    Ok(Content { sha256, bytes })
}

fn write_tar(backup: &Path, output: &mut dyn Write) -> io::Result<()> {
    let mut tar = tar::Builder::new(output);
    for entry in fs::read_dir(backup)? {
        let entry = entry?;
        let (file, mut header) = (File::open(entry.path())?, tar::Header::new_ustar());
        header.set_size(file.metadata()?.len());
        header.set_mode(0o600);
        let content = BufReader::with_capacity(BUFFER_BYTES, file);
        tar.append_data(&mut header, entry.file_name(), content)?;
    }
    tar.finish()
}
