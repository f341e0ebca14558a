//! Completes an archive with the messages that replaced those it lacks.
//!
//! A snapshot ends at the last sequence that the stream had at its start. A key that is updated before the server has
//! read it, or a job that a worker publishes again, is then in the archive neither with its old nor with its new message.
//!
//! Repeating the snapshot would not help, because the next one lacks other keys. Added messages wait in a `Supplement`, which
//! an `Archive` reads together with its own. So one writer serves repairs, conversions and restores.

mod additions;
mod batches;
mod choice;
mod consumers;
mod glance;
mod increment;
mod keys;
mod lacking_subjects;
mod merge;
mod objects;
mod subject_index;
mod tail;
mod unreadable;

use std::path::Path;

use super::preflight::{SourceState, fetch_info};
use super::receive::ReceivedArchive;
use crate::backup::error::{BackupError, Result};
use choice::{Method, choose_repair};
use lifeboat_archive::internal::ArchiveFormat;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::RemovalRules;
use lifeboat_model::internal::config::allows_batches;
use lifeboat_model::internal::finding::{Findings, topics};
use tail::SnapshotStart;

pub(super) use additions::Additions;
pub(super) use choice::{is_queue, may_have_finished_jobs};
pub(super) use consumers::repair_consumers;
pub(super) use increment::{read_increment, write_increment};
pub(super) use merge::Repair;
pub(super) use tail::{Tail, describe_unread_jobs, follow_together};

/// What a repair adds to the manifest.
#[derive(Debug, Default)]
pub(super) struct Remarks {
    /// What could not be saved.
    pub(super) missing: Findings,
    pub(super) notes: Findings,
    /// Whether the stream is a queue whose jobs were never all read.
    pub(super) has_unread_jobs: bool,
}

/// Repairs an archive in `directory` if the stream changed during its snapshot. `removed` is the number of messages that
/// the stream had at the start and the archive lacks.
pub(super) async fn repair(
    connection: &Connection,
    before: &SourceState,
    received: &mut ReceivedArchive,
    removed: u64,
    directory: &Path,
) -> Result<Remarks> {
    let (stream, scan) = (before.info.name(), &received.scan);
    let config = received.config.as_object().cloned().unwrap_or_default();
    // The archive shows one instant. That is not enough for a queue, whose consumers are saved at another one.
    let is_instant = match scan.format {
        ArchiveFormat::Block => scan.is_exact,
        ArchiveFormat::Message => removed == 0,
    };
    if is_instant && !is_queue(&config) {
        return Box::pin(repair_batches(connection, before, received, directory)).await;
    }
    let now = fetch_info(connection, stream).await?;
    // Blocks keep the replaced values of a key. If it was purged before the backup, only the index shows that they are gone.
    let has_stale_keys = RemovalRules::of(&config).limits.per_subject.is_some()
        && !scan.live.is_disjoint(&scan.removed_later);
    let method = choose_repair(&config, &received.decoded_state, scan.last_sequence, &now);
    let Some(method) = method.or(has_stale_keys.then_some(Method::Keys)) else {
        return Box::pin(repair_batches(connection, before, received, directory)).await;
    };
    let mut additions = Additions::new(connection, stream, directory);
    additions.expect_total(now.state.bytes);
    let mut repair = Repair::new(received, additions)?;
    let start = SnapshotStart {
        consumers: &before.consumers.infos,
        is_instant,
    };
    if let Err(error) = complete(&mut repair, start, method).await {
        let remedy = error.remedy_of_barred_read().ok_or(error)?;
        let mut remarks = Remarks::default();
        let text = format!(
            "messages were replaced during the backup, and their successors could not be read; {remedy}"
        );
        remarks.missing.add(topics::INCOMPLETE_BACKUP, text);
        return Ok(remarks);
    }
    let (repaired, remarks) = repair.write(directory).await?;
    check_identity(connection, before).await?;
    received.replace_with(repaired)?;
    Ok(remarks)
}

/// Repairs an archive that lacks nothing else than the rest of an atomic batch, which every [`Repair`] adds.
async fn repair_batches(
    connection: &Connection,
    before: &SourceState,
    received: &mut ReceivedArchive,
    directory: &Path,
) -> Result<Remarks> {
    if !received.config.as_object().is_some_and(allows_batches) {
        return Ok(Remarks::default());
    }
    let stream = before.info.name();
    let repair = Repair::new(received, Additions::new(connection, stream, directory))?;
    let (repaired, remarks) = repair.write(directory).await?;
    if repaired.is_some() {
        check_identity(connection, before).await?;
    }
    received.replace_with(repaired)?;
    Ok(remarks)
}

/// Sequences of another stream with the same name must not be mixed in.
async fn check_identity(connection: &Connection, before: &SourceState) -> Result<()> {
    let stream = before.info.name();
    match fetch_info(connection, stream).await?.created == before.info.created {
        true => Ok(()),
        false => Err(BackupError::StreamDeleted(stream.to_owned())),
    }
}

async fn complete(repair: &mut Repair<'_>, start: SnapshotStart<'_>, method: Method) -> Result<()> {
    match method {
        Method::Keys => match repair.fill_keys().await {
            // The new messages can be read without a list of the keys, unless they are replaced too fast.
            Err(error) if error.remedy_of_barred_read().is_some() => {
                repair.follow_tail(start).await
            }
            filled => filled,
        },
        Method::TailIfSubjectsLack if !repair.may_lack_subjects().await? => Ok(()),
        Method::Tail | Method::TailIfSubjectsLack => repair.follow_tail(start).await,
    }
}
