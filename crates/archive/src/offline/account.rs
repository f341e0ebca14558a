//! The backup of an account: a directory for each stream, as the `nats` CLI creates it, and our account record.
//!
//! The record lists what the account had and what was saved. It is stored in the directory of the first saved
//! stream, because the `nats` CLI rejects other files beside the directories. The other streams refer to it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::account_part::AccountPart;
use super::disk::durability::write_together;
use super::disk::staging::replace_json;
use super::document::read_document;
use super::error::{OfflineError, Result};
use super::manifest::Manifest;
use super::nested::Nested;
use super::packed::{check_unpacked, is_store};
use crate::files::{self, LOST_AND_FOUND};
use crate::{ACCOUNT_FILE, BackupLayout, compat, is_valid_name};
use lifeboat_model::internal::finding::{Finding, Findings, stored, topics};

/// The version of the account record that we write. Version 2 has findings in place of sentences.
const VERSION: u32 = 2;
/// The most backups that an error names.
const MAX_NAMED_BACKUPS: usize = 7;
/// The most files of a wrong directory that are searched for a packed backup.
const MAX_EXAMINED_FILES: usize = 32;

/// What an account had, and what was saved of it (`lifeboat-account.json`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountRecord {
    /// Version of the record.
    pub version: u32,
    /// Number of streams and consumers in the account when the backup began, as reported by the server.
    pub counts_before: AccountCounts,
    /// Number of streams and consumers in the account when the last stream was saved.
    pub counts_after: AccountCounts,
    /// Patterns of the selected stream names. If there are none, all streams were selected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub include: Vec<String>,
    /// Patterns of the excluded stream names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exclude: Vec<String>,
    /// The outcome for every stream that existed at some time during the backup, by name.
    pub streams: BTreeMap<String, StreamRecord>,
    /// What is missing between streams, and the differences between the server's counts and the listed streams.
    #[serde(default, with = "stored", skip_serializing_if = "Findings::is_empty")]
    pub unexplained: Findings,
    /// Time at which the backup began, RFC 3339.
    pub began_at: String,
    /// Time at which the last stream was saved, RFC 3339. Streams are saved one after the other, so the backup
    /// does not show the account at a single point in time.
    pub ended_at: String,
    /// Version of the server that the backup was taken from.
    pub server: Option<semver::Version>,
    /// Version of Lifeboat, with the commit of the program if it is known: `0.1.1+2bcdf49`.
    pub lifeboat: String,
}

/// The number of streams and consumers of an account, as reported by the server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountCounts {
    /// Number of streams.
    pub streams: u64,
    /// Number of consumers of all streams.
    pub consumers: u64,
}

/// The outcome for a stream in the backup of an account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum StreamRecord {
    /// The stream was saved.
    Saved {
        /// SHA-256 of the archive, in hexadecimal.
        archive_sha256: String,
        /// Number of consumers that the stream had.
        consumers: u64,
        /// Time at which the backup of the stream was complete, RFC 3339.
        taken_at: String,
        /// What is missing from the backup.
        #[serde(default, with = "stored", skip_serializing_if = "Findings::is_empty")]
        missing: Findings,
    },
    /// The stream was not selected.
    Excluded,
    /// The stream could not be saved.
    Failed {
        /// Why it failed.
        reason: String,
    },
    /// The stream was deleted before it could be saved.
    Deleted,
    /// The stream was created after the backup had begun, and is not part of it.
    CreatedLater,
}

impl StreamRecord {
    /// Returns the finding about a stream that has [failed](Self::Failed).
    pub fn describe_failure(stream: &str, reason: &str) -> Finding {
        let text = format!("stream {stream} was not saved: {reason}");
        Finding::new(topics::INCOMPLETE_BACKUP, text).of_stream(stream)
    }

    /// Returns the record of a stream that was saved.
    pub fn saved(manifest: &Manifest, missing: Findings) -> Self {
        Self::Saved {
            archive_sha256: manifest.archive_sha256.clone(),
            consumers: (manifest.consumers.len() + manifest.missing_consumers.len()) as u64,
            taken_at: manifest.taken_at.clone(),
            missing,
        }
    }
}

impl AccountRecord {
    /// Creates the record of a backup that begins now.
    pub fn new(counts: AccountCounts, began_at: String) -> Self {
        Self {
            version: VERSION,
            counts_before: counts,
            counts_after: counts,
            ended_at: began_at.clone(),
            began_at,
            lifeboat: lifeboat_model::internal::release::version(),
            ..Self::default()
        }
    }

    /// Describes everything that is missing from the backup: whole streams and parts of them.
    pub fn missing(&self) -> Findings {
        let mut all = self.missing_streams();
        for (name, record) in &self.streams {
            if let StreamRecord::Saved { missing, .. } = record {
                all.extend(missing.clone().about_stream(name));
            }
        }
        all
    }

