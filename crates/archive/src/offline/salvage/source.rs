//! One copy of a stream, and the name of that stream.

use std::path::PathBuf;

use serde_json::{Map, Value};

use super::super::backup_files::BackupFiles;
use super::super::error::{OfflineError, Result};
use super::super::manifest::SalvageRecord;
use super::options::SalvageOptions;
use crate::offline::disk::digest::sha256;
use crate::resync::Resync;
use crate::visitor::{Item, LostPart};
use crate::{
    Archive, ArchiveError, ArchiveFormat, Defect, DefectKind, VisitStop, files, is_valid_name,
};
use lifeboat_model::internal::Origin;

/// One copy of a stream.
#[derive(Debug, Clone, Default)]
pub(super) struct Source {
    pub(super) path: PathBuf,
    pub(super) stream: String,
    /// Not set if the files are gone.
    pub(super) archive: Option<Archive>,
    pub(super) is_store: bool,
    /// The files beside an archive.
    pub(super) backup: BackupFiles,
    /// Its position among the preferred paths, if it is in one.
    pub(super) rank: Option<usize>,
    /// Set if it is the result of a salvage.
    pub(super) earlier: Option<SalvageRecord>,
    /// The account in its path or its manifest.
    pub(super) account: Option<String>,
    /// What its manifest states about that account.
    pub(super) origin: Origin,
    /// Why no key opens it.
    pub(super) unread: Option<String>,
    /// Set in place of `archive` if the whole archive has a later format.
    pub(super) later_format: Option<Defect>,
}

impl Source {
    /// Returns why a source has no archive.
    pub(super) fn explain_missing_archive(&self) -> Defect {
        match (&self.later_format, &self.unread) {
            (Some(defect), _) => defect.clone(),
            (None, Some(_)) => {
                DefectKind::Metadata.at("its key files", "they are damaged, or need another key")
            }
            (None, None) => DefectKind::Truncated.at("the backup", "its archive is missing"),
        }
    }

    /// Whether the manifest confirms `backup.json`. Not set without one.
    pub(super) fn has_intact_metadata(&self) -> Option<bool> {
        let manifest = self.backup.manifest.as_ref()?;
        Some(manifest.metadata_sha256 == sha256(&self.backup.metadata_text))
    }
}

/// Sets the name of the stream, from the most reliable place that has one.
pub(super) fn with_name(mut source: Source, options: &SalvageOptions) -> Result<Source> {
    let (mut archived, mut is_intact) = (None, true);
    if let Some(archive) = source.archive.clone() {
        let resync = Resync {
            stream: None,
            format: ArchiveFormat::Block,
        };
        let walked = archive.resyncing(resync).walk(&mut |item| {
            if let Item::Stream(meta) = item {
                archived = Some(meta.name);
            } else if let Item::Lost(LostPart::Config) = item {
                is_intact = false;
            } else if !matches!(item, Item::Defect(_)) {
                return Err(VisitStop::EndedEarly);
            }
            Ok(())
        });
        match walked {
            Err(ArchiveError::LaterFormat(defect)) => {
                source.archive = None;
                source.later_format = Some(defect);
            }
            walked => walked?,
        }
    }
    let directory = source
        .path
        .is_dir()
        .then(|| files::names_in_store(&source.path).1);
    let configured: Vec<_> = options.configs.iter().filter_map(name_of).collect();
    let backup = &source.backup;
    let candidates = [
        archived.as_deref().filter(|_| is_intact),
        backup
            .stream()
            .filter(|_| source.has_intact_metadata() == Some(true)),
        backup
            .manifest
            .as_ref()
            .map(|manifest| manifest.stream.as_str()),
        backup.stream(),
        directory
            .as_deref()
            .filter(|name| source.account.is_some() || configured.contains(name)),
        configured
            .first()
            .copied()
            .filter(|_| configured.len() == 1),
        archived.as_deref(),
        directory.as_deref(),
    ];
    let Some(name) = candidates
        .into_iter()
        .flatten()
        .find(|name| is_valid_name(name))
    else {
        if let Some(defect) = source.later_format {
            return Err(ArchiveError::LaterFormat(defect).into());
        }
        let has_control = |name: &str| name.contains(char::is_control);
        let reason = match candidates.into_iter().flatten().any(has_control) {
            true => {
                "the name of its stream has a control character; pass a configuration with another name with --config"
            }
            false => {
                "nothing in it names its stream; pass the stream's configuration with --config"
            }
        };
        return Err(OfflineError::invalid(source.path.display(), reason));
    };
    source.stream = name.to_owned();
    Ok(source)
}

pub(super) fn name_of(config: &Map<String, Value>) -> Option<&str> {
    config.get("name")?.as_str()
}
