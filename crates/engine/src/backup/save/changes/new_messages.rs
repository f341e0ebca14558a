//! Saves the new messages of a stream as an ordinary backup, without a snapshot. It is the stream at one instant, apart from
//! the messages that earlier backups have.

use std::path::Path;

use super::baseline::Baseline;
use super::witnesses::has_history;
use crate::backup::error::Result;
use crate::backup::save::backup_stream::finish;
use crate::backup::save::preflight::SourceState;
use crate::backup::save::repair::{Additions, Remarks, read_increment, write_increment};
use crate::backup::sizes::learn_from_reads;
use crate::backup::summary::BackupSummary;
use lifeboat_archive::internal::offline::{SourcePositions, Staging};
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::Sequences;

/// A stream before its messages are read.
pub(super) struct Source {
    pub(super) before: SourceState,
    pub(super) positions: SourcePositions,
    pub(super) has_consumers: bool,
}

pub(super) struct Increment {
    pub(super) summary: BackupSummary,
    /// The earlier messages that the stream still has.
    pub(super) retained: Sequences,
}

/// Returns nothing if only a snapshot can save the stream.
pub(super) async fn save_increment(
    connection: &Connection,
    source: Source,
    previous: &Baseline,
    target: &Path,
) -> Result<Option<Increment>> {
    let (info, staging) = (&source.before.info, Staging::create(target)?);
    let stream = info.name();
    let mut additions = Additions::new(connection, stream, staging.path());
    additions.expect_total(previous.estimate_new_bytes(&info.state));
    let read = read_increment(&mut additions, info, previous.known_sequences());
    let Some(listing) = read.await? else {
        return Ok(None);
    };
    let mut retained = listing.sequences.clone();
    retained.remove_range(previous.cursor().saturating_add(1)..);
    if !has_history(connection, stream, previous, &retained).await?
        || source.before.is_edited(connection).await
    {
        return Ok(None);
    }

    learn_from_reads(connection, info, &listing.sequences);
    let added = &listing.sequences - &retained;
    let last = listing.last_sequence;
    let sealing = seal_increment(connection, source, additions, added, last, staging, target);
    Ok(Some(Increment {
        summary: sealing.await?,
        retained,
    }))
}

pub(super) async fn seal_increment(
    connection: &Connection,
    mut source: Source,
    additions: Additions<'_>,
    added: Sequences,
    last: u64,
    staging: Staging,
    target: &Path,
) -> Result<BackupSummary> {
    source.positions.write(&staging)?;
    let written = write_increment(additions, &source.before, added, last, staging.path()).await?;
    let finished = finish(
        connection,
        &mut source.before,
        written,
        0,
        Remarks::default(),
        source.has_consumers,
        staging,
    );
    Box::pin(finished).await?.commit(target).await
}
