//! Finds the streams in the backup of an account, and those that it should have. All commands use this list, so
//! none of them can leave out a stream that another one counts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::account::{AccountFiles, AccountRecord, StreamRecord};
use super::account_part::{AccountPart, PART_FILE};
use super::backup_files::BackupFiles;
use super::error::{OfflineError, Result};
use super::unsealed::UNSAVED_STREAM;
use crate::{ACCOUNT_FILE, DefectKind, Defects, is_valid_name};
use lifeboat_model::internal::NameFilter;

/// The selected streams of an account's backup. Their archives are not read.
#[derive(Debug, Default)]
pub struct AccountStreams {
    /// The backups, by the stream's name in `backup.json`. The name of a directory only counts without that file.
    pub backups: BTreeMap<String, BackupFiles>,
    /// The streams whose backup is missing, ambiguous or can't be opened, by name.
    pub unusable: BTreeMap<String, OfflineError>,
    /// The defects of the account's backup. Those of a stream are not included.
    pub defects: Defects,
}

impl AccountStreams {
    /// Opens the backups of the selected streams, and compares them with the account record.
    ///
    /// # Errors
    /// Fails if the account record is missing, and the files that refer to it have a newer format.
    pub fn open(account: &AccountFiles, names: &NameFilter) -> Result<Self> {
        let mut streams = Self::default();
        if account.is_unfinished {
            let detail = "it was interrupted; continue it with --resume";
            streams.add_defect(DefectKind::Truncated, "the backup", detail);
        }
        let unexpected = account.unexpected.iter();
        for name in unexpected.filter(|name| !is_valid_name(name) || names.matches(name)) {
            streams.add_unexpected(name);
        }
        let mut found: BTreeMap<String, Vec<BackupFiles>> = BTreeMap::new();
        let mut present = BTreeSet::new();
        let unsaved = account.unsaved_streams();
        for name in unsaved.iter().filter(|name| names.matches(name)) {
            streams.add_defect(
                DefectKind::FewerStreams,
                "the account",
                format!("stream {name} is missing, because {UNSAVED_STREAM}"),
            );
        }
        for directory in account
            .streams
            .iter()
            .filter(|name| !unsaved.contains(name))
        {
            match BackupFiles::open(&account.path.join(directory)) {
                Ok(backup) => {
                    let name = stream_name(&backup).unwrap_or(directory).to_owned();
                    present.insert(name.clone());
                    found.entry(name).or_default().push(backup);
                }
                Err(error) => {
                    present.insert(directory.clone());
                    if names.matches(directory) {
                        streams.add_unopened(account, directory, error);
                    }
                }
            }
        }
        for (name, backups) in found.into_iter().filter(|(name, _)| names.matches(name)) {
            streams.add_backups(account, name, backups);
        }
        match &account.record {
            Some(record) => streams.compare_with_record(account, record, &present, names),
            None => streams.compare_with_parts(account, &present, names)?,
        }
        Ok(streams)
    }

    /// Returns the backups and the defects.
    ///
    /// # Errors
    /// Fails if a backup is not known to be damaged, but can't be read.
    pub fn into_readable(self) -> Result<(BTreeMap<String, BackupFiles>, Defects)> {
        let mut errors = self.unusable.into_values();
        match errors.find(|error| !matches!(error, OfflineError::NotABackup { .. })) {
            Some(error) => Err(error),
            None => Ok((self.backups, self.defects)),
        }
    }

    fn add_defect(&mut self, kind: DefectKind, place: &str, detail: impl Into<String>) {
        self.defects.push(kind.at(place, detail));
    }

    fn add_unexpected(&mut self, name: &str) {
        let detail = "it does not belong to the backup, and the nats CLI would reject it";
        self.add_defect(DefectKind::UnexpectedFile, name, detail);
    }

    fn add_unusable(&mut self, kind: DefectKind, name: &str, path: &Path, reason: &str) {
        self.add_defect(kind, name, reason);
        let error = OfflineError::not_a_backup(path, reason);
        self.unusable.insert(name.to_owned(), error);
    }

    fn add_unopened(&mut self, account: &AccountFiles, directory: &str, error: OfflineError) {
        // Without a record, a directory without a backup may be what an interrupted copy left of a stream.
        let is_unrecorded = !account.is_unfinished
            && account.record.is_some()
            && saved_digest(account, directory).is_none();
        let has_no_backup = matches!(
            error,
            OfflineError::NotABackup { .. } | OfflineError::InvalidArgument { .. }
        );
        if has_no_backup && is_unrecorded {
            return self.add_unexpected(directory);
        }
        if has_no_backup {
            self.add_defect(DefectKind::Metadata, directory, error.to_string());
        }
        self.unusable.insert(directory.to_owned(), error);
    }

