//! Keeps the streams that a recovery has replaced encrypted while no recovery runs, if a repository is encrypted.

use std::path::PathBuf;

use crate::cli::Triage as Arguments;
use crate::command::Failure;
use crate::command::replaced_streams::ReplacedStreams;
use crate::command::repo_place::read_identities;
use crate::command::saved::is_any_repository;
use lifeboat_engine::internal::backup::find_encrypted;

pub(super) async fn encrypt(arguments: &Arguments, directories: &[PathBuf]) -> Result<(), Failure> {
    let mut plain = directories.to_vec();
    plain.retain(|directory| directory.is_dir());
    if plain.is_empty() {
        return Ok(());
    }
    let among_backups = arguments
        .backups
        .iter()
        .filter(|path| is_any_repository(path));
    let mut locations = arguments.repo.clone();
    locations.extend(among_backups.map(|path| path.display().to_string()));
    let replaced = ReplacedStreams::for_repositories(&locations, None).await?;
    replaced.protect(plain.iter_mut().collect())
}

/// A recovery that is continued merges and counts the streams that it has saved before.
pub(super) fn decrypt(arguments: &Arguments, directories: &[PathBuf]) -> Result<(), Failure> {
    if directories
        .iter()
        .all(|directory| find_encrypted(directory).is_none())
    {
        return Ok(());
    }
    let identities = read_identities(&arguments.identity)?;
    for directory in directories {
        if let Some(file) = find_encrypted(directory) {
            identities.decrypt_backup(&file, directory)?;
        }
    }
    Ok(())
}
