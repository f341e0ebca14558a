//! Seals the backup of a stream, summarizes it, and replaces its archive while the backup of its account is unfinished.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde::Deserialize as _;
use serde_json::Value;

use super::receive::ReceivedArchive;
use super::repair::Repair;
use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::summary::BackupSummary;
use lifeboat_archive::internal::offline::{
    BackupFiles, Manifest, SavedConsumer, Staging, assess_scan, describe_repeated_deliveries,
};
use lifeboat_archive::internal::{Archive, BackupLayout, Level, MANIFEST_FILE, Scan};
use lifeboat_client::internal::{StreamState, is_lasting};
use lifeboat_model::internal::finding::Detail;

/// Gives the archive its name, and writes the consumers beside it, `backup.json` and the manifest. The fields and notes of
/// the manifest that describe these files are set here.
pub(super) fn seal(
    staging: &Staging,
    received: &ReceivedArchive,
    saved: &[SavedConsumer],
    manifest: Manifest,
) -> Result<()> {
    let mut saved_consumers_sha256 = None;
    let mut notes = manifest.notes.unwrap_or_default();
    notes.retain(|note| !note.is(Detail::Redelivery));
    // The archive has the exact states of all other consumers.
    if !saved.is_empty() {
        saved_consumers_sha256 = Some(SavedConsumer::write_all(saved, staging)?);
        let (archive, scan) = (Archive::open(&received.path)?, &received.scan);
        let config = received.config.as_object().cloned().unwrap_or_default();
        notes.extend(describe_repeated_deliveries(
            &archive, scan, &config, saved,
        )?);
    }
    let archive = BackupLayout::at(staging.path()).archive(received.scan.format);
    fs::rename(&received.path, &archive).map_err(BackupError::io("renaming", &archive))?;
    let sha256 = received.sha256.clone();
    let found = Manifest::for_archive(&manifest.stream, &received.scan, received.bytes, sha256);
    let scan = &received.scan;
    let temporary = scan
        .consumers
        .iter()
        .filter(|consumer| !is_lasting(&consumer.config));
    let mut manifest = Manifest {
        metadata_sha256: staging.write_metadata(&received.config, &received.state)?,
        method: received.method,
        missing_consumers: manifest.missing_consumers,
        saved_consumers_sha256,
        removed_meanwhile: manifest.removed_meanwhile,
        stream_created: manifest.stream_created,
        consumers_created: manifest.consumers_created,
        without_consumers: manifest.without_consumers,
        missing: manifest.missing,
        server: manifest.server,
        taken_at: manifest.taken_at,
        notes: Some(notes),
        temporary_consumers: temporary.map(|consumer| consumer.name.clone()).collect(),
        late_sequences: scan.indexed_sequence.saturating_sub(scan.last_sequence),
        start_sequence: manifest.start_sequence,
        origin: manifest.origin,
        ..found
    };
    Ok(manifest.write(staging)?)
}

/// Summarizes a sealed backup with the same assessment that all other commands use.
pub(super) fn summarize(directory: &Path, scan: Scan) -> Result<BackupSummary> {
    let files = BackupFiles::open(directory)?;
    let assessment = assess_scan(&files, Some(scan), Level::Content);
    assessment.defects.check()?;
    let missing = assessment.missing();
    let decoded_bytes = assessment.scan.map_or(0, |scan| scan.stats.bytes);
    let manifest = require_manifest(&files)?.clone();
    let is_saved = |name: &str| {
        let mut saved = files.saved_consumers.iter();
        saved.any(|consumer| consumer.name == name)
    };
    let consumers = manifest.missing_consumers.iter();
    let unsaved_consumers = consumers.filter(|name| !is_saved(name)).cloned().collect();
    Ok(BackupSummary {
        directory: directory.to_owned(),
        consumers: assessment.consumers,
        unsaved_consumers,
        missing,
        notes: files.notes(),
        manifest,
        attempts: 0,
        decoded_bytes,
        elapsed: Duration::ZERO,
    })
}

fn require_manifest(files: &BackupFiles) -> Result<&Manifest> {
    let manifest = files.manifest.as_ref();
    manifest.ok_or_else(|| BackupError::NotABackup {
        path: files.path.clone(),
        reason: format!("{MANIFEST_FILE} is missing"),
    })
}

/// A sealed backup that gets another archive.
pub(super) struct SealedBackup {
    files: BackupFiles,
    pub(super) received: ReceivedArchive,
}

impl SealedBackup {
    pub(super) async fn open(directory: &Path) -> Result<Self> {
        let files = BackupFiles::open(directory)?;
        let (manifest, archive) = (require_manifest(&files)?, files.require_archive()?.clone());
        let scan = run_blocking(move || archive.scan(Level::Content)).await??;
        scan.defects.check()?;
        let metadata = files.metadata.clone().unwrap_or_default();
        let received = ReceivedArchive {
            path: files.archive_path.clone(),
            bytes: manifest.archive_bytes,
            sha256: manifest.archive_sha256.clone(),
            scan,
            config: Value::Object(metadata.config),
            decoded_state: StreamState::deserialize(&metadata.state).unwrap_or_default(),
            state: metadata.state,
            method: manifest.method,
        };
        Ok(Self { files, received })
    }

    /// Replaces the backup by the result of a repair, unless that is the same. If the process is killed in between, the stream
    /// has no backup, and a resumed run saves it again.
    pub(super) async fn replace(&self, repair: Repair<'_>) -> Result<Option<BackupSummary>> {
        let staging = Staging::create_successor(&self.files.path)?;
        let (Some(repaired), remarks) = repair.write(staging.path()).await? else {
            return Ok(None);
        };
        let directory = &self.files.path;
        let mut manifest = require_manifest(&self.files)?.clone();
        manifest.missing.extend(remarks.missing);
        let mut notes = self.files.notes();
        notes.extend(remarks.notes);
        notes.remove_repeats();
        self.files.source_positions()?.write(&staging)?;
        let saved = self.files.saved_consumers.clone();
        manifest.notes = Some(notes);
        let sealing = run_blocking(move || {
            seal(&staging, &repaired, &saved, manifest)?;
            Ok::<_, BackupError>((staging.sync()?, repaired))
        });
        let (staging, repaired) = sealing.await??;
        let removed = Staging::create_successor(directory)?;
        let moved = fs::rename(directory, removed.path().join("replaced"));
        moved.map_err(BackupError::io("replacing", directory))?;
        staging.rename()?.sync()?;
        summarize(directory, repaired.scan).map(Some)
    }
}
