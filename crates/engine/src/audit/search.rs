//! Finds the newest usable backup of each stream, and backups that are rejected. The newest backup of a stream is
//! read completely and assessed with the code of `verify`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::backups::{AccountBackups, Backup, BackupContent, Backups, RejectedBackup, find_orphan};
use super::finding::Kind;
use crate::backup::Baseline;
use lifeboat_archive::model::{Identity, NameFilter, Origin};
use lifeboat_archive::offline::{
    AccountFiles, BackupFiles, Manifest, OfflineError, PARTIAL_PREFIX, assess,
};
use lifeboat_archive::{BackupLayout, Level, ReadCallback, Sequences, files};

const SALVAGE: &str = "`lifeboat salvage` saves its intact messages";

/// The maximum depth of the search: a directory contains accounts, and these contain streams. Users may add a
/// level, for example one directory per day.
const MAX_DEPTH: usize = 4;

/// Finds the backups of the selected streams in directories. Each directory may be the backup of a stream or an
/// account, or contain several backups.
///
/// # Errors
/// When one of the directories cannot be read, or contains a backup in a newer format.
pub fn find_backups(
    directories: &[PathBuf],
    names: &NameFilter,
    on_read: Option<&ReadCallback>,
) -> Result<Backups, OfflineError> {
    find_backups_of(&Origin::default(), directories, names, on_read).map(|found| found.backups)
}

/// Like [`find_backups`], without the backups of other accounts.
///
/// # Errors
/// See [`find_backups`].
pub fn find_backups_of(
    account: &Origin,
    directories: &[PathBuf],
    names: &NameFilter,
    on_read: Option<&ReadCallback>,
) -> Result<AccountBackups, OfflineError> {
    let reading = Reading {
        on_read,
        deadline: None,
        keeps_earlier: false,
    };
    Ok(Search::of(directories)?.choose(account, names, reading))
}

/// How archives are read.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    /// It has to fail after the deadline.
    pub(super) on_read: Option<&'a ReadCallback>,
    /// From this time on, manifests stand in for their archives.
    pub(super) deadline: Option<Instant>,
    pub(super) keeps_earlier: bool,
}

impl Reading<'_> {
    fn outlines(self, older: Vec<Backup>, account: &Origin) -> Vec<(Backup, Baseline)> {
        let older = older
            .into_iter()
            .rev()
            .filter(|one| self.keeps_earlier && one.messages > 0);
        let outlines = older.filter_map(|backup| {
            let files = BackupFiles::open(&backup.path).ok()?;
            (files.origin().compare(account) != Identity::Another)
                .then(|| (backup, outline(&files)))
        });
        outlines.collect()
    }

    /// Returns the content of a backup and, if its archive was read, what it lacks. The error says why it is unusable.
    fn read(self, files: &BackupFiles) -> Result<(Baseline, Option<Vec<String>>), String> {
        let is_late = || self.deadline.is_some_and(|end| end <= Instant::now());
        let assessed = (!is_late()).then(|| assess(files, Level::Content, self.on_read));
        let Some(assessed) = assessed.filter(|_| !is_late()) else {
            return Ok((outline(files), None));
        };
        let assessment = assessed.map_err(|error| error.to_string())?;
        if let Some(damage) = assessment.defects.first_damage() {
            return Err(format!("{damage}; {SALVAGE}"));
        }
        let missing = assessment.missing();
        let live = assessment.scan.map(|scan| scan.live).unwrap_or_default();
        Ok((
            Baseline::of_backup(files, live, &assessment.consumers, true),
            Some(missing),
        ))
    }
}

/// Describes a backup without reading its archive.
fn outline(files: &BackupFiles) -> Baseline {
    let mut live = Sequences::default();
    // These are the latest sequences that its messages can have, so no loss is overstated.
    if let Some(manifest) = files.manifest.as_ref().filter(|one| one.messages > 0) {
        live.insert_range(
            manifest.last_sequence.saturating_sub(manifest.messages - 1)..=manifest.last_sequence,
        );
    }
    Baseline::of_backup(files, live, &[], false)
}

