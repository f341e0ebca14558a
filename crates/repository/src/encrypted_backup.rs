//! Encrypts an ordinary backup to the recipients of a repository, in the format of a part: a tar file inside an age file.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::error::{RepositoryError, Result};
use crate::keys::Recipients;
use crate::packed_part::write_part;
use crate::repository::{Repository, SYSTEM};

const EXTENSION: &str = "tar.age";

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
        let path = directory.with_added_extension(EXTENSION);
        let mut file = File::create_new(&path).map_err(RepositoryError::io("creating", &path))?;
        let written = write_part(directory, &mut file, self).and_then(|_| file.sync_all());
        if let Err(error) = written {
            let _removed = fs::remove_file(&path);
            return Err(RepositoryError::io("writing", &path)(error));
        }
        fs::remove_dir_all(directory).map_err(RepositoryError::io("removing", directory))?;
        Ok(path)
    }
}
