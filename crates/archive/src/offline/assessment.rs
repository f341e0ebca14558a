//! Assesses a backup: what it contains, and all its defects. Every command uses this assessment, so all report the
//! same result.

use std::sync::{Arc, OnceLock};
use std::thread;

use super::backup_files::{BackupFiles, WRONG_DIGEST};
use super::consumers::resolve_consumers;
use super::disk::digest::{sha256, sha256_of_file_while};
use super::disk::staging::is_transient;
use super::error::{OfflineError, Result};
use super::manifest::Manifest;
use super::unsealed::Shortfall;
use crate::{
    ArchiveError, ArchiveFormat, Consumer, Defect, DefectKind, Defects, Level, METADATA_FILE,
    ReadCallback, Scan, StreamState,
};
use lifeboat_model::internal::finding::Findings;

/// The result of reading a backup to its end.
pub struct Assessment {
    /// The content of the archive. Absent if the backup has no archive. It only has the consumers of the archive.
    pub scan: Option<Scan>,
    /// The consumers that a restore creates.
    pub consumers: Vec<Consumer>,
    /// SHA-256 of the archive file, in hexadecimal. Only computed if there is a manifest to compare it with.
    pub archive_sha256: Option<String>,
    /// All defects of the backup.
    pub defects: Defects,
    /// Whether a manifest proves that the backup is complete.
    pub sealed: bool,
}

impl Assessment {
    /// Describes everything that the stream had and that is missing from the backup.
    pub fn missing(&self) -> Findings {
        self.defects.missing()
    }

    /// Returns the scan of the archive, with the consumers that a restore creates.
    pub fn into_scan(mut self, backup: &BackupFiles) -> Result<Scan> {
        let mut scan = self.take_scan(backup)?;
        scan.consumers = self.consumers;
        Ok(scan)
    }

    /// Takes the scan out of the assessment. Without one, the error names the damage.
    pub(super) fn take_scan(&mut self, backup: &BackupFiles) -> Result<Scan> {
        if self.scan.is_none() {
            self.defects.check()?;
        }
        self.scan.take().ok_or_else(|| backup.not_a_backup())
    }
}

/// Reads a backup to its end and assesses it.
///
/// # Errors
/// Fails if the backup can't be read. Defects are part of the assessment.
pub fn assess(
    backup: &BackupFiles,
    level: Level,
    on_read: Option<&ReadCallback>,
) -> Result<Assessment> {
    let Some(archive) = &backup.archive else {
        return Ok(assess_scan(backup, None, level));
    };
    let archive = archive.with_read_callback(on_read);
    // The file is hashed on another core while it is scanned.
    let (path, handed_over) = (
        backup.archive_path.clone(),
        Arc::new(OnceLock::<ReadCallback>::new()),
    );
    let callback = Arc::clone(&handed_over);
    let check = move || callback.get().map_or(Ok(()), |on_read| on_read(0));
    let manifest = backup
        .manifest
        .as_ref()
        .filter(|_| level >= Level::Checksums);
    let recorded = manifest.map(|manifest| &manifest.archive_sha256);
    let hashing = (recorded.is_some() && !is_transient(&path))
        .then(|| thread::spawn(move || sha256_of_file_while(&path, check)));
    let scan = archive.scan(level);
    // A scan can end early, so the callback has to be able to stop the hashing too.
    if let Some(on_read) = on_read {
        handed_over.get_or_init(|| Arc::clone(on_read));
    }
    let digest = hashing.map(|thread| {
        let digest = thread.join();
        digest
            .unwrap_or_else(|_| Err(std::io::Error::other("the hashing thread panicked")))
            .map_err(OfflineError::io("reading", &backup.archive_path))
    });
    let digest = digest.transpose()?.or_else(|| recorded.cloned());
    // With damaged first bytes, no format is recognized. A matching digest rules that out.
    let is_unrecognized = backup.named_format.is_some()
        && (digest.is_none() || digest.as_ref() != recorded)
        && matches!(scan, Err(ArchiveError::Unsupported { .. }))
        && matches!(archive.format(), Err(ArchiveError::Unsupported { .. }));
    let mut later_format = None;
    let scan = match scan {
        Err(ArchiveError::LaterFormat(defect)) => {
            later_format = Some(defect);
            None
        }
        Err(ArchiveError::Unsupported { .. })
            if is_unrecognized || (digest.is_some() && digest.as_ref() != recorded) =>
        {
            None
        }
        scan => Some(scan?),
    };
    let mut assessment = assess_scan(backup, scan, level);
    assessment.defects.extend(later_format);
    if is_unrecognized {
        let defect = DefectKind::Frame.at("the archive", "its first bytes are damaged");
        assessment.defects.push(defect);
    }
    if let (Some(digest), Some(manifest)) = (digest, manifest) {
        // Wrong digests come first, because they explain the other defects.
        let mut defects = compare_digests(backup, manifest, &digest);
        assessment.sealed &= defects.total() == 0;
        defects.append(&assessment.defects);
        assessment.defects = defects;
        assessment.archive_sha256 = Some(digest);
    }
    Ok(assessment)
}

