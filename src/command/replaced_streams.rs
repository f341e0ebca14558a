//! Encrypts the streams that a restore from an encrypted repository has replaced.
//!
//! The rollback and the tally read a replaced stream, so it is encrypted when the command ends, however that happens.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use lifeboat_repository::internal::{Recipients, RepositoryError};
use parking_lot::Mutex;

use crate::command::Failure;
use crate::ui;
use lifeboat_archive::internal::BackupLayout;
use lifeboat_engine::internal::backup::decryption_command;

/// The restore of a system saves each stream in `ACCOUNT/STREAM`.
const MAX_DEPTH: usize = 2;

/// How replaced streams are left on the disk. Dropping it encrypts those that are still plain.
pub(super) struct ReplacedStreams {
    /// Not set if they stay as they are.
    recipients: Option<Recipients>,
    places: Mutex<Vec<Place>>,
}

/// A directory in or below which streams are saved.
struct Place {
    root: PathBuf,
    /// The backups that it had before, which are not ours.
    earlier: BTreeSet<PathBuf>,
}

impl ReplacedStreams {
    /// Takes the recipients of the first repository that is encrypted, and watches the directory `keep_old`.
    pub(super) async fn for_repositories(
        locations: &[String],
        keep_old: Option<&Path>,
    ) -> Result<Self, Failure> {
        let mut recipients = None;
        for location in locations {
            if recipients.is_none() {
                recipients = Box::pin(Recipients::of_repository(location)).await?;
            }
        }
        let replaced = Self {
            recipients,
            places: Mutex::default(),
        };
        if let Some(root) = keep_old {
            replaced.watch(root);
        }
        Ok(replaced)
    }

    /// Adds a directory in which a restore is about to save streams.
    pub(super) fn watch(&self, root: &Path) {
        self.places.lock().push(Place {
            root: root.to_owned(),
            earlier: find_backups(root, MAX_DEPTH),
        });
    }

    /// Encrypts each directory, and changes its path to that of the encrypted file.
    pub(super) fn protect(&self, directories: Vec<&mut PathBuf>) -> Result<(), Failure> {
        let Some(recipients) = &self.recipients else {
            return Ok(());
        };
        let has_any = !directories.is_empty();
        for directory in directories {
            *directory = recipients
                .encrypt_backup(directory)
                .inspect_err(|error| warn(directory, error))?;
        }
        if has_any {
            ui::status(&format!(
                "note: replaced streams are encrypted like the repository; to get a backup from such a file, run `{}`",
                decryption_command("FILE.tar.age".as_ref(), "DIR".as_ref())
            ));
        }
        Ok(())
    }
}

impl Drop for ReplacedStreams {
    fn drop(&mut self) {
        let Some(recipients) = &self.recipients else {
            return;
        };
        for place in self.places.get_mut().iter() {
            for directory in find_backups(&place.root, MAX_DEPTH).difference(&place.earlier) {
                match recipients.encrypt_backup(directory) {
                    Ok(file) => ui::status(&format!(
                        "note: {} is encrypted like the repository; before a command can use it, run `{}`",
                        directory.display(),
                        decryption_command(&file, directory)
                    )),
                    Err(error) => warn(directory, &error),
                }
            }
        }
    }
}

fn warn(directory: &Path, error: &RepositoryError) {
    ui::status(&format!(
        "warning: {} stays unencrypted: {error}",
        directory.display()
    ));
}

/// Returns the backups of streams in or below a directory. Hidden ones are unfinished, and are removed at the exit.
fn find_backups(directory: &Path, depth: usize) -> BTreeSet<PathBuf> {
    if BackupLayout::at(directory).metadata().is_file() {
        return BTreeSet::from([directory.to_owned()]);
    }
    let Some(depth) = depth.checked_sub(1) else {
        return BTreeSet::new();
    };
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'))
        .flat_map(|entry| find_backups(&entry.path(), depth))
        .collect()
}
