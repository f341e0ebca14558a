//! Reads the messages that a stream has received since an earlier backup, and writes them as an archive.

use std::path::Path;

use serde_json::{Map, Value};

use super::additions::Additions;
use super::batches::position_in_open_batch;
use super::merge::rewrite;
use super::tail::Tail;
use crate::backup::error::Result;
use crate::backup::save::preflight::{SourceState, saved_consumer};
use crate::backup::save::receive::ReceivedArchive;
use lifeboat_archive::internal::offline::{BackupMethod, SaveReason};
use lifeboat_archive::internal::{Archive, ArchiveFormat, MessageArchiveWriter, Scan, StreamState};
use lifeboat_client::internal::{KnownSequences, SequenceListing, StreamInfo};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::config::allows_batches;

/// How often a stream is listed until none of its new messages was gone before it was read. The keys of a busy bucket are
/// replaced that fast in every round, but workers take their time.
const ROUNDS: usize = 3;
const ROUNDS_OF_QUEUES: usize = 20;

/// Reads the messages after the `known` ones. Returns all sequences that the stream had at one instant, or `None`
/// if there was no such instant at which all could be read.
pub(crate) async fn read_increment(
    additions: &mut Additions<'_>,
    info: &StreamInfo,
    known: KnownSequences,
) -> Result<Option<SequenceListing>> {
    let config = info.config.as_object().cloned().unwrap_or_default();
    let rounds = match super::is_queue(&config) {
        true => ROUNDS_OF_QUEUES,
        false => ROUNDS,
    };
    let mut tail = Tail::knowing(known);
    for _ in 0..rounds {
        tail.read_round(additions).await?;
        if !tail.is_exact() || !additions.saved.missing().is_empty() {
            break;
        }
        if let Some(listing) = tail.instant()
            && let last = listing.last_sequence
            && !(listing.sequences.contains(last)
                && is_in_open_batch(additions, &config, last).await?)
        {
            return Ok(Some(listing));
        }
    }
    Ok(None)
}

async fn is_in_open_batch(
    additions: &Additions<'_>,
    config: &Map<String, Value>,
    sequence: u64,
) -> Result<bool> {
    if !allows_batches(config) {
        return Ok(false);
    }
    let message = additions.connection.message_at(&additions.stream, sequence);
    let message = message.await.map_err(additions.failed())?;
    Ok(message.is_none_or(|message| position_in_open_batch(&(&message).into()).is_some()))
}

/// Writes the `added` messages to an archive that ends at the `last` sequence.
pub(crate) async fn write_increment(
    additions: Additions<'_>,
    before: &SourceState,
    added: Sequences,
    last: u64,
    directory: &Path,
) -> Result<ReceivedArchive> {
    let empty = MessageArchiveWriter::begin(Vec::new(), &StreamState::default(), &[], 0)?;
    let mut archive = Archive::in_memory(empty.finish()?);
    if let Some(supplement) = additions.saved.supplement {
        archive = archive.with_supplement(supplement);
    }
    let consumers = before.consumers.infos.iter();
    let consumers = consumers.map(|info| saved_consumer(info, SaveReason::NotInArchive));
    let scan = Scan {
        format: ArchiveFormat::Message,
        live: added,
        last_sequence: last,
        indexed_sequence: last,
        consumers: consumers.map(|saved| saved.to_consumer(last)).collect(),
        ..Scan::default()
    };
    let path = directory.join(lifeboat_archive::internal::RECEIVED_FILE);
    rewrite(
        archive,
        scan,
        &before.info.config,
        &before.state,
        BackupMethod::Snapshot,
        path,
    )
    .await
}