/// Returns the path of the newest backup in a directory. Reads no archives.
pub fn newest_backup(directory: &Path) -> Option<PathBuf> {
    let search = list_backups(&[directory.to_owned()]).ok()?;
    let backups = search.backups.into_values().flatten();
    let newest = backups.max_by_key(|backup| backup.taken_at)?;
    Some(newest.path)
}

/// The backups found so far.
#[derive(Default)]
pub(super) struct Search {
    /// The backups of systems.
    pub(super) systems: Vec<PathBuf>,
    found: Backups,
    /// The sealed backups of each stream, by name.
    backups: BTreeMap<String, Vec<Backup>>,
    /// The error of the first backup that has a newer format.
    unsupported: Option<OfflineError>,
}

fn list_backups(directories: &[PathBuf]) -> Result<Search, OfflineError> {
    let mut search = Search::default();
    for directory in directories {
        if let Err(error) = fs::read_dir(directory) {
            return Err(OfflineError::InvalidArgument {
                what: directory.display().to_string(),
                reason: error.to_string(),
            });
        }
        search.descend(directory, MAX_DEPTH);
    }
    Ok(search)
}

impl Search {
    pub(super) fn of(directories: &[PathBuf]) -> Result<Self, OfflineError> {
        let mut search = list_backups(directories)?;
        // It may be the newest backup of any stream, so findings about the others could be wrong.
        search.unsupported.take().map_or(Ok(search), Err)
    }

    /// Divides the backups by the ids of their accounts.
    pub(super) fn by_account(self) -> BTreeMap<Option<String>, Self> {
        let mut accounts = BTreeMap::<_, Self>::new();
        let account_of = |path: &Path| {
            BackupFiles::open(path)
                .ok()
                .and_then(|files| files.origin().account)
        };
        for (stream, backups) in self.backups {
            for backup in backups {
                let own = accounts.entry(account_of(&backup.path)).or_default();
                own.backups.entry(stream.clone()).or_default().push(backup);
            }
        }
        for rejected in self.found.rejected {
            accounts
                .entry(account_of(&rejected.path))
                .or_default()
                .found
                .rejected
                .push(rejected);
        }
        accounts
    }

    /// Returns the path of each backup that is sealed, or should be.
    pub(super) fn paths(&self) -> Vec<&Path> {
        let rejected = self
            .found
            .rejected
            .iter()
            .filter(|one| matches!(one.kind, Kind::BackupUnusable | Kind::BackupUnsealed));
        let usable = self.backups.values().flatten().map(|one| &*one.path);
        usable.chain(rejected.map(|one| &*one.path)).collect()
    }

    /// Chooses the newest usable backup of each selected stream.
    pub(super) fn choose(
        mut self,
        account: &Origin,
        names: &NameFilter,
        reading: Reading<'_>,
    ) -> AccountBackups {
        let mut found = AccountBackups::default();
        self.backups.retain(|stream, _| names.matches(stream));
        self.found.rejected.retain(|backup| {
            backup
                .stream
                .as_ref()
                .is_none_or(|stream| names.matches(stream))
        });
        for (stream, mut backups) in std::mem::take(&mut self.backups) {
            backups.sort_by_key(|backup| backup.taken_at);
            while let Some(mut backup) = backups.pop() {
                let files = BackupFiles::open(&backup.path).map_err(|error| error.to_string());
                let origin = files.as_ref().map(BackupFiles::origin).unwrap_or_default();
                if origin.compare(account) == Identity::Another {
                    found.other_accounts.insert(origin.to_string());
                    continue;
                }
                let ((baseline, missing), files) =
                    match files.and_then(|files| Ok((reading.read(&files)?, files))) {
                        Ok(read) => read,
                        // An older backup may still be usable.
                        Err(reason) => {
                            self.reject(
                                &backup.path,
                                Some(stream.clone()),
                                Kind::BackupUnusable,
                                &reason,
                            );
                            continue;
                        }
                    };
                found.unread += usize::from(missing.is_none());
                backup.missing = missing.unwrap_or_else(|| files.missing());
                let content = BackupContent {
                    orphan: find_orphan(&files, &backups, account),
                    earlier: reading.outlines(backups, account),
                    ..BackupContent::new(baseline, origin.compare(account))
                };
                found.contents.insert(stream.clone(), content);
                self.found.newest.insert(stream, backup);
                break;
            }
        }
        found.backups = self.found;
        found
    }

