//! Backs up a single stream. The archive is received and checked in a temporary directory, requested again if the
//! server sent incomplete data, and renamed to its target when it is complete.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::BoxFuture;
use lifeboat_wait::pause_for;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::commit::{Effort, PendingBackup};
use super::message_export::export_messages;
use super::preflight::{ConsumerGaps, SourceState, check_completeness, find_consumer_gaps};
use super::receive::{ReceivedArchive, receive};
use super::repair::{Remarks, describe_unread_jobs, repair, repair_consumers};
use super::retry::RetryState;
use super::seal::seal;
use super::source_positions::fetch_source_positions;
use crate::backup::Progress;
use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result, check_name};
use crate::backup::options::{BackupOptions, KeepNewer};
use crate::backup::restore_marker::{UNFINISHED, has_marker};
use crate::backup::sizes::learn_from_archive;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::summary::BackupSummary;
use lifeboat_archive::internal::offline::{Manifest, Staging};
use lifeboat_archive::internal::{Archive, ArchiveError};
use lifeboat_client::internal::{Connection, ConsumerInfo, SnapshotOptions};
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::{Findings, topics};

/// Backs up a stream to a new directory.
///
/// The directory appears only when the backup is complete: every record was decoded and checked, the messages were
/// compared with the stream, and all files were synced. A snapshot that fails or lacks messages is requested
/// again. Keys, objects and jobs that were replaced during the snapshot are read afterwards; callers should check
/// [`BackupSummary::missing`] for those that could not be.
///
/// # Errors
/// [`BackupError::TargetExists`] before the first request. After any error, no files are left.
pub fn back_up_stream<'a>(
    connection: &'a Connection,
    stream: &'a str,
    target: &'a Path,
    options: BackupOptions,
    progress: Arc<dyn Progress>,
) -> BoxFuture<'a, Result<BackupSummary>> {
    Box::pin(async move {
        let connection = &connection.for_backup();
        let pending = prepare_backup(connection, stream, &[], target, options, progress).await?;
        // Without another await after the rename, a caller that cancels it finds no backup.
        pending.rename().await?.conclude(target)
    })
}

/// Saves a stream before its replacement. Returns what the backup lacks, unless the stream may be deleted.
pub fn back_up_replaced<'a>(
    connection: &'a Connection,
    stream: &'a str,
    target: &'a Path,
) -> BoxFuture<'a, Result<Findings>> {
    Box::pin(async move {
        let (connection, options) = (&connection.for_backup(), BackupOptions::default());
        let pending =
            prepare_backup(connection, stream, &[], target, options, Arc::new(())).await?;

        // An unfinished restore is saved as it is, and a replacement is one way to finish it.
        let harmless = usize::from(pending.is_unfinished_restore);
        let missing = pending.rename().await?.conclude(target)?.missing;
        Ok(if missing.len() > harmless {
            missing
        } else {
            Findings::default()
        })
    })
}

impl Default for KeepNewer {
    fn default() -> Self {
        Self {
            back_up: back_up_replaced,
            only_consumer: None,
            family: None,
        }
    }
}

/// Saves a stream to a scratch directory, and opens that without reading it again.
pub fn take_snapshot<'a>(
    connection: &'a Connection,
    stream: &'a str,
    target: &'a Path,
) -> BoxFuture<'a, Result<StreamBackup>> {
    Box::pin(async move {
        let (connection, options) = (&connection.for_backup(), BackupOptions::default());
        let pending =
            prepare_backup(connection, stream, &[], target, options, Arc::new(())).await?;
        StreamBackup::with_scan(target, pending.rename().await?.into_scan())
    })
}

/// Like [`back_up_stream`], without the commit. The `earlier` consumers are restored at these positions, if they have
/// advanced since.
pub(super) async fn prepare_backup(
    connection: &Connection,
    stream: &str,
    earlier: &[ConsumerInfo],
    target: &Path,
    options: BackupOptions,
    progress: Arc<dyn Progress>,
) -> Result<PendingBackup> {
    let began = Instant::now();
    check_name(stream)?;
    Staging::check_target(target)?;
    let mut retry = RetryState::new(options);
    loop {
        retry.attempts += 1;
        let staging = Staging::create(target)?.with_deferred_syncs();
        match attempt(connection, stream, earlier, staging, &mut retry, &progress).await {
            Ok(None) => {}
            Ok(Some(pending)) => {
                let attempts = retry.attempts;
                return Ok(pending.with_effort(Effort { attempts, began }));
            }
            // A repair found another stream of the same name.
            Err(error @ BackupError::StreamDeleted(_)) => {
                pause_for(retry.pause_after(error, connection, stream, &*progress)?).await;
            }
            Err(error) if retry.has_existed && error.is_stream_not_found() => {
                let stream = stream.to_owned();
                return Err(BackupError::StreamDeleted(stream));
            }
            Err(error) if !error.is_transient() => return Err(error),
            Err(error) => {
                let pause = retry.pause_after(error, connection, stream, &*progress)?;
                pause_for(pause).await;
            }
        }
    }
}

