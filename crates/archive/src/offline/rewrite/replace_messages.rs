//! Writes a backup again with other messages: without those that an earlier backup has, or with those of other sources.

use std::fs::File;
use std::io::BufWriter;
use std::path::Path;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::rewrite_source::{RewriteOptions, RewriteSource, new_state};
use crate::offline::assessment::assess;
use crate::offline::backup_files::BackupFiles;
use crate::offline::consumers::SavedConsumer;
use crate::offline::disk::digest::DigestWriter;
use crate::offline::disk::staging::{Staging, is_transient};
use crate::offline::error::{OfflineError, Result};
use crate::offline::manifest::Manifest;
use crate::offline::resumption::describe_repeated_deliveries;
use crate::{Archive, ArchiveFormat, BackupLayout, Level, MessageTotals, Scan};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::Detail;
use lifeboat_model::internal::{Sequences, time_text};

/// Writes a backup with the configuration, the consumers and the last sequence of a sealed one, and the `live` messages of
/// another archive. The same arguments give the same files. The result is not read again.
///
/// # Errors
/// Fails if the target exists, or a source is damaged or not sealed. The target is not created then.
pub fn replace_messages(
    backup: &BackupFiles,
    messages: &Archive,
    live: &Sequences,
    taken_at: OffsetDateTime,
    target: &Path,
) -> Result<Manifest> {
    if backup.manifest.is_none() {
        return Err(backup.not_a_backup());
    }
    let source = open_source(backup, messages, live)?;
    write_backup(backup, source, taken_at, target)
}

/// Writes a backup whose messages, consumers and last sequence are those of a changed `scan`. Its archive can have a supplement.
///
/// # Errors
/// Fails if the target exists, or the archive is damaged. The target is not created then.
pub fn write_changed(
    backup: &BackupFiles,
    scan: Scan,
    taken_at: OffsetDateTime,
    target: &Path,
) -> Result<Manifest> {
    let format = format_of(backup);
    let source = RewriteSource::new(backup, Scan { format, ..scan }, &unchanged(format), None)?;
    write_backup(backup, source, taken_at, target)
}

fn write_backup(
    backup: &BackupFiles,
    mut source: RewriteSource,
    taken_at: OffsetDateTime,
    target: &Path,
) -> Result<Manifest> {
    source.made_at_ns = i64::try_from(taken_at.unix_timestamp_nanos()).unwrap_or(0);
    let staging = Staging::create(target)?;
    let path = BackupLayout::at(staging.path()).archive(source.scan.format);
    let file = File::create_new(&path).map_err(OfflineError::io("creating", &path))?;
    let output = if is_transient(&path) {
        DigestWriter::without_digest(BufWriter::new(file))
    } else {
        DigestWriter::new(BufWriter::new(file))
    };
    let mut totals = MessageTotals::default();
    let output = source.write(source.scan.format, output, &mut |message| {
        totals.add(message)
    })?;
    source.state = new_state(backup, &source.scan, totals);
    let (output, sha256, bytes) = output.finish();
    let file = output.into_inner().map_err(|error| error.into_error());
    let file = file.map_err(OfflineError::io("writing", &path))?;
    staging.sync_at_commit(file, path);
    backup.source_positions()?.write(&staging)?;

    let (mut notes, saved) = (backup.notes(), &backup.saved_consumers);
    notes.retain(|note| !note.is(Detail::Redelivery));
    let mut saved_consumers_sha256 = None;
    if !saved.is_empty() {
        saved_consumers_sha256 = Some(SavedConsumer::write_all(saved, &staging)?);
        let (scan, config) = (&source.scan, &source.meta.config);
        notes.extend(describe_repeated_deliveries(
            &source.archive,
            scan,
            config,
            saved,
        )?);
    }
    let mut manifest = Manifest {
        last_sequence: source.state.last_seq,
        metadata_sha256: staging.write_metadata(&source.meta.config, &source.state)?,
        saved_consumers_sha256,
        taken_at: time_text(Some(source.made_at_ns)),
        notes: Some(notes),
        origin: backup.origin(),
        ..Manifest::for_archive(&source.meta.name, &source.scan, bytes, sha256)
    };
    if let Some(original) = backup.manifest.clone() {
        manifest.missing_consumers = original.missing_consumers;
        manifest.stream_created = original.stream_created;
        manifest.consumers_created = original.consumers_created;
        manifest.without_consumers = original.without_consumers;
        manifest.missing = original.missing;
        manifest.server = original.server;
    }
    manifest.write(&staging)?;
    staging.commit(None)?;
    Ok(manifest)
}

fn open_source(
    backup: &BackupFiles,
    messages: &Archive,
    live: &Sequences,
) -> Result<RewriteSource> {
    let mut assessment = assess(backup, Level::Checksums, None)?;
    assessment.defects.check()?;
    let format = format_of(backup);
    // Of the totals, a block archive has only the last time. That saves reading all messages twice.
    let last_time = backup
        .state()
        .and_then(|state| OffsetDateTime::parse(&state.last_ts, &Rfc3339).ok());
    let last_time_ns = last_time.and_then(|time| time.unix_timestamp_nanos().try_into().ok());
    let totals = MessageTotals {
        last_time_ns,
        ..MessageTotals::default()
    };
    let scan = Scan {
        format,
        live: live.clone(),
        totals: (format == ArchiveFormat::Block && last_time_ns.is_some()).then_some(totals),
        ..assessment.take_scan(backup)?
    };
    let files = BackupFiles {
        archive: Some(messages.clone()),
        ..backup.clone()
    };
    RewriteSource::new(&files, scan, &unchanged(format), None)
}

/// Every server restores a block archive, except for a stream with memory storage.
fn format_of(backup: &BackupFiles) -> ArchiveFormat {
    let config = backup.config().map(StreamConfig::of);
    if config.is_some_and(StreamConfig::is_in_memory) {
        ArchiveFormat::Message
    } else {
        ArchiveFormat::Block
    }
}

fn unchanged(format: ArchiveFormat) -> RewriteOptions {
    RewriteOptions {
        format,
        rename: None,
        config: None,
        file_storage: false,
    }
}
