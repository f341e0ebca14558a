//! Lists the backups in directories, and those that are rejected.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::backups::{AccountBackups, Backup, BackupFlaw, Candidate, RejectedBackup};
use super::candidates::{Candidates, Reading, SALVAGE, read_earlier_gaps};
use crate::backup::Baseline;
use lifeboat_archive::internal::offline::{
    AccountFiles, BackupFiles, Manifest, OfflineError, SystemFiles, SystemRecord,
};
use lifeboat_archive::internal::{BackupLayout, ReadCallback, files};
use lifeboat_files::PARTIAL_PREFIX;
use lifeboat_model::internal::{NameFilter, Origin, parse_time_ns};

/// The maximum depth of the search: a directory contains accounts, and these contain streams. Users may add a
/// level, for example one directory per day.
const MAX_DEPTH: usize = 4;

/// Finds an account's backups of the selected streams in directories. Each directory may be the backup of a stream or an
/// account, or contain several backups.
///
/// # Errors
/// When one of the directories cannot be read, or contains a backup in a newer format.
pub fn find_backups_of(
    account: &Origin,
    directories: &[PathBuf],
    names: &NameFilter,
    on_read: Option<&ReadCallback>,
) -> Result<AccountBackups, OfflineError> {
    let reading = Reading {
        on_read,
        deadline: None,
    };
    let mut found = Search::default()
        .run(directories)?
        .found
        .choose(account, names, reading);
    read_earlier_gaps(&mut found, reading);
    Ok(found)
}

/// Returns the path of the newest backup in a directory. Reads no archives.
pub fn newest_backup(directory: &Path) -> Option<PathBuf> {
    let mut search = Search::default();
    search.list(&[directory.to_owned()]).ok()?;
    let backups = search.found.sealed.into_iter().map(|one| one.backup);
    Some(backups.max_by_key(|backup| backup.taken_at)?.path)
}

/// The backups found so far.
#[derive(Default)]
pub struct Search {
    /// The backups of systems, the newest first.
    pub systems: Vec<(PathBuf, Result<SystemRecord, OfflineError>)>,
    /// The first directory that was not listed in time.
    pub unlisted: Option<PathBuf>,
    found: Candidates,
    /// The error of the first backup that has a newer format.
    unsupported: Option<OfflineError>,
    deadline: Option<Instant>,

    is_in_system: bool,
}

fn began_ns(record: &Result<SystemRecord, OfflineError>) -> i64 {
    record
        .as_ref()
        .ok()
        .and_then(|one| parse_time_ns(&one.began_at))
        .unwrap_or(i64::MAX)
}

impl Search {
    pub fn until(deadline: Option<Instant>) -> Self {
        Self {
            deadline,
            ..Self::default()
        }
    }

    pub fn run(mut self, directories: &[PathBuf]) -> Result<Self, OfflineError> {
        self.list(directories)?;
        // It may be the newest backup of any stream, so findings about the others could be wrong.
        self.unsupported.take().map_or(Ok(self), Err)
    }

    /// When the time is up, it drops the backups that can be older than one that it has not listed.
    fn list(&mut self, directories: &[PathBuf]) -> Result<(), OfflineError> {
        for directory in directories {
            if let Err(error) = fs::read_dir(directory) {
                return Err(OfflineError::InvalidArgument {
                    what: directory.display().to_string(),
                    reason: error.to_string(),
                });
            }
            self.descend(directory, MAX_DEPTH);
        }
        self.systems
            .sort_by_key(|(_, record)| Reverse(began_ns(record)));
        let systems = Vec::from_iter(
            self.systems
                .iter()
                .map(|(path, record)| (path.clone(), began_ns(record))),
        );
        let mut since_ns = i64::MAX;
        self.is_in_system = true;
        for (path, began_ns) in systems {
            if self.unlisted.is_none() {
                self.descend(&path, MAX_DEPTH);
                since_ns = began_ns;
            }
        }
        if self.unlisted.is_some() {
            // The times of manifests can be rounded down.
            self.found
                .sealed
                .retain(|one| one.backup.taken_at.unix_timestamp() >= since_ns / 1_000_000_000);
        }
        Ok(())
    }

    /// Divides the backups by the ids of their accounts.
    pub fn by_account(self) -> BTreeMap<Option<String>, Candidates> {
        let mut accounts = BTreeMap::<_, Candidates>::new();
        for one in self.found.sealed {
            accounts
                .entry(one.origin.account.clone())
                .or_default()
                .sealed
                .push(one);
        }
        for one in self.found.rejected {
            let account = BackupFiles::open(&one.path)
                .ok()
                .and_then(|files| files.origin().account);
            accounts.entry(account).or_default().rejected.push(one);
        }
        accounts
    }