/// Makes one attempt. Returns nothing if it has to be repeated at once.
async fn attempt(
    connection: &Connection,
    stream: &str,
    earlier: &[ConsumerInfo],
    staging: Staging,
    retry: &mut RetryState,
    progress: &Arc<dyn Progress>,
) -> Result<Option<PendingBackup>> {
    // A cluster does not respond to snapshot requests for streams that do not exist or have no leader, so this is
    // checked first.
    let mut before = SourceState::fetch_for_snapshot(connection, stream).await?;
    retry.has_existed = true;
    let mut options = retry.options.snapshot.for_link(connection);
    let link = connection.reserve_snapshot(&before.info, options).await;
    if link.has_waited {
        before = SourceState::fetch_for_snapshot(connection, stream).await?;
    }
    before.use_positions(earlier);
    let positions = fetch_source_positions(connection, &before.info).await?;
    positions.write(&staging)?;
    options.no_consumers |= retry.separate_consumers;
    progress.phase("receiving", Some(before.info.state.bytes));
    let mut received =
        receive_archive(connection, stream, &before, &staging, options, progress).await?;
    progress.phase("checking", None);
    if let Some(defect) = received.scan.defects.first_damage() {
        return Err(BackupError::DamagedSnapshot {
            stream: stream.to_owned(),
            defect: ArchiveError::Damaged(defect.clone()),
        });
    }
    received.scan.defects.check()?;
    // The positions of consumers have to be read before the snapshot, but without a meta leader only that has their names.
    let names = received.scan.consumers.iter().map(|one| &one.name);
    if before.unnamed_consumers > 0
        && connection.remember_consumers(stream, names)
        && !std::mem::replace(&mut retry.has_found_consumers, true)
    {
        return Ok(None);
    }
    let archive = Archive::open(&received.path)?;
    learn_from_archive(connection, &before.info, archive, &received.scan).await?;
    let removed_meanwhile = check_completeness(connection, stream, &received).await?;
    drop(link);
    let mut remarks = repair(
        connection,
        &before,
        &mut received,
        removed_meanwhile,
        staging.path(),
    )
    .await?;
    if remarks.has_unread_jobs && !retry.options.accepts_jobs_in_transit {
        remarks.missing.push(describe_unread_jobs("this queue"));
    }
    if before.is_edited(connection).await {
        if retry.repeats_after_edit() {
            return Ok(None);
        }
        let text = "it was edited during each attempt, so its messages may not fit the saved configuration";
        remarks.missing.add(topics::INCOMPLETE_BACKUP, text);
    }
    let has_consumers = !retry.options.snapshot.no_consumers;
    let finished = finish(
        connection,
        &mut before,
        received,
        removed_meanwhile,
        remarks,
        has_consumers,
        staging,
    );
    finished.await.map(Some)
}

/// Completes the consumers of an archive, and seals the backup.
pub(super) async fn finish(
    connection: &Connection,
    before: &mut SourceState,
    mut received: ReceivedArchive,
    removed_meanwhile: u64,
    mut remarks: Remarks,
    has_consumers: bool,
    staging: Staging,
) -> Result<PendingBackup> {
    let stream = &before.info.name().to_owned();
    if connection.may_be_deposed(&before.info).await {
        let text = "its leader had lost most of its followers, so another one may have acknowledged later messages";
        remarks.missing.add(topics::INCOMPLETE_BACKUP, text);
    }
    let is_unfinished_restore = has_marker(&before.info.config);
    if is_unfinished_restore {
        remarks.missing.add(topics::INCOMPLETE_BACKUP, UNFINISHED);
    }
    let gaps = if !has_consumers {
        ConsumerGaps::default()
    } else {
        repair_consumers(
            connection,
            before,
            &mut received,
            staging.path(),
            &mut remarks,
        )
        .await?;
        let mut names = before.consumer_names();
        if !names.is_empty() {
            let current = connection.reach_consumer_names(stream).await;
            let current = current.map_err(BackupError::request("listing the consumers"))?;
            names = current.unwrap_or(names);
        }
        if before.unnamed_consumers > 0 {
            let text = format!(
                "it has {} that could not be listed, because the cluster has no meta leader, or a leaf connection is too small for their names",
                count(before.unnamed_consumers as u64, "consumer")
            );
            remarks.missing.add(topics::INCOMPLETE_BACKUP, text);
        }
        find_consumer_gaps(before, &names, &received.scan)
    };

    let mut manifest = Manifest {
        stream: stream.to_owned(),
        missing: remarks.missing,
        missing_consumers: gaps.missing,
        removed_meanwhile,
        stream_created: before.info.created.clone(),
        consumers_created: before.consumers.creation_times(),
        without_consumers: !has_consumers,
        method: received.method,
        server: before.server.clone(),
        taken_at: now(),
        start_sequence: Some(before.info.state.last_seq),
        origin: before.origin.clone(),
        ..Manifest::default()
    };
    manifest.notes = Some(
        manifest
            .describe()
            .into_iter()
            .chain(remarks.notes)
            .collect(),
    );
    let sealing = run_blocking(move || {
        seal(&staging, &received, &gaps.saved, manifest)?;
        let mut pending = PendingBackup::new(staging, received.scan);
        pending.is_unfinished_restore = is_unfinished_restore;
        Ok(pending)
    });
    sealing.await?
}

/// Returns the current time in RFC 3339.
pub(crate) fn now() -> String {
    let now = OffsetDateTime::now_utc();
    now.format(&Rfc3339).unwrap_or_default()
}

/// Receives a snapshot. If the server creates none of this stream, exports its messages.
async fn receive_archive(
    connection: &Connection,
    stream: &str,
    before: &SourceState,
    staging: &Staging,
    options: SnapshotOptions,
    progress: &Arc<dyn Progress>,
) -> Result<ReceivedArchive> {
    match connection.snapshot(stream, options).await {
        Ok(snapshot) => {
            let chunk = options.chunk(connection);
            receive(snapshot, stream, staging, chunk, progress).await
        }
        Err(error) if before.is_in_memory() && error.is_snapshot_error() => {
            let with_consumers = !options.no_consumers;
            let exporting = export_messages(
                connection,
                stream,
                before,
                with_consumers,
                staging,
                progress,
            );
            exporting.await
        }
        Err(error) => {
            let doing = format!("requesting a snapshot of {stream}");
            Err(BackupError::request(doing)(error))
        }
    }
}