/// Assesses a backup whose archive was already scanned.
pub fn assess_scan(backup: &BackupFiles, scan: Option<Scan>, level: Level) -> Assessment {
    let is_checked = |defect: &Defect| defect.level <= level;
    let mut defects = Defects::default();
    let known = backup.defects.iter().filter(|defect| is_checked(defect));
    defects.extend(known.cloned());
    let manifest = backup.manifest.as_ref();
    let mut assessment = Assessment {
        sealed: manifest.is_some_and(Manifest::proves_completeness) && scan.is_some(),
        scan: None,
        consumers: Vec::new(),
        archive_sha256: None,
        defects,
    };
    let Some(scan) = scan else {
        return assessment;
    };
    let (consumers, consumer_defects) = resolve_consumers(&scan, &backup.saved_consumers);
    let contradictions = compare_metadata(backup, &scan);
    assessment.defects.append(&scan.defects);
    let found = consumer_defects.into_iter().chain(contradictions);
    let is_proved = |defect: &Defect| scan.has_all_sequences() || !depends_on_sequences(defect);
    assessment
        .defects
        .extend(found.filter(is_checked).filter(is_proved));
    // A manifest that describes another archive proves nothing.
    let contradicts_manifest = |defect: &Defect| defect.kind == DefectKind::Manifest;
    assessment.sealed &= !assessment.defects.kept().iter().any(contradicts_manifest);
    assessment.consumers = consumers;
    assessment.scan = Some(scan);
    assessment
}

/// Whether a defect follows from the sequences that a scan has found. An unread block or index can explain it.
fn depends_on_sequences(defect: &Defect) -> bool {
    use DefectKind::{ConsumerAhead, ConsumerSavedLater, FewerMessages, Manifest};
    [ConsumerAhead, ConsumerSavedLater, FewerMessages, Manifest].contains(&defect.kind)
}

/// Compares the files with their digests in the manifest.
fn compare_digests(backup: &BackupFiles, manifest: &Manifest, archive_sha256: &str) -> Defects {
    let mut defects = Defects::default();
    if archive_sha256 != manifest.archive_sha256 {
        let detail = format!(
            "its SHA-256 is {archive_sha256}, but the manifest has {}",
            manifest.archive_sha256
        );
        defects.push(DefectKind::Manifest.at("the archive", detail));
    }
    if sha256(&backup.metadata_text) != manifest.metadata_sha256 {
        let detail = format!(
            "{WRONG_DIGEST}, so it was edited or damaged; undo an edit, and restore with --rename, --set or --config instead"
        );
        defects.push(DefectKind::Manifest.at(METADATA_FILE, detail));
    }
    defects
}

