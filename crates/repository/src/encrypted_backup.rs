//! Encrypts an ordinary backup to the recipients of a repository, in the format of a part: a tar file inside an age file.

use std::fs::{self, File};
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use crate::download::{Target, unpack};
use crate::error::{RepositoryError, Result};
use crate::keys::{Identities, Recipients};
use crate::packed_part::write_part;
use crate::repository::{Repository, SYSTEM};
use lifeboat_archive::internal::offline::Staging;
use lifeboat_engine::internal::backup::encrypted_paths;

impl Recipients {
    /// Reads the current recipients of the repository of an account or a system. Returns `None` if it is not encrypted.
    ///
    /// # Errors
    /// If the location has no repository or can't be read.
    pub async fn of_repository(location: &str) -> Result<Option<Self>> {
        let repository = match Repository::open(location).await {
            Err(RepositoryError::OfSystem(_)) => {
                Repository::open(&format!("{}/{SYSTEM}", location.trim_end_matches('/'))).await?
            }
            opened => opened?,
        };
        Ok(Some(repository.recipients).filter(|recipients| !recipients.is_empty()))
    }

    /// Replaces the directory of a stream's backup with an encrypted file beside it, and returns that file. It blocks the thread.
    ///
    /// # Errors
    /// If the file can't be written, in which case the directory stays, or if the directory can't be removed.
    pub fn encrypt_backup(&self, directory: &Path) -> Result<PathBuf> {
        let path = encrypted_paths(directory)
            .find(|path| !path.exists())
            .unwrap_or_default();
        // A killed process leaves no partial file under that name.
        let parent = directory
            .parent()
            .filter(|parent| !parent.as_os_str().is_empty());
        let parent = parent.unwrap_or(Path::new("."));
        let scratch = Staging::create_scratch(parent)?;
        let write = || {
            let partial = scratch.path().join("encrypted");
            let mut file = File::create_new(&partial)?;
            write_part(directory, &mut file, self)?;
            file.sync_all()?;
            fs::rename(partial, &path)?;
            File::open(parent)?.sync_all()
        };
        write().map_err(RepositoryError::io("writing", &path))?;
        fs::remove_dir_all(directory).map_err(RepositoryError::io("removing", directory))?;
        Ok(path)
    }
}

impl Identities {
    /// Undoes [`Recipients::encrypt_backup`]. It blocks the thread.
    ///
    /// # Errors
    /// If no key opens the file, or the directory can't be written. The file stays then.
    pub fn decrypt_backup(&self, path: &Path, directory: &Path) -> Result<()> {
        let file = File::open(path).map_err(RepositoryError::io("opening", path))?;
        let mut plain = self.decrypt(BufReader::new(file)).map_err(|error| {
            RepositoryError::InvalidInput(format!(
                "{} can't be decrypted: {error}; pass the private key with --identity",
                path.display()
            ))
        })?;
        let staging = Staging::create(directory)?;
        unpack(&mut plain, &Target::Backup(staging.path()))
            .and_then(|_| sync_files(staging.path()))
            .map_err(RepositoryError::io("unpacking", path))?;
        staging.commit(None)?;
        fs::remove_file(path).map_err(RepositoryError::io("removing", path))
    }
}

fn sync_files(directory: &Path) -> io::Result<()> {
    fs::read_dir(directory)?.try_for_each(|entry| File::open(entry?.path())?.sync_all())
}