    /// Adds all directories that contain one stream.
    fn add_backups(&mut self, account: &AccountFiles, name: String, backups: Vec<BackupFiles>) {
        // A restore saves the stream that it replaces, possibly inside the backup that it restores.
        let (replaced, mut backups): (Vec<_>, Vec<_>) = backups.into_iter().partition(|backup| {
            let manifest = backup.manifest.as_ref();
            manifest.is_some_and(|manifest| manifest.replaced)
        });
        if backups.is_empty() {
            backups = replaced;
        } else {
            for backup in &replaced {
                self.add_unexpected(&directory_name(backup));
            }
        }
        if backups.len() > 1 {
            let directories: Vec<String> = backups.iter().map(directory_name).collect();
            let reason = format!(
                "the directories {} all contain stream {name}; keep one, and move the others out of the backup",
                directories.join(", ")
            );
            return self.add_unusable(DefectKind::Duplicate, &name, &account.path, &reason);
        }
        let Some(backup) = backups.pop() else {
            return;
        };
        let manifest = backup.manifest.as_ref();
        let found = manifest.map(|manifest| manifest.archive_sha256.as_str());
        match saved_digest(account, &name) {
            Some(saved) if found != Some(saved) => {
                let detail = "it is not the backup that was saved with the account";
                self.add_defect(DefectKind::Manifest, &name, detail);
            }
            None if account.record.is_some() && !account.is_unfinished => {
                let detail = "it was added later: the account record does not list it as saved";
                self.add_defect(DefectKind::UnexpectedFile, &name, detail);
            }
            Some(_) | None => {}
        }
        self.backups.insert(name, backup);
    }

    fn compare_with_record(
        &mut self,
        account: &AccountFiles,
        record: &AccountRecord,
        present: &BTreeSet<String>,
        names: &NameFilter,
    ) {
        for name in record.saved() {
            if names.matches(name) && !present.contains(name) {
                let reason = "it was saved, but its directory is missing";
                self.add_unusable(DefectKind::Manifest, name, &account.path.join(name), reason);
            }
        }
        let mut selected = record.clone();
        selected.streams.retain(|name, _| names.matches(name));
        // What is missing from a stream is part of its own report.
        for missing in selected.missing_streams() {
            self.defects
                .push(DefectKind::FewerStreams.of_lack("the account", &missing));
        }
    }

    /// Finds the missing streams of a backup whose account record is missing too.
    fn compare_with_parts(
        &mut self,
        account: &AccountFiles,
        present: &BTreeSet<String>,
        names: &NameFilter,
    ) -> Result<()> {
        let detail = format!(
            "{ACCOUNT_FILE} is missing, so the backup can't be proven complete; `backup account` writes it into the \
             directory of the first stream, which may be missing too"
        );
        self.add_defect(DefectKind::NoManifest, "the account", detail);
        let mut parts = Vec::new();
        for directory in &account.streams {
            match AccountPart::read(&account.path.join(directory)) {
                Ok(part) => parts.extend(part),
                Err(error) if error.is_unsupported() => return Err(error),
                Err(error) => self.add_defect(DefectKind::Metadata, directory, error.to_string()),
            }
        }
        let Some(part) = parts.into_iter().max_by_key(|part| part.streams) else {
            return Ok(());
        };
        let advice = format!("if that is intended, delete {PART_FILE} in the other directories");
        let first = &part.record_in;
        let is_first_missing = !present.contains(first);
        if is_first_missing && names.matches(first) {
            let reason = format!("it was saved, but its directory is missing; {advice}");
            let path = account.path.join(first);
            self.add_unusable(DefectKind::Manifest, first, &path, &reason);
        }
        let known = present.len() + usize::from(is_first_missing);
        // The missing streams have unknown names, so any pattern may select them.
        let mut patterns = names.include.iter();
        let selects_known =
            !names.include.is_empty() && patterns.all(|name| present.contains(name.as_str()));
        if known < part.streams && !selects_known {
            let detail = format!(
                "{} streams were saved, but the backup has only {}; {advice}",
                part.streams,
                present.len()
            );
            self.add_defect(DefectKind::FewerStreams, "the account", detail);
        }
        Ok(())
    }
}

/// Opens the backups of all streams in an account's backup, and compares them with the account record. Archives
/// are not read.
///
/// # Errors
/// Fails if a file can't be read.
pub fn open_streams(account: &AccountFiles) -> Result<(BTreeMap<String, BackupFiles>, Defects)> {
    AccountStreams::open(account, &NameFilter::default())?.into_readable()
}

fn stream_name(backup: &BackupFiles) -> Option<&str> {
    let sealed = backup.manifest.as_ref().map(|manifest| &*manifest.stream);
    // Names become paths and subjects.
    backup
        .stream()
        .or(sealed)
        .filter(|name| is_valid_name(name))
}

fn directory_name(backup: &BackupFiles) -> String {
    let name = backup.path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Returns the digest that the account record has for the archive of a stream.
fn saved_digest<'a>(account: &'a AccountFiles, name: &str) -> Option<&'a str> {
    let Some(StreamRecord::Saved { archive_sha256, .. }) =
        account.record.as_ref()?.streams.get(name)
    else {
        return None;
    };
    Some(archive_sha256)
}
