//! Reads the configurations of streams and consumers from a backup.

use std::path::{Path, PathBuf};

use super::error::Result;
use super::file::{ConfigFile, invalid};
use super::saved_positions::{Positions, StreamPositions};
use super::witnesses::Evidence;
use lifeboat_archive::internal::files::has_stored_config;
use lifeboat_archive::internal::offline::{
    AccountFiles, BackupFiles, OfflineError, assess, open_streams,
};
use lifeboat_archive::internal::{BackupLayout, Level};
use lifeboat_model::internal::config::config_to_create;
use lifeboat_model::internal::finding::{Findings, topics};

/// The configurations in a backup, and what it lacks.
#[derive(Default)]
pub(crate) struct BackupConfigs {
    pub(crate) files: Vec<(ConfigFile, PathBuf)>,
    pub(crate) findings: Findings,
    pub(crate) positions: Positions,
    /// The backup of each stream.
    pub(crate) streams: Vec<PathBuf>,
}

/// Whether a directory is the backup of one stream.
pub(crate) fn is_stream_backup(directory: &Path) -> bool {
    !BackupLayout::at(directory).formats().is_empty() || has_stored_config(directory)
}

/// Reads the backup of a stream or an account. Archives are read to their end, because they contain the consumers.
pub(crate) fn read(path: &Path) -> Result<BackupConfigs> {
    let mut configs = BackupConfigs::default();
    if !AccountFiles::is_account(path) {
        configs.add(&BackupFiles::open(path)?)?;
        return Ok(configs);
    }
    let account = AccountFiles::open(path)?;
    let (backups, defects) = open_streams(&account)?;
    defects.check().map_err(OfflineError::from)?;
    configs.findings.extend(
        account
            .record
            .iter()
            .flat_map(|record| record.missing_streams().under(topics::INCOMPLETE_BACKUP)),
    );
    for backup in backups.values() {
        configs.add(backup)?;
    }
    Ok(configs)
}

impl BackupConfigs {
    fn add(&mut self, backup: &BackupFiles) -> Result<()> {
        let path = &backup.path;
        let assessment = assess(backup, Level::Checksums, None)?;
        // A damaged archive can lack consumers.
        assessment.defects.check().map_err(OfflineError::from)?;
        let scan = assessment.into_scan(backup)?;
        let config = backup
            .config()
            .or(scan.meta.as_ref().map(|meta| &meta.config));
        let mut config = config.map(config_to_create).unwrap_or_default();
        // The file of a store has more than the configuration.
        config.retain(|field, _| !field.eq_ignore_ascii_case("created"));
        let name = config.get("name").and_then(|name| name.as_str());
        let name = name.filter(|name| lifeboat_archive::internal::is_valid_name(name));
        let name = name.ok_or_else(|| invalid(path, "name", "the backup names no stream"))?;
        let name = name.to_owned();
        let mut positions = StreamPositions::default();
        for consumer in scan.consumers {
            if consumer.is_durable() && !consumer.is_sourcing() {
                positions
                    .consumers
                    .insert(consumer.name.clone(), consumer.next_sequence() - 1);
                let file = ConfigFile::Consumer {
                    stream: Some(name.clone()),
                    name: consumer.name,
                    config: consumer.config,
                };
                self.files.push((file, path.clone()));
            }
        }
        let evidence = backup.state().map(|state| Evidence::of_backup(&state));
        positions.evidence = evidence.unwrap_or_default();
        self.positions.insert(name.clone(), positions);
        self.findings
            .extend(backup.missing_consumers().of_stream(&name));
        (self.files).push((ConfigFile::Stream { name, config }, path.clone()));
        self.streams.push(path.clone());
        Ok(())
    }
}
