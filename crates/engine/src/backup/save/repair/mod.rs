//! Completes an archive with the messages that replaced those it lacks.
//!
//! A snapshot ends at the last sequence that the stream had at its start. A key that is updated before the server has
//! read it, or a job that a worker publishes again, is then in the archive neither with its old nor with its new message.

mod additions;
mod batches;
mod consumers;
mod increment;
mod keys;
mod lacking_subjects;
mod merge;
mod objects;
mod subject_index;
mod tail;
mod unreadable;

use std::path::Path;

use semver::Version;
use serde_json::{Map, Value};

use super::preflight::{SourceState, fetch_info};
use super::receive::ReceivedArchive;
use crate::backup::error::{BackupError, Result};
use crate::jetstream::{Connection, RequestError, StreamInfo, StreamState};
use lifeboat_archive::ArchiveFormat;
use lifeboat_archive::model::{Retention, RetentionPolicy};
use tail::SnapshotStart;

pub(super) use additions::Additions;
pub(super) use consumers::repair_consumers;
pub(super) use increment::{read_increment, write_increment};
pub(super) use merge::Repair;
pub(super) use tail::{Tail, follow_together};

/// Older servers can keep messages that are acknowledged during a snapshot.
const REMOVES_DURING_SNAPSHOTS_SINCE: Version = Version::new(2, 12, 3);

/// What a repair adds to the manifest.
#[derive(Debug, Default)]
pub(super) struct Remarks {
    /// What could not be saved, in sentences.
    pub(super) missing: Vec<String>,
    pub(super) notes: Vec<String>,
}

/// Whether the server removes the messages of a stream that consumers have acknowledged.
pub(super) fn is_queue(config: &Map<String, Value>) -> bool {
    Retention::from_config(config).policy != RetentionPolicy::Limits
}

/// Whether a consumer may have finished a job of this queue since it had the state `earlier`.
pub(super) fn may_have_finished_jobs(earlier: &StreamState, now: &StreamInfo) -> bool {
    let version = now.reported_version();
    let is_shared = now.config["retention"] == "interest" && now.state.consumer_count > 1;
    removals(earlier) != removals(&now.state)
        || is_shared
        || version.is_none_or(|version| version < REMOVES_DURING_SNAPSHOTS_SINCE)
}

/// Returns the number of messages that the stream has ever removed.
fn removals(state: &StreamState) -> u64 {
    state.last_seq.saturating_sub(state.messages)
}

/// Repairs an archive in `directory` if the stream changed during its snapshot. `removed` is the number of messages that
/// the stream had at the start and the archive lacks.
pub(super) async fn repair(
    connection: &Connection,
    before: &SourceState,
    (received, removed): (&mut ReceivedArchive, u64),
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
    let (earlier, now) = (
        &received.decoded_state,
        fetch_info(connection, stream).await?,
    );
    let has_removed = match is_queue(&config) {
        true => may_have_finished_jobs(earlier, &now),
        false => removals(earlier) != removals(&now.state),
    };
    // Without newer messages, the archive has everything that the stream has now.
    if !has_removed || now.state.last_seq <= scan.last_sequence {
        return Box::pin(repair_batches(connection, before, received, directory)).await;
    }
    let additions = Additions::new(connection, stream, directory);
    let mut repair = Repair::new(received, additions)?;
    let is_evicted = is_explained_by_limits(&config, earlier, &now.state);
    let start = SnapshotStart {
        consumers: &before.consumers.infos,
        is_instant,
    };
    match complete(&mut repair, start, is_evicted).await {
        Err(BackupError::Request {
            source: RequestError::PublishDenied(subject),
            ..
        }) => {
            return Ok(Remarks {
                missing: vec![format!(
                    "messages were replaced during the backup, and their successors could not be read; allow this \
                     user to publish to {subject}"
                )],
                notes: Vec::new(),
            });
        }
        completed => completed?,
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
    if !received
        .config
        .as_object()
        .is_some_and(batches::has_batches)
    {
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

/// Whether a stream has lost only its oldest messages between two states, as its limits demand.
fn is_explained_by_limits(
    config: &Map<String, Value>,
    earlier: &StreamState,
    now: &StreamState,
) -> bool {
    let gaps =
        |state: &StreamState| removals(state).saturating_sub(state.first_seq.saturating_sub(1));
    let retention = Retention::from_config(config);
    let removes_oldest = retention.evicts_messages() || retention.age_ns.is_some();
    removes_oldest && gaps(now) == gaps(earlier)
}

/// Chooses the method by the way in which the stream loses messages.
async fn complete(
    repair: &mut Repair<'_>,
    start: SnapshotStart<'_>,
    is_evicted: bool,
) -> Result<()> {
    let config = &repair.config;
    let has_keys = Retention::from_config(config).per_subject.is_some()
        || config.get("allow_rollup_hdrs") == Some(&Value::Bool(true));
    if is_queue(config) {
        repair.follow_tail(start).await
    } else if has_keys {
        repair.fill_keys().await
    } else if is_evicted && !repair.may_lack_subjects().await? {
        // The limits of a busy stream remove messages all the time. That alone is no reason to write its archive again.
        Ok(())
    } else {
        repair.follow_tail(start).await
    }
}