    fn descend(&mut self, directory: &Path, remaining_depth: usize) {
        if self.deadline.is_some_and(|end| end <= Instant::now()) {
            self.unlisted.get_or_insert_with(|| directory.to_owned());
            return;
        }
        let name = directory.file_name().unwrap_or_default();
        if name.to_string_lossy().starts_with(PARTIAL_PREFIX) {
            let reason = "the backup was interrupted or is in progress";
            return self.reject(directory, None, BackupFlaw::Unfinished, &reason);
        }
        let layout = BackupLayout::at(directory);
        if layout.manifest().exists() || layout.metadata().exists() || !layout.formats().is_empty()
        {
            return self.add(directory, &layout);
        }
        if !self.is_in_system && files::is_system_backup(directory) {
            let record = SystemFiles::open(directory).map(|files| files.record);
            return self.systems.push((directory.to_owned(), record));
        }
        if remaining_depth == 0 {
            return;
        }
        let entries = match fs::read_dir(directory) {
            Ok(entries) => entries,
            Err(error) => return self.reject(directory, None, BackupFlaw::Unusable, &error),
        };
        let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
        paths.sort_unstable();
        if AccountFiles::is_account(directory)
            && let Err(error) = AccountFiles::open(directory)
            && error.is_unsupported()
        {
            self.unsupported.get_or_insert(error);
        }
        paths.retain(|path| path.is_dir() && !files::is_system_entry(path));
        for path in &paths {
            self.descend(path, remaining_depth - 1);
        }
    }

    fn add(&mut self, path: &Path, layout: &BackupLayout) {
        let files = match BackupFiles::open(path) {
            Ok(files) => files,
            Err(error) if error.is_unsupported() => {
                self.unsupported.get_or_insert(error);
                return;
            }
            Err(error) => return self.reject(path, None, BackupFlaw::Unusable, &error),
        };
        let stream = files.stream().map(str::to_owned);
        let Some(manifest) = &files.manifest else {
            let reason = "the backup has no manifest, so it may be incomplete";
            return self.reject(path, stream, BackupFlaw::Unsealed, &reason);
        };
        let stream = Some(manifest.stream.clone());
        if !manifest.proves_completeness() {
            let reason = "the backup was converted from one without a manifest";
            return self.reject(path, stream, BackupFlaw::Unsealed, &reason);
        }
        if manifest.replaced {
            let reason = "a restore created the backup before it replaced the stream";
            return self.reject(path, stream, BackupFlaw::Replaced, &reason);
        }
        if let Some(defect) = files.defects.iter().find(|defect| defect.is_damage()) {
            let reason = format!("{defect}; {SALVAGE}");
            return self.reject(path, stream, BackupFlaw::Unusable, &reason);
        }
        if let Some(reason) = check_archive_size(layout, manifest) {
            return self.reject(path, stream, BackupFlaw::Unusable, &reason);
        }
        let Ok(taken_at) = OffsetDateTime::parse(&manifest.taken_at, &Rfc3339) else {
            let reason = "the manifest contains no valid time";
            return self.reject(path, stream, BackupFlaw::Unusable, &reason);
        };
        let backup = Backup {
            path: path.to_owned(),
            taken_at,
            messages: manifest.messages,
            last_sequence: manifest.last_sequence,
            missing: files.missing(),
        };
        self.found.sealed.push(Candidate {
            stream: manifest.stream.clone(),
            backup,
            origin: files.origin(),
            outline: Baseline::outline(&files),
        });
    }

    fn reject(
        &mut self,
        path: &Path,
        stream: Option<String>,
        flaw: BackupFlaw,
        reason: &dyn Display,
    ) {
        self.found.rejected.push(RejectedBackup {
            path: path.to_owned(),
            stream,
            flaw,
            reason: reason.to_string(),
        });
    }
}

/// Compares the size of the archive with the manifest. Returns the difference, if there is one.
fn check_archive_size(layout: &BackupLayout, manifest: &Manifest) -> Option<String> {
    let archive = layout.archive(manifest.format);
    let name = manifest.format.file_name();
    match fs::metadata(&archive) {
        Err(error) => Some(format!("archive {name}: {error}")),
        Ok(metadata) if metadata.len() != manifest.archive_bytes => Some(format!(
            "archive {name} has {} bytes, but its manifest lists {}",
            metadata.len(),
            manifest.archive_bytes
        )),
        Ok(_) => None,
    }
}
