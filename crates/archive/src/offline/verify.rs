//! Verifies a backup without a server, and reports all its defects.

use std::path::PathBuf;

use serde::Serialize;

use super::assessment::assess;
use super::backup_files::BackupFiles;
use super::error::Result;
use crate::{ArchiveFormat, Compression, Defects, Level, ReadCallback, Severity, Stats};

/// The result of a verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum VerifyResult {
    /// The backup has no defects except notes.
    Sound,
    /// The backup is undamaged, but the stream had more than it contains.
    Incomplete,
    /// No damage was found, but this release can't read a part of the backup.
    Unsupported,
    /// The backup differs from what was written.
    Damaged,
}

impl VerifyResult {
    /// Returns the result that follows from the worst defect.
    pub(super) fn from_defects(defects: &Defects) -> Self {
        Self::of_severity(defects.worst())
    }

    /// Returns the result of a backup whose worst defect has this severity.
    pub fn of_severity(worst: Option<Severity>) -> Self {
        match worst {
            Some(Severity::Damage) => Self::Damaged,
            Some(Severity::Unsupported) => Self::Unsupported,
            Some(Severity::Missing) => Self::Incomplete,
            Some(Severity::Note) | None => Self::Sound,
        }
    }
}

/// The report of a verification.
#[derive(Debug, Clone)]
pub struct VerifyReport {
    /// Path of the backup.
    pub path: PathBuf,
    /// The result.
    pub result: VerifyResult,
    /// The level of the checks.
    pub level: Level,
    /// Whether a manifest proves that the backup is complete and unchanged.
    pub sealed: bool,
    /// Name of the stream, if known.
    pub stream: Option<String>,
    /// Summary of the archive. Absent if the backup has none.
    pub archive: Option<ArchiveSummary>,
    /// All defects.
    pub defects: Defects,
}

/// The content of an archive in numbers.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct ArchiveSummary {
    /// Format of the archive.
    pub format: ArchiveFormat,
    /// Compression of the archive.
    pub compression: Compression,
    /// Number of messages that a restored stream has.
    pub messages: u64,
    /// Sequence of the first message.
    pub first_sequence: u64,
    /// Last sequence that the stream had used.
    pub last_sequence: u64,
    /// Number of consumers.
    pub consumers: usize,
    /// How much was read.
    pub stats: Stats,
}

/// Verifies a backup.
///
/// # Errors
/// Fails if the backup can't be read. Defects are part of the report.
pub fn verify(
    backup: &BackupFiles,
    level: Level,
    on_read: Option<&ReadCallback>,
) -> Result<VerifyReport> {
    let assessment = assess(backup, level, on_read)?;
    let stream = match &assessment.scan {
        Some(scan) => backup.name(scan),
        None => backup.stream(),
    };
    let stream = stream.map(str::to_owned);
    Ok(VerifyReport {
        path: backup.path.clone(),
        result: VerifyResult::from_defects(&assessment.defects),
        level,
        // Without its digest, the archive may have changed.
        sealed: assessment.sealed
            && assessment.archive_sha256.is_some()
            && assessment.defects.first_damage().is_none(),
        stream,
        archive: assessment.scan.map(|scan| ArchiveSummary {
            format: scan.format,
            compression: scan.compression,
            messages: scan.live.len(),
            first_sequence: scan.first_sequence(),
            last_sequence: scan.last_sequence,
            consumers: assessment.consumers.len(),
            stats: scan.stats,
        }),
        defects: assessment.defects,
    })
}
