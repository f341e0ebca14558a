//! Opens a backup: finds its files and reads everything that describes the archive, but not the archive itself.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::{Map, Value};

use super::account::{AccountFiles, check_no_collection};
use super::consumers::{self, SavedConsumer, describe_missing};
use super::disk::digest::sha256;
use super::error::{OfflineError, Result};
use super::manifest::Manifest;
use super::packed::check_unpacked;
use super::source_positions;
use super::source_positions::SourcePositions;
use crate::block_archive::check_keys;
use crate::files;
use crate::{
    Archive, ArchiveFormat, BackupLayout, CONSUMERS_FILE, Defect, DefectKind, MANIFEST_FILE,
    METADATA_FILE, Scan, StoreKeys, StreamState, is_valid_name,
};
use lifeboat_model::internal::finding::Findings;

/// The files of a backup. The archive is not read yet.
#[derive(Debug, Clone, Default)]
pub struct BackupFiles {
    /// The path that was given.
    pub path: PathBuf,
    /// The archive. Absent if the backup has none or several.
    pub archive: Option<Archive>,
    /// Path of the archive: a file, or a stream's directory.
    pub archive_path: PathBuf,
    /// The archive format according to the file name.
    pub named_format: Option<ArchiveFormat>,
    /// The content of `backup.json`.
    pub metadata: Option<Metadata>,
    /// The bytes of `backup.json`. The manifest has their digest.
    pub metadata_text: Vec<u8>,
    /// The manifest.
    pub manifest: Option<Manifest>,
    /// The consumers that were saved beside the archive.
    pub saved_consumers: Vec<SavedConsumer>,
    /// Set if a merge has changed the positions of the sources that the directory records.
    pub changed_positions: Option<SourcePositions>,
    /// The defects found so far.
    pub defects: Vec<Defect>,
}

/// The content of `backup.json`: the stream's configuration and state, as reported by the server.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct Metadata {
    /// The stream configuration.
    #[serde(default)]
    pub config: Map<String, Value>,
    /// The stream state when the backup began.
    #[serde(default)]
    pub state: Value,
}