    /// Describes the streams that could not be saved, and unexplained differences of the counts.
    pub fn missing_streams(&self) -> Findings {
        let mut missing = Findings::default();
        for (name, record) in &self.streams {
            if let StreamRecord::Failed { reason } = record {
                missing.push(StreamRecord::describe_failure(name, reason));
            }
        }
        missing.extend(self.unexplained.iter().cloned());
        missing
    }

    /// Returns the record as commands print it, with sentences in place of findings.
    pub fn to_output(&self) -> Value {
        let mut output = json!(self);
        if !self.unexplained.is_empty() {
            output["unexplained"] = json!(self.unexplained);
        }
        for (name, record) in &self.streams {
            if let StreamRecord::Saved { missing, .. } = record
                && !missing.is_empty()
            {
                output["streams"][name]["missing"] = json!(missing);
            }
        }
        output
    }

    /// Returns the names of the saved streams.
    pub fn saved(&self) -> impl Iterator<Item = &str> {
        let streams = self.streams.iter();
        streams.filter_map(|(name, record)| {
            matches!(record, StreamRecord::Saved { .. }).then_some(name.as_str())
        })
    }

    /// Writes the record into the directory of an account's backup, and removes what earlier runs left.
    pub fn write(&self, directory: &Path) -> Result<()> {
        let target = match self.saved().next() {
            Some(first) => {
                let part = AccountPart::new(self.saved().count(), first);
                let directories = self.saved().map(|name| directory.join(name));
                let directories = Vec::from_iter(directories.filter(|stream| stream.is_dir()));
                write_together(&directories, |stream| part.write(stream))?;
                directory.join(first)
            }
            None => directory.to_owned(),
        };
        let record = Self {
            version: VERSION,
            ..self.clone()
        };
        replace_json(&target.join(ACCOUNT_FILE), &record)?;
        for (path, _) in find_records(directory)? {
            if path.parent() != Some(&*target) {
                fs::remove_file(&path).map_err(OfflineError::io("removing", &path))?;
            }
        }
        for name in list_directory(directory)?.1 {
            let path = directory.join(name);
            if compat::is_abandoned_staging(&path) {
                fs::remove_dir_all(&path).map_err(OfflineError::io("removing", &path))?;
            }
        }
        Ok(())
    }

    /// Whether this is the record that is written before the first stream.
    fn is_initial(&self) -> bool {
        self.streams.is_empty() && self.counts_before.streams > 0 && self.began_at == self.ended_at
    }
}

/// The files of an account's backup.
#[derive(Debug, Clone)]
pub struct AccountFiles {
    /// The directory of the backup.
    pub path: PathBuf,
    /// Names of the directories of its streams. [`AccountStreams`](super::AccountStreams) has the streams' names.
    pub streams: Vec<String>,
    /// The account record. Absent if another tool made the backup, or if it was interrupted.
    pub record: Option<AccountRecord>,
    /// Whether the backup was interrupted.
    pub is_unfinished: bool,
    /// Names of files and directories that do not belong to a backup.
    pub unexpected: Vec<String>,
}

/// What stands between the stream and the time in the name of the directory with a replaced stream.
pub const REPLACED_INFIX: &str = "-replaced-";

impl AccountFiles {
    /// Whether a directory contains backups of streams, and is not itself the backup of a stream.
    pub fn is_account(path: &Path) -> bool {
        if files::has_stream(path) {
            return false;
        }
        let has_metadata = |name: &String| BackupLayout::at(path.join(name)).metadata().is_file();
        path.join(ACCOUNT_FILE).exists()
            || list_directory(path).is_ok_and(|(names, _)| names.iter().any(has_metadata))
    }

    /// Opens the directory of an account's backup.
    ///
    /// # Errors
    /// Fails if the directory or an account record in it can't be read.
    pub fn open(path: &Path) -> Result<Self> {
        if !path.exists() {
            let path = path.to_owned();
            return Err(OfflineError::NotFound { path });
        }
        if path.is_file() {
            check_unpacked(path)?;
            let reason = "it is a file, but the backup of an account is a directory";
            return Err(OfflineError::invalid(path.display(), reason));
        }
        check_no_collection(path)?;
        if BackupLayout::at(path).metadata().is_file() {
            let reason = "it is the backup of one stream, not of an account";
            return Err(OfflineError::invalid(path.display(), reason));
        }
        let (streams, mut unexpected) = list_directory(path)?;
        unexpected.retain(|name| name != ACCOUNT_FILE);
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let mut records = find_records(path)?;
        // If there are two records, the process was killed before it removed the older one.
        records.sort_by(|(_, a), (_, b)| a.ended_at.cmp(&b.ended_at));
        let record = records.pop().map(|(_, record)| record);
        Ok(Self {
            path: path.to_owned(),
            streams,
            // The hidden directory may have been renamed or copied.
            is_unfinished: name.starts_with(lifeboat_files::PARTIAL_PREFIX)
                || record.as_ref().is_some_and(AccountRecord::is_initial),
            record,
            unexpected,
        })
    }
}