    fn descend(&mut self, directory: &Path, mut remaining_depth: usize) {
        let name = directory.file_name().unwrap_or_default();
        if name.to_string_lossy().starts_with(PARTIAL_PREFIX) {
            let reason = "the backup was interrupted or is in progress";
            return self.reject(directory, None, Kind::BackupUnfinished, &reason);
        }
        let layout = BackupLayout::at(directory);
        if layout.manifest().exists() || layout.metadata().exists() || !layout.formats().is_empty()
        {
            return self.add(directory, &layout);
        }
        let is_nested = self
            .systems
            .last()
            .is_some_and(|one| directory.starts_with(one));
        if !is_nested && files::is_system_backup(directory) {
            // It has two levels itself.
            remaining_depth = remaining_depth.max(2);
            self.systems.push(directory.to_owned());
        }
        if remaining_depth == 0 {
            return;
        }
        let entries = match fs::read_dir(directory) {
            Ok(entries) => entries,
            Err(error) => return self.reject(directory, None, Kind::BackupUnusable, &error),
        };
        let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
        paths.sort_unstable();
        if let Err(error) = AccountFiles::open(directory)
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
            Err(error) => return self.reject(path, None, Kind::BackupUnusable, &error),
        };
        let stream = files.stream().map(str::to_owned);
        let Some(manifest) = &files.manifest else {
            let reason = "the backup is not sealed, so it may be incomplete";
            return self.reject(path, stream, Kind::BackupUnsealed, &reason);
        };
        let stream = Some(manifest.stream.clone());
        if !manifest.proves_completeness() {
            let reason = "the backup was converted from one that was not sealed";
            return self.reject(path, stream, Kind::BackupUnsealed, &reason);
        }
        if manifest.replaced {
            let reason = "a restore created the backup before it replaced the stream";
            return self.reject(path, stream, Kind::BackupReplaced, &reason);
        }
        if let Some(defect) = files.defects.iter().find(|defect| defect.is_damage()) {
            let reason = format!("{defect}; {SALVAGE}");
            return self.reject(path, stream, Kind::BackupUnusable, &reason);
        }
        if let Some(reason) = check_archive_size(layout, manifest) {
            return self.reject(path, stream, Kind::BackupUnusable, &reason);
        }
        let Ok(taken_at) = OffsetDateTime::parse(&manifest.taken_at, &Rfc3339) else {
            let reason = "the manifest contains no valid time";
            return self.reject(path, stream, Kind::BackupUnusable, &reason);
        };
        let backup = Backup {
            path: path.to_owned(),
            taken_at,
            messages: manifest.messages,
            last_sequence: manifest.last_sequence,
            missing: Vec::new(),
        };
        let backups = self.backups.entry(manifest.stream.clone());
        backups.or_default().push(backup);
    }

    fn reject(&mut self, path: &Path, stream: Option<String>, kind: Kind, reason: &dyn Display) {
        self.found.rejected.push(RejectedBackup {
            path: path.to_owned(),
            stream,
            kind,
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
            "archive {name} has {} bytes, but was sealed with {}",
            metadata.len(),
            manifest.archive_bytes
        )),
        Ok(_) => None,
    }
}
