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
use crate::jetstream::Connection;
use lifeboat_archive::internal::Sequences;
use lifeboat_archive::internal::offline::{SourcePositions, Staging};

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
    /// See [`Baseline::totals`].
    pub(super) totals: (u64, u64, u64),
}

/// Returns nothing if only a snapshot can save the stream.
pub(super) async fn save_increment(
    connection: &Connection,
    source: Source,
    previous: &Baseline,
    target: &Path,
) -> Result<Option<Increment>> {
    let (info, staging) = (&source.before.info, Staging::create(target)?);
    let (stream, mut obstacle) = (info.name(), None);
    loop {
        let mut additions = Additions::new(connection, stream, staging.path());
        additions.expect_total(previous.estimate_new_bytes(&info.state));
        additions.batches.message_bytes =
            connection.batched_size(info).filter(|_| obstacle.is_none());
        let read = read_increment(&mut additions, info, previous.known_sequences());
        let Some(listing) = read.await? else {
            return Ok(None);
        };
        let mut retained = listing.sequences.clone();
        retained.remove_range(previous.cursor().saturating_add(1)..);
        if !has_history(connection, stream, previous, &retained).await? {
            return Ok(None);
        }
        let added = &listing.sequences - &retained;
        let added_bytes = additions.counted_bytes(&added, source.before.is_in_memory());
        let bytes = previous.bytes_of(&retained).zip(added_bytes);
        let differs = bytes.is_some_and(|(old, new)| old.saturating_add(new) != listing.bytes);
        // The other batches can be from the same replica as one that was wrong.
        let stopped = additions.batches.obstacle.take();
        if additions.batches.are_used && (differs || stopped.is_some()) {
            obstacle = stopped.or_else(|| {
                connection.distrust_batches(stream);
                Some(String::from(
                    "its batches have another size than the leader reports",
                ))
            });
            continue;
        }
        if source.before.is_edited(connection).await {
            return Ok(None);
        }
        learn_from_reads(connection, info, &listing.sequences);
        let mut summary = seal_increment(
            connection,
            source,
            additions,
            added,
            listing.last_sequence,
            staging,
            target,
        )
        .await?;
        summary.notes.extend(obstacle.or(stopped).map(|reason| {
            format!("its messages are read one by one, which costs the server more: {reason}")
        }));
        let totals = (
            listing.sequences.len(),
            listing.last_sequence,
            listing.bytes,
        );
        return Ok(Some(Increment {
            summary,
            retained,
            totals,
        }));
    }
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