impl BackupFiles {
    /// Opens a backup: a directory in the layout of the `nats` CLI, an archive file, or a stream's directory,
    /// either from a store or extracted from a tar. Defects are recorded and are not errors.
    ///
    /// # Errors
    /// Fails if the path does not exist or can't be a backup, and with
    /// [`ArchiveError::Unsupported`](crate::ArchiveError::Unsupported) if a file has a newer format.
    pub fn open(path: &Path) -> Result<Self> {
        let file = match fs::metadata(path) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let path = path.to_owned();
                return Err(OfflineError::NotFound { path });
            }
            Err(error) => return Err(OfflineError::io("opening", path)(error)),
        };
        check_no_collection(path)?;
        let mut backup = Self {
            path: path.to_owned(),
            archive_path: path.to_owned(),
            ..Self::default()
        };
        if file.is_file() {
            // The path of an archive inside a backup directory selects the whole backup.
            let layout = BackupLayout::at(path.parent().unwrap_or(Path::new("")));
            let mut formats = layout.formats().into_iter();
            let is_in_backup = formats.any(|format| layout.archive(format) == path);
            if is_in_backup && layout.metadata().is_file() {
                backup.open_directory(&layout)?;
                return Ok(backup);
            }
            check_unpacked(path)?;
        } else if !files::has_stored_config(path) {
            backup.open_directory(&BackupLayout::at(path))?;
            return Ok(backup);
        }
        backup.archive = Some(Archive::open(path)?);
        backup.add_defect(DefectKind::NoManifest, "the backup", NO_MANIFEST);
        Ok(backup)
    }

    /// Like [`BackupFiles::open`], for a stream's directory that may be encrypted at rest.
    ///
    /// # Errors
    /// Also fails with [`OfflineError::InvalidArgument`] if no key opens it.
    pub fn open_with_keys(path: &Path, keys: &StoreKeys) -> Result<Self> {
        let mut backup = Self::open(path)?;
        require_key(path, keys)?;
        backup.archive = backup.archive.map(|archive| archive.with_keys(keys));
        Ok(backup)
    }

    /// Returns the stream's configuration from `backup.json`.
    pub fn config(&self) -> Option<&Map<String, Value>> {
        self.metadata
            .as_ref()
            .map(|metadata| &metadata.config)
            .filter(|config| !config.is_empty())
    }

    /// Returns the stream's name from `backup.json`.
    pub fn stream(&self) -> Option<&str> {
        self.config()?.get("name")?.as_str()
    }

    /// Returns the stream's state from `backup.json`, as it was when the backup began.
    pub fn state(&self) -> Option<StreamState> {
        let state = &self.metadata.as_ref()?.state;
        serde_json::from_value(state.clone()).ok()
    }

    /// Describes the durable consumers that the stream had and that are missing from the backup.
    pub fn missing_consumers(&self) -> Findings {
        let Some(manifest) = &self.manifest else {
            return Findings::default();
        };
        describe_missing(&manifest.missing_consumers, &self.saved_consumers)
    }

    /// Describes what is missing from the backup according to its manifest.
    pub fn missing(&self) -> Findings {
        let recorded = self.manifest.iter().flat_map(|manifest| &manifest.missing);
        recorded.cloned().chain(self.missing_consumers()).collect()
    }

    /// Returns the number of messages that were removed from the stream during the backup.
    pub(super) fn removed_meanwhile(&self) -> u64 {
        self.manifest
            .as_ref()
            .map_or(0, |manifest| manifest.removed_meanwhile)
    }

    /// Returns the archive.
    ///
    /// # Errors
    /// Fails with [`OfflineError::NotABackup`] and the first damage if there is no archive to read.
    pub fn require_archive(&self) -> Result<&Archive> {
        self.archive.as_ref().ok_or_else(|| self.not_a_backup())
    }

    /// Returns the stream's name from `backup.json`, else from the archive.
    pub(super) fn name<'a>(&'a self, scan: &'a Scan) -> Option<&'a str> {
        let archived = scan.meta.as_ref().map(|meta| meta.name.as_str());
        self.stream().or(archived)
    }

    /// Returns the error for a backup without an archive to read.
    pub(super) fn not_a_backup(&self) -> OfflineError {
        let damage = self.defects.iter().find(|defect| defect.is_damage());
        let reason = damage.map_or_else(|| String::from("it has no archive"), ToString::to_string);
        OfflineError::not_a_backup(&self.path, reason)
    }

    fn add_defect(&mut self, kind: DefectKind, place: &str, detail: impl Into<String>) {
        self.defects.push(kind.at(place, detail));
    }

    fn open_directory(&mut self, layout: &BackupLayout) -> Result<()> {
        // Without permission to read it, the directory would look empty below.
        let directory = match layout.directory() {
            path if path.as_os_str().is_empty() => Path::new("."),
            path => path,
        };
        let io_error = OfflineError::io("reading", layout.directory());
        let _entries = fs::read_dir(directory).map_err(io_error)?;
        let formats = layout.formats();
        let has_metadata = layout.metadata().is_file();
        if formats.is_empty() && !has_metadata && !layout.manifest().is_file() {
            if AccountFiles::is_account(layout.directory()) {
                let reason =
                    "it contains the backups of several streams; pass the directory of one of them";
                return Err(OfflineError::invalid(self.path.display(), reason));
            }
            let reason = "it contains neither backup.json nor an archive";
            return Err(OfflineError::not_a_backup(&self.path, reason));
        }
        let name = layout.directory().file_name().unwrap_or_default();
        if name
            .to_string_lossy()
            .starts_with(lifeboat_files::PARTIAL_PREFIX)
        {
            let detail = "it is unfinished, because the command that created it was interrupted";
            self.add_defect(DefectKind::Truncated, "the backup", detail);
        }
        match formats[..] {
            [format] => {
                self.named_format = Some(format);
                self.archive_path = layout.archive(format);
                self.archive = Some(Archive::open(&self.archive_path)?);
            }
            [] => self.add_defect(DefectKind::Truncated, "the backup", "it has no archive"),
            _ => self.add_defect(DefectKind::Duplicate, "the backup", "it has two archives"),
        }
        self.read_metadata(layout);
        self.read_manifest(layout)?;
        self.read_consumers(layout)?;
        self.defects
            .extend(source_positions::check(layout.directory())?);
        if let Some(state) = self.state()
            && let Some(archive) = self.archive.take()
        {
            self.archive = Some(archive.starting_at(state.first_seq));
        }
        Ok(())
    }

    /// Reads the consumers that were saved beside the archive, and compares the file with its digest.
    fn read_consumers(&mut self, layout: &BackupLayout) -> Result<()> {
        let recorded = self.manifest.as_ref();
        let recorded = recorded.map(|manifest| manifest.saved_consumers_sha256.clone());
        let path = layout.consumers();
        if !path.exists() && recorded.as_ref().is_none_or(Option::is_none) {
            return Ok(());
        }
        match consumers::read(&path) {
            Err(error) => {
                self.add_defect(DefectKind::Metadata, CONSUMERS_FILE, error.into_damage()?)
            }
            // Names become directories in a store.
            Ok((saved, _)) if !saved.iter().all(|saved| is_valid_name(&saved.name)) => {
                let detail = "it contains an invalid consumer name";
                self.add_defect(DefectKind::Metadata, CONSUMERS_FILE, detail);
            }
            Ok((_, text)) if recorded.is_some_and(|digest| digest != Some(sha256(&text))) => {
                self.add_defect(DefectKind::Manifest, CONSUMERS_FILE, WRONG_DIGEST);
            }
            Ok((saved, _)) => self.saved_consumers = saved,
        }
        Ok(())
    }

    fn read_metadata(&mut self, layout: &BackupLayout) {
        const PLACE: &str = METADATA_FILE;
        self.metadata_text = match lifeboat_files::read(&layout.metadata()) {
            Ok(text) => text,
            Err(error) => return self.add_defect(DefectKind::Metadata, PLACE, error.to_string()),
        };
        if self.metadata_text.is_empty() {
            return self.add_defect(DefectKind::Metadata, PLACE, EMPTY_METADATA);
        }
        match serde_json::from_slice::<Metadata>(&self.metadata_text) {
            Ok(metadata) => self.metadata = Some(metadata),
            Err(error) => return self.add_defect(DefectKind::Metadata, PLACE, error.to_string()),
        }
        match self.stream().map(is_valid_name) {
            Some(true) => {}
            Some(false) => {
                self.add_defect(DefectKind::Metadata, PLACE, "the stream's name is invalid")
            }
            None => self.add_defect(DefectKind::Metadata, PLACE, "its configuration has no name"),
        }
        if self.state().is_none() {
            let detail = "the stream's state can't be read";
            self.add_defect(DefectKind::Metadata, PLACE, detail);
        }
    }

    fn read_manifest(&mut self, layout: &BackupLayout) -> Result<()> {
        match Manifest::read(&layout.manifest()) {
            Ok(manifest) => self.manifest = Some(manifest),
            Err(error) if error.is_not_found() => {
                self.add_defect(DefectKind::NoManifest, "the backup", NO_MANIFEST);
            }
            Err(error) => {
                self.add_defect(DefectKind::Metadata, MANIFEST_FILE, error.into_damage()?)
            }
        }
        Ok(())
    }
}

