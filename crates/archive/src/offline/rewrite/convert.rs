//! Converts a backup into the other archive format: message archives of 2.15 for older servers, and back.
//!
//! The new backup gets its name only when it is complete: it is written to a hidden directory, read to its end,
//! compared with the original message by message, and described by a manifest.

use std::path::Path;

use super::rewrite_source::{RewriteOptions, RewriteSource};
use crate::offline::assessment::assess;
use crate::offline::backup_files::BackupFiles;
use crate::offline::disk::digest::sha256_of_file;
use crate::offline::disk::staging::Staging;
use crate::offline::error::{OfflineError, Result};
use crate::offline::manifest::{Manifest, SourceArchive};
use crate::{BackupLayout, Level, ReadCallback, Scan};
use lifeboat_model::internal::time_text;

/// Converts a backup into a new directory, in the layout of the `nats` CLI, and returns its manifest.
///
/// # Errors
/// Fails if the target exists, the original is damaged, or the format can't represent its content. The target is
/// not created then.
pub fn convert(
    backup: &BackupFiles,
    target: &Path,
    options: &RewriteOptions,
    on_read: Option<&ReadCallback>,
) -> Result<Manifest> {
    check_target(&backup.path, target)?;
    let assessment = assess(backup, Level::Content, on_read)?;
    assessment.defects.check()?;
    let (missing, sealed) = (assessment.missing(), assessment.sealed);
    let sha256 = assessment.archive_sha256.clone();
    let source = RewriteSource::new(backup, assessment.into_scan(backup)?, options, on_read)?;
    let converted_from = describe_archive(backup, &source.scan, sha256, sealed)?;
    let staging = Staging::create(target)?;
    let layout = BackupLayout::at(staging.path());
    let path = layout.archive(options.format);
    let (_, archive_sha256, archive_bytes) = source.write_file(options.format, &path, on_read)?;
    let metadata_sha256 = staging.write_metadata(&source.meta.config, &source.state)?;
    backup.source_positions()?.write(&staging)?;
    let original = backup.manifest.as_ref();
    let mut manifest = Manifest {
        format: options.format,
        last_sequence: source.state.last_seq,
        metadata_sha256,
        converted_from: Some(converted_from),
        replaced: original.is_some_and(|original| original.replaced),
        missing,
        server: original.and_then(|original| original.server.clone()),
        taken_at: original.map_or_else(
            || time_text(Some(source.made_at_ns)),
            |original| original.taken_at.clone(),
        ),
        notes: Some(backup.notes()),
        origin: backup.origin(),
        ..Manifest::for_archive(
            &source.meta.name,
            &source.scan,
            archive_bytes,
            archive_sha256,
        )
    };
    manifest.write(&staging)?;
    staging.commit(on_read)?;
    Ok(manifest)
}

pub(crate) fn check_target(backup: &Path, target: &Path) -> Result<()> {
    Staging::check_target(target)?;
    if target.starts_with(backup) && backup.is_dir() {
        let reason = "the target can't be inside the backup to convert";
        return Err(OfflineError::invalid(target.display(), reason));
    }
    Ok(())
}

/// Describes the original archive. `sha256` is its digest if the assessment computed it.
fn describe_archive(
    backup: &BackupFiles,
    scan: &Scan,
    sha256: Option<String>,
    sealed: bool,
) -> Result<SourceArchive> {
    let path = &backup.archive_path;
    let archive_sha256 = match sha256 {
        None if path.is_file() => {
            Some(sha256_of_file(path).map_err(OfflineError::io("reading", path))?)
        }
        known => known,
    };
    Ok(SourceArchive {
        stream: backup.name(scan).unwrap_or_default().to_owned(),
        format: scan.format,
        archive_sha256,
        sealed,
    })
}
