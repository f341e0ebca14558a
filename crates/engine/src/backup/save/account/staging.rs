//! The directory in which the backup of an account is created. It is locked against other processes, and hidden
//! until the backup is finished.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use glob::Pattern;

use crate::backup::error::{BackupError, Result};
use crate::backup::options::AccountOptions;
use lifeboat_archive::internal::offline::{
    self, AccountFiles, AccountRecord, AccountStreams, OfflineError, Staging, commit_directory,
    remove_abandoned, resumable_path,
};
use lifeboat_model::internal::NameFilter;

/// A locked directory: a hidden one for a new backup, or that of a finished backup to which streams are added.
pub(crate) struct AccountStaging {
    pub(crate) path: PathBuf,
    /// The record of the finished backup.
    pub(crate) earlier: Option<AccountRecord>,
    /// Whether the directory is hidden and gets its name at the end.
    is_hidden: bool,
    _lock: File,
}

impl AccountStaging {
    /// Creates the directory, or continues in an existing one if `resume` is set.
    pub(crate) fn open(target: &Path, resume: bool) -> Result<Self> {
        let hidden = resumable_path(target);
        let free = Staging::check_target(target);
        let is_finished = free.is_err();
        if !resume {
            free?;
            if fs::symlink_metadata(&hidden).is_ok() {
                // If another process is still using the directory, `--resume` would not help.
                let _lock = lock(&hidden)?;
                return Err(BackupError::UnfinishedBackup(hidden));
            }
        }
        if is_finished {
            let files = AccountFiles::open(target)?;
            check_resumable(&files)?;
            let earlier = files.record.ok_or_else(|| OfflineError::NotABackup {
                path: target.to_owned(),
                reason: String::from(
                    "it has no record of an account backup, so it cannot be continued",
                ),
            })?;
            let lock = lock(target)?;
            remove_abandoned(target);
            return Ok(Self {
                path: target.to_owned(),
                earlier: Some(earlier),
                is_hidden: false,
                _lock: lock,
            });
        }
        fs::create_dir_all(&hidden).map_err(BackupError::io("creating", &hidden))?;
        let lock = lock(&hidden)?;
        check_resumable(&AccountFiles::open(&hidden)?)?;
        remove_abandoned(&hidden);
        Ok(Self {
            path: hidden,
            earlier: None,
            is_hidden: true,
            _lock: lock,
        })
    }

    /// Returns the options with the name patterns of the interrupted run, unless new ones are given.
    pub(crate) fn resume_options(&self, options: &AccountOptions) -> Result<AccountOptions> {
        let mut options = options.clone();
        let earlier = AccountFiles::open(&self.path)
            .ok()
            .and_then(|files| files.record);
        if let Some(earlier) = earlier.filter(|_| !options.names.has_patterns()) {
            let parse = |texts: &[String]| -> Result<Vec<Pattern>> {
                let patterns = texts.iter().map(|text| Pattern::new(text));
                let patterns: Result<Vec<_>, _> = patterns.collect();
                patterns.map_err(|error| BackupError::NotABackup {
                    path: self.path.clone(),
                    reason: error.to_string(),
                })
            };
            options.names.include = parse(&earlier.include)?;
            options.names.exclude = parse(&earlier.exclude)?;
        }
        Ok(options)
    }

    /// Writes the record of a new backup before its first stream, so that an interrupted run can be continued.
    pub(crate) fn write_initial_record(&self, record: &AccountRecord) -> Result<()> {
        if self.is_hidden {
            record.write(&self.path)?;
        }
        Ok(())
    }

    /// Renames the directory to its target.
    pub(crate) fn finish(&mut self, target: &Path) -> Result<()> {
        if self.is_hidden {
            commit_directory(&self.path, target)?;
            self.is_hidden = false;
        }
        Ok(())
    }
}

impl Drop for AccountStaging {
    /// Removes an unfinished directory without streams.
    fn drop(&mut self) {
        let files = AccountFiles::open(&self.path);
        if self.is_hidden && files.is_ok_and(|files| files.streams.is_empty()) {
            let _removed = fs::remove_dir_all(&self.path);
        }
    }
}

/// Rejects a backup that a later release wrote, or in which a stream would get a second directory.
fn check_resumable(files: &AccountFiles) -> Result<()> {
    let streams = AccountStreams::open(files, &NameFilter::default())?;
    let mut errors = streams.unusable.into_values();
    if let Some(error) = errors.find(OfflineError::is_unsupported) {
        return Err(error.into());
    }
    for (name, backup) in &streams.backups {
        if !backup.path.ends_with(name) {
            return Err(BackupError::InvalidInput(format!(
                "{} contains stream {name}; rename the directory to {name} to continue the backup",
                backup.path.display()
            )));
        }
    }
    Ok(())
}

fn lock(path: &Path) -> Result<File> {
    offline::lock_directory(path).map_err(|error| match error {
        fs::TryLockError::WouldBlock => BackupError::DirectoryInUse(path.to_owned()),
        fs::TryLockError::Error(error) => BackupError::io("locking", path)(error),
    })
}
