//! The backup that a restore test reads. Archives are opened only if the files beside them do not contain the
//! configuration.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use semver::Version;
use serde_json::{Map, Value};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::account::{AccountInput, Link, links};
use super::error::RestoreTestError;
use lifeboat_archive::internal::offline::{
    AccountFiles, AccountStreams, BackupFiles, OfflineError, SystemFiles,
};
use lifeboat_archive::internal::{ArchiveFormat, Defects, files};
use lifeboat_engine::internal::backup::{BackupSpan, StreamBackup};
use lifeboat_model::internal::{NameFilter, SystemFilter};

#[derive(Debug)]
pub struct BackupInput {
    pub path: PathBuf,
    pub is_account: bool,
    pub streams: Vec<StreamInput>,
    pub(super) defects: Defects,
    /// Whether an account record lists all saved streams.
    pub(super) has_record: bool,
    pub(super) span: BackupSpan,
}

#[derive(Debug, Clone)]
pub struct StreamInput {
    /// Name of the stream, or of its directory if the backup does not contain the stream's name.
    pub name: String,
    pub path: PathBuf,
    /// Configuration of the stream. Empty if it cannot be read.
    pub config: Map<String, Value>,
    pub archive_bytes: u64,
    /// Size of the messages in the stream, or 0 if it is unknown.
    pub bytes: u64,
    pub last_sequence: Option<u64>,
    /// Format of the archive, if it is readable.
    pub format: Option<ArchiveFormat>,
    /// Version of the server from which the backup was taken, if it is known.
    pub server: Option<Version>,
    pub taken_at: Option<OffsetDateTime>,
    /// Time of the last message. The backup was taken later.
    pub last_message_at: Option<OffsetDateTime>,
    pub modified_at: Option<OffsetDateTime>,
    /// Only in the backup of a system.
    pub(super) account: Option<Arc<AccountInput>>,
}

impl BackupInput {
    /// Opens a backup and selects streams by name.
    ///
    /// # Errors
    /// [`RestoreTestError::Offline`] if the backup does not exist or cannot be read, and
    /// [`RestoreTestError::NoMatchingStream`] if no stream is selected.
    pub fn open(path: &Path, names: &NameFilter) -> Result<Self, RestoreTestError> {
        if files::is_system_backup(path) {
            return Self::open_system(path, &names.clone().into())?.require_streams();
        }
        let is_account = path.is_dir() && AccountFiles::is_account(path);
        let (backups, defects, record) = if is_account {
            let account = AccountFiles::open(path)?;
            let (backups, defects) = AccountStreams::open(&account, names)?.into_readable()?;
            (backups, defects, account.record)
        } else {
            let backup = BackupFiles::open(path)?;
            let name = backup
                .stream()
                .map_or_else(|| file_name(path), str::to_owned);
            (BTreeMap::from([(name, backup)]), Defects::default(), None)
        };
        let streams: Vec<_> = backups
            .into_iter()
            .filter(|(name, _)| names.matches(name))
            .map(|(name, backup)| StreamInput::new(name, &backup))
            .collect();
        Self {
            path: path.to_owned(),
            is_account,
            streams,
            defects,
            has_record: record.is_some(),
            span: (record.as_ref()).map_or_else(BackupSpan::default, BackupSpan::of_account),
        }
        .require_streams()
    }

    fn open_system(path: &Path, filter: &SystemFilter) -> Result<Self, RestoreTestError> {
        let (system, mut streams) = (SystemFiles::open(path)?, Vec::new());
        let (accounts, mut defects) =
            system.accounts(|id, name| filter.streams_of(id, name).is_some())?;
        for (id, files) in accounts {
            let account = Arc::new(AccountInput::new(&system.record, &id));
            let names = filter.streams_of(&id, &account.name).unwrap_or_default();
            let (backups, own) = AccountStreams::open(&files, &names)?.into_readable()?;
            for mut defect in own.kept().iter().cloned() {
                defect.place = format!("account {}: {}", account.name, defect.place);
                defects.push(defect);
            }
            streams.extend(backups.iter().map(|(name, backup)| StreamInput {
                account: Some(Arc::clone(&account)),
                ..StreamInput::new(format!("{}/{name}", account.name), backup)
            }));
        }
        Ok(Self {
            path: path.to_owned(),
            is_account: true,
            streams,
            defects,
            has_record: true,
            span: BackupSpan::of_system(&system.record),
        })
    }

    fn require_streams(self) -> Result<Self, RestoreTestError> {
        if !self.streams.is_empty() {
            return Ok(self);
        }
        let path = self.path;
        Err(match self.defects.first_damage() {
            Some(damage) => OfflineError::NotABackup {
                path,
                reason: damage.to_string(),
            }
            .into(),
            None => RestoreTestError::NoMatchingStream { path },
        })
    }

    /// Returns the newest version of the servers from which the streams were backed up.
    pub fn server(&self) -> Option<&Version> {
        let streams = self.streams.iter();
        streams.filter_map(|stream| stream.server.as_ref()).max()
    }