/// Rejects keys that do not open an encrypted directory.
pub(super) fn require_key(path: &Path, keys: &StoreKeys) -> Result<()> {
    match check_keys(path, keys) {
        Err(reason) if !keys.is_empty() => Err(OfflineError::invalid(path.display(), &reason)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Detail of a defect: a file does not match its digest in the manifest.
pub(super) const WRONG_DIGEST: &str = "its SHA-256 differs from the one in the manifest";

const NO_MANIFEST: &str = "lifeboat.json is missing, so the backup can't be proven complete";

/// The `nats` CLI creates an empty `backup.json` for a stream with memory storage, which it does not back up.
const EMPTY_METADATA: &str = "it is empty: the backup was interrupted, or the stream has memory storage, \
which `nats backup account` does not save";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_consumers_cannot_have_paths_as_names() {
        let directory = tempfile::tempdir().unwrap();
        let layout = BackupLayout::at(directory.path());
        fs::write(layout.metadata(), r#"{"config":{"name":"S"},"state":{}}"#).unwrap();
        let saved = |name: &str| {
            let position = r#"{"consumer_seq":0,"stream_seq":0}"#;
            let text = format!(
                r#"[{{"name":"{name}","reason":"not-in-archive","created":null,"config":{{}},
                "delivered":{position},"ack_floor":{position},"num_ack_pending":0}}]"#
            );
            fs::write(layout.consumers(), text).unwrap();
            let backup = BackupFiles::open(directory.path()).unwrap();
            backup.saved_consumers.len()
        };
        assert_eq!(saved("billing"), 1);
        assert_eq!(saved("../../evil"), 0);
    }
}