/// Rejects a directory that has more than one backup of one account.
pub(super) fn check_no_collection(path: &Path) -> Result<()> {
    let reason = if files::is_repository(path) || files::is_system_repository(path) {
        "it is a repository; `lifeboat repo list --repo` shows its points, and restores take it with --repo"
    } else if files::is_system_backup(path) {
        "it is the backup of a system; use `lifeboat restore system`, or name the directory of one account in it"
    } else if let backups @ [_, ..] = &*backups_inside(path) {
        &describe_choice(backups)
    } else if is_store(path) {
        "it is a server's store, not a backup; `lifeboat salvage STORE --out DIR` turns it into one"
    } else {
        return check_nothing_nested(path);
    };
    Err(OfflineError::invalid(path.display(), reason))
}

/// Rejects a directory that has backups only further down, in files with other names, or in packed files.
fn check_nothing_nested(path: &Path) -> Result<()> {
    // An account whose streams all lack `backup.json` is damaged.
    let has_stream = |name: &String| files::has_stream(&path.join(name));
    let has_streams = || list_directory(path).is_ok_and(|(names, _)| names.iter().any(has_stream));
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_unfinished = name.starts_with(lifeboat_files::PARTIAL_PREFIX);
    if is_unfinished || files::has_stream(path) || AccountFiles::is_account(path) || has_streams() {
        return Ok(());
    }
    let nested = Nested::search(path, AccountFiles::is_account);
    if nested.backups.is_empty() {
        let mut files = nested.other_files.iter().take(MAX_EXAMINED_FILES);
        return files.try_for_each(|file| check_unpacked(file));
    }
    let choice = describe_choice(&nested.backups);
    Err(OfflineError::invalid(path.display(), &choice))
}

/// Lists the backups of accounts and systems in a directory that is no backup itself, such as one for each night.
pub fn backups_inside(path: &Path) -> Vec<PathBuf> {
    if files::has_stream(path) || (AccountFiles::is_account(path) && !has_only_replaced(path)) {
        return Vec::new();
    }
    let entries = files::list(path).unwrap_or_default().into_iter();
    let mut backups: Vec<_> = entries
        .filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'))
        .map(|entry| entry.path())
        .filter(|inner| files::is_system_backup(inner) || AccountFiles::is_account(inner))
        .collect();
    backups.sort_unstable();
    backups
}

/// A restore saves the stream that it replaces beside its backup, which does not make that directory an account.
fn has_only_replaced(path: &Path) -> bool {
    let names = list_directory(path).unwrap_or_default().0;
    let has_metadata = |name: &&String| BackupLayout::at(path.join(name)).metadata().is_file();
    let mut streams = names.iter().filter(has_metadata);
    !path.join(ACCOUNT_FILE).exists() && streams.all(|name| name.contains(REPLACED_INFIX))
}

/// Names the last backups first, because with dates as names they are the newest.
fn describe_choice(backups: &[PathBuf]) -> String {
    let named = backups.iter().rev().take(MAX_NAMED_BACKUPS);
    let mut names: Vec<_> = named.map(|path| path.display().to_string()).collect();
    if backups.len() > names.len() {
        names.push(format!("and {} more", backups.len() - names.len()));
    }
    format!(
        "it is a directory of backups; name one of them: {}",
        names.join(", ")
    )
}

/// Lists a directory: the subdirectories that contain a stream or are named like one, and all other entries.
fn list_directory(path: &Path) -> Result<(Vec<String>, Vec<String>)> {
    let (mut streams, mut others) = (Vec::new(), Vec::new());
    for entry in files::list(path).map_err(OfflineError::io("reading", path))? {
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        let is_named_like_stream = is_valid_name(&name) && !files::is_system_entry(&path);
        let is_stream = is_named_like_stream || files::has_stream(&path);
        if is_stream && path.is_dir() && !name.starts_with(lifeboat_files::PARTIAL_PREFIX) {
            streams.push(name);
        } else if name != LOST_AND_FOUND {
            others.push(name);
        }
    }
    streams.sort_unstable();
    others.sort_unstable();
    Ok((streams, others))
}

/// Finds the account records in a directory and in the directories of its streams.
fn find_records(directory: &Path) -> Result<Vec<(PathBuf, AccountRecord)>> {
    let (streams, _) = list_directory(directory)?;
    let directories = streams.iter().map(|name| directory.join(name));
    let mut records = Vec::new();
    for directory in directories.chain([directory.to_owned()]) {
        let path = directory.join(ACCOUNT_FILE);
        match read_document(&path, VERSION, compat::upgrade_account_record) {
            Ok((record, _)) => records.push((path, record)),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.into_error(&path)),
        }
    }
    Ok(records)
}