/// Compares the content of the archive with its file name, `backup.json` and the manifest.
fn compare_metadata(backup: &BackupFiles, scan: &Scan) -> Vec<Defect> {
    let mut defects = Vec::new();
    let format = scan.format;
    if let Some(named) = backup.named_format
        && named != format
    {
        let kind = match format {
            ArchiveFormat::Message => DefectKind::ArchiveName,
            // No known program writes a block archive under the name of a message archive.
            ArchiveFormat::Block => DefectKind::Metadata,
        };
        let detail = format!("it is a {format}, but has the file name of a {named}");
        defects.push(kind.at("the archive", detail));
    }
    if let (Some(stream), Some(meta)) = (backup.stream(), &scan.meta)
        && stream != meta.name
    {
        let detail = format!(
            "it describes stream {stream}, but the archive contains stream {}",
            meta.name
        );
        defects.push(DefectKind::Metadata.at(METADATA_FILE, detail));
    }
    match backup.state() {
        Some(state) => compare_state(backup, scan, &state, &mut defects),
        None => compare_archived_counts(backup, scan, &mut defects),
    }
    if let Some(manifest) = &backup.manifest {
        // Without an accepted index, the count depends on the rules of the release that wrote the manifest.
        let has_messages = if scan.is_exact {
            manifest.messages == scan.live.len()
        } else {
            manifest.messages <= scan.stats.messages
        };
        let found = (format, scan.last_sequence, scan.consumers.len());
        let recorded = (
            manifest.format,
            manifest.last_sequence,
            manifest.consumers.len(),
        );
        if found != recorded || !has_messages {
            let detail = "its content differs from the manifest";
            defects.push(DefectKind::Manifest.at("the archive", detail));
        }
        let place = match manifest.converted_from {
            Some(_) => "the original",
            None => "the backup",
        };
        let missing = manifest.missing.iter();
        defects.extend(missing.map(|part| DefectKind::FewerMessages.of_lack(place, part)));
        let missing = backup.missing_consumers().into_iter();
        defects.extend(missing.map(|part| DefectKind::FewerConsumers.of_lack("the backup", &part)));
    }
    defects
}

/// Compares the content of the archive with the stream's state in `backup.json`.
fn compare_state(
    backup: &BackupFiles,
    scan: &Scan,
    state: &StreamState,
    defects: &mut Vec<Defect>,
) {
    // `nats backup edit` leaves the number of messages at 0.
    let have_counts = |inner: &StreamState| inner.messages > 0 && state.messages > 0;
    if let Some(inner) = &scan.state
        && (![inner.last_seq, scan.last_sequence].contains(&state.last_seq)
            || (inner.messages != state.messages && have_counts(inner)))
    {
        let detail = format!(
            "it describes {} messages up to sequence {}, but the archive describes {} up to {}: the files \
             are from different backups",
            state.messages, state.last_seq, inner.messages, inner.last_seq
        );
        defects.push(DefectKind::Metadata.at(METADATA_FILE, detail));
    }
    // A tar may also contain messages that were published later; they don't count. Messages that were evicted by
    // newer ones do, because the stream had them.
    let archived = scan.live.rank(state.last_seq) + scan.evicted.rank(state.last_seq);
    if archived.saturating_add(backup.removed_meanwhile()) < state.messages {
        let unsealed = backup.config().filter(|_| backup.manifest.is_none());
        let reason = match unsealed.map(|config| Shortfall::of(config, state, scan)) {
            Some(Shortfall::Removed) => None,
            Some(Shortfall::Overwritten) => Some(
                "keys or subjects that were updated during the backup can be missing; `lifeboat backup` saves those too",
            ),
            Some(Shortfall::Unexplained) | None => {
                Some("the others were removed during the backup, or the server lost them")
            }
        };
        defects.extend(reason.map(|reason| {
            let detail = format!(
                "the stream had {} messages when the backup began, but the archive contains only {archived} of them: {reason}",
                state.messages
            );
            DefectKind::FewerMessages.at("the archive", detail)
        }));
    }
    let unsaved = backup
        .describe_unsaved_consumers(scan)
        .filter(|_| scan.defects.first_damage().is_none());
    defects.extend(unsaved.map(|detail| DefectKind::UnsavedConsumers.at("the archive", detail)));
}

/// Compares the content of the archive with the number of messages in its own index or state.
fn compare_archived_counts(backup: &BackupFiles, scan: &Scan, defects: &mut Vec<Defect>) {
    let found = scan.live.len();
    if let Some(indexed) = scan.indexed_messages
        && found < indexed
        && !scan.is_exact
        && !scan.is_store
    {
        let detail = format!(
            "its index, written after the messages, counts {indexed} messages, but it contains only {found}"
        );
        defects.push(DefectKind::FewerMessages.at("the archive", detail));
    }
    if let Some(state) = &scan.state
        && found.saturating_add(backup.removed_meanwhile()) < state.messages
    {
        let detail = format!(
            "it counts {} messages, but the archive contains only {found}: the others were removed during \
             the backup, or the server lost them",
            state.messages
        );
        defects.push(DefectKind::FewerMessages.at("state.json", detail));
    }
}