    /// Whether all archives are block archives, which only servers up to 2.14 write.
    pub fn has_block_archives(&self) -> bool {
        self.streams
            .iter()
            .all(|stream| stream.format == Some(ArchiveFormat::Block))
    }

    /// Returns the time of the oldest stream backup, unless one of the times is unknown.
    pub(crate) fn taken_at(&self) -> Option<OffsetDateTime> {
        let times: Option<Vec<_>> = self.streams.iter().map(|stream| stream.taken_at).collect();
        times?.into_iter().min()
    }
}

impl StreamInput {
    fn new(name: String, backup: &BackupFiles) -> Self {
        let state = backup.state();
        let manifest = backup.manifest.as_ref();
        let (archive_bytes, modified) = size_and_time(&backup.archive_path);
        // The manifest of a converted backup contains the time of the conversion, not of the backup.
        let original = manifest.filter(|manifest| manifest.proves_completeness());
        let archive = backup.archive.as_ref();
        Self {
            server: manifest.and_then(|manifest| manifest.server.clone()),
            taken_at: original.and_then(|manifest| parse_time(&manifest.taken_at)),
            last_message_at: state.as_ref().and_then(|state| parse_time(&state.last_ts)),
            modified_at: modified.map(OffsetDateTime::from),
            archive_bytes,
            account: None,
            bytes: state.as_ref().map_or(0, |state| state.bytes),
            last_sequence: manifest.map(|manifest| manifest.last_sequence),
            format: archive.and_then(|archive| archive.format().ok()),
            path: backup.path.clone(),
            config: backup.config().cloned().unwrap_or_default(),
            name,
        }
    }

    /// Reads the name, the configuration and the time of the last message from the archive, unless the
    /// configuration is known. This applies to store directories and to archives without other files. Errors are
    /// ignored here, because the restore reports them.
    pub(super) async fn read_config_if_missing(&mut self) {
        if !self.config.is_empty() {
            return;
        }
        if let Ok(backup) = StreamBackup::open(&self.path).await
            && let Ok(config) = backup.config()
        {
            self.config = config.clone();
            if self.account.is_none() {
                backup.stream().clone_into(&mut self.name);
            }
            self.bytes = self.bytes.max(backup.bytes());
            let last = backup.scan.totals.and_then(|sums| sums.last_time_ns);
            let last = last.map(|last| OffsetDateTime::from_unix_timestamp_nanos(last.into()));
            self.last_message_at = last.and_then(Result::ok).or(self.last_message_at);
        }
    }

    pub(super) fn links(&self) -> Vec<Link> {
        links(self.account.as_deref(), &self.config)
    }

    pub(super) fn placement_cluster(&self) -> Option<&str> {
        let cluster = self.config.get("placement")?.get("cluster")?.as_str()?;
        Some(cluster).filter(|cluster| !cluster.is_empty())
    }

    /// The tags that its servers must have.
    pub(super) fn placement_tags(&self) -> Vec<String> {
        let required = self.all_placement_tags();
        let required = required.filter(|tag| !tag.starts_with('!'));
        required.map(str::to_owned).collect()
    }

    /// The tags that its servers must not have. In the placement, they start with an exclamation mark.
    pub(super) fn excluded_tags(&self) -> impl Iterator<Item = &str> {
        self.all_placement_tags()
            .filter_map(|tag| tag.strip_prefix('!'))
    }

    fn all_placement_tags(&self) -> impl Iterator<Item = &str> {
        let placement = self.config.get("placement");
        let tags = placement.and_then(|placement| placement.get("tags"));
        let tags = tags.and_then(Value::as_array).into_iter().flatten();
        tags.filter_map(Value::as_str)
    }
}

#[cfg(test)]
impl StreamInput {
    /// Creates a stream backup of which only the name is known.
    pub(super) fn unknown(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            path: PathBuf::new(),
            config: Map::new(),
            archive_bytes: 0,
            bytes: 0,
            last_sequence: None,
            format: None,
            server: None,
            taken_at: None,
            last_message_at: None,
            modified_at: None,
            account: None,
        }
    }
}

/// Returns the size and the latest modification time of a file, or of all files in a directory.
fn size_and_time(path: &Path) -> (u64, Option<SystemTime>) {
    let Ok(metadata) = fs::metadata(path) else {
        return (0, None);
    };
    if metadata.is_file() {
        return (metadata.len(), metadata.modified().ok());
    }
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.fold((0, None), |(bytes, modified), entry| {
        let (entry_bytes, entry_modified) = size_and_time(&entry.path());
        (bytes + entry_bytes, modified.max(entry_modified))
    })
}

/// Parses a timestamp. Servers report the zero time for empty streams, which is ignored.
fn parse_time(text: &str) -> Option<OffsetDateTime> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    (time.year() > 1970).then_some(time)
}

/// Returns the name of a file or directory, also for paths such as `.`.
pub(super) fn file_name(path: &Path) -> String {
    let absolute = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let name = absolute.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}
