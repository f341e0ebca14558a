//! Finds the newest usable backup of each stream, and backups that are rejected. The newest backup of a stream is
//! read completely and assessed with the code of `verify`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::finding::Kind;
use crate::backup::Baseline;
use lifeboat_archive::model::{Identity, Life, NameFilter, Origin, parse_time_ns};
use lifeboat_archive::offline::{
    AccountFiles, BackupFiles, Manifest, OfflineError, PARTIAL_PREFIX, assess,
};
use lifeboat_archive::{BackupLayout, Level, ReadCallback, files};

const SALVAGE: &str = "`lifeboat salvage` saves its intact messages";

/// The maximum depth of the search: a directory contains accounts, and these contain streams. Users may add a
/// level, for example one directory per day.
const MAX_DEPTH: usize = 4;

/// The backups that were found.
#[derive(Debug, Clone, Default)]
pub struct Backups {
    /// The newest sealed backup of each stream, by the stream's name.
    pub newest: BTreeMap<String, Backup>,
    /// Directories that look like backups but are not usable.
    pub rejected: Vec<RejectedBackup>,
}

/// What the newest backup of a stream contains.
#[derive(Debug, Clone)]
pub struct BackupContent {
    pub(super) baseline: Baseline,
    /// Whether it is of the audited account.
    pub(super) account: Identity,
    /// The newest older backup whose messages the stream had lost before this one, because it began again.
    pub(super) orphan: Option<(Backup, Ends)>,
}

/// The first message and the end of a stream.
#[derive(Debug, Clone)]
pub(super) struct Ends {
    pub(super) life: Life,
    pub(super) last_sequence: u64,
}

impl Ends {
    fn of(files: &BackupFiles) -> Option<Self> {
        let (state, manifest) = (files.state()?, files.manifest.as_ref()?);
        let first = parse_time_ns(&state.first_ts).filter(|_| state.messages > 0);
        let created = manifest.stream_created.as_deref();
        let life = Life::new(created, state.last_seq, parse_time_ns(&state.last_ts));
        Some(Self {
            life: life.with_messages(first.map(|time_ns| (state.first_seq, time_ns))),
            last_sequence: state.last_seq,
        })
    }

    /// Whether a later state of the stream has another history.
    pub(super) fn is_lost_in(&self, later: &Self) -> bool {
        later.last_sequence < self.last_sequence
            || self.life.compare(&later.life) == Identity::Another
    }
}

/// Finds the orphan of a backup among the `older` ones. It reads no archives.
fn find_orphan(newest: &BackupFiles, older: &[Backup], account: &Origin) -> Option<(Backup, Ends)> {
    let newest = Ends::of(newest)?;
    let mut older = older.iter().rev().filter(|one| one.messages > 0);
    older.find_map(|backup| {
        let files = BackupFiles::open(&backup.path).ok()?;
        let is_own = files.origin().compare(account) != Identity::Another;
        let ends = Ends::of(&files).filter(|ends| is_own && ends.is_lost_in(&newest))?;
        Some((backup.clone(), ends))
    })
}

impl BackupContent {
    /// Describes a backup. `account` is the result of comparing its account with the audited one.
    pub fn new(baseline: Baseline, account: Identity) -> Self {
        Self {
            baseline,
            account,
            orphan: None,
        }
    }
}

/// The backups of one account.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct AccountBackups {
    /// The newest ones, and the rejected ones.
    pub backups: Backups,
    /// What each of the newest ones contains.
    pub contents: BTreeMap<String, BackupContent>,
    /// Descriptions of the other accounts whose backups were ignored.
    pub other_accounts: BTreeSet<String>,
}

/// A sealed backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    /// The directory.
    pub path: PathBuf,
    /// When the backup was taken.
    pub taken_at: OffsetDateTime,
    /// The number of messages.
    pub messages: u64,
    /// The last sequence of the stream.
    pub last_sequence: u64,
    /// The parts of the stream that the backup does not contain.
    pub missing: Vec<String>,
}

/// A backup that is not usable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedBackup {
    /// The directory.
    pub path: PathBuf,
    /// The stream, if it is known.
    pub stream: Option<String>,
    /// [`Kind::BackupUnsealed`], [`Kind::BackupUnfinished`], [`Kind::BackupUnusable`] or
    /// [`Kind::BackupReplaced`].
    pub kind: Kind,
    /// The reason.
    pub reason: String,
}

impl Backup {
    /// Returns the time when the backup was taken, in RFC 3339.
    pub fn taken_at_text(&self) -> String {
        self.taken_at.format(&Rfc3339).unwrap_or_default()
    }
}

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
    let (mut search, mut found) = (list_backups(directories)?, AccountBackups::default());
    // It may be the newest backup of any stream, so findings about the others could be wrong.
    if let Some(error) = search.unsupported.take() {
        return Err(error);
    }
    search.backups.retain(|stream, _| names.matches(stream));
    let rejected = &mut search.found.rejected;
    rejected.retain(|backup| {
        let stream = backup.stream.as_ref();
        stream.is_none_or(|stream| names.matches(stream))
    });
    for (stream, mut backups) in std::mem::take(&mut search.backups) {
        backups.sort_by_key(|backup| backup.taken_at);
        while let Some(mut backup) = backups.pop() {
            let files = BackupFiles::open(&backup.path);
            let origin = files.as_ref().map(BackupFiles::origin).unwrap_or_default();
            if origin.compare(account) == Identity::Another {
                found.other_accounts.insert(origin.to_string());
                continue;
            }
            let assessed =
                files.and_then(|files| Ok((assess(&files, Level::Content, on_read)?, files)));
            let mut reject = |reason: &dyn Display| {
                let stream = Some(stream.clone());
                search.reject(&backup.path, stream, Kind::BackupUnusable, reason);
            };
            // An older backup may still be usable.
            let (assessment, files) = match assessed {
                Ok(assessed) => assessed,
                Err(error) => {
                    reject(&error);
                    continue;
                }
            };
            if let Some(damage) = assessment.defects.first_damage() {
                reject(&format!("{damage}; {SALVAGE}"));
                continue;
            }
            backup.missing = assessment.missing();
            let live = assessment.scan.map(|scan| scan.live).unwrap_or_default();
            let baseline = Baseline::of_backup(&files, live, &assessment.consumers);
            let content = BackupContent {
                orphan: find_orphan(&files, &backups, account),
                ..BackupContent::new(baseline, origin.compare(account))
            };
            found.contents.insert(stream.clone(), content);
            search.found.newest.insert(stream, backup);
            break;
        }
    }
    found.backups = search.found;
    Ok(found)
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
struct Search {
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
    fn descend(&mut self, directory: &Path, remaining_depth: usize) {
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
