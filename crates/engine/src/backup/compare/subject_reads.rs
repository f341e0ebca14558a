//! Reads a restored stream by subject, as the clients of buckets do. Snapshots do not use the index of subjects, so they do not
//! show that it is wrong.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, future};

use crate::backup::error::{BackupError, Result};
use crate::backup::restore_job::RestoreJob;
use crate::backup::sizes::learn_from_archive;
use crate::jetstream::{Connection, Lookup, ReadAhead, RequestError, read_messages};
use lifeboat_archive::model::StoredMessage;

/// The most subjects that are read of a replica. They find a defect in 2 % of them with a probability of 99 %.
const MAX_READS: u64 = 256;
const MIN_READS: u64 = 4;
/// The size of the messages that are read of a replica, on average.
const MAX_BYTES: u64 = 4 << 20;

/// Whether a request can name a subject.
fn is_literal(subject: &str) -> bool {
    !subject.contains(|one: char| {
        one.is_control() || one.is_whitespace() || one == char::REPLACEMENT_CHARACTER
    }) && subject
        .split('.')
        .all(|token| !["", "*", ">"].contains(&token))
}

impl RestoreJob<'_> {
    /// Checks that the leader finds the subjects of evenly spread messages. Returns a note if they can't be read.
    pub(super) async fn compare_subjects(&self) -> Result<Option<String>> {
        let stream = &self.plan.stream;
        let failed = |error| BackupError::comparison_incomplete(stream, &error);
        let connection = &self.connection.for_backup();
        let info = connection.leader_info(stream).await.map_err(failed)?;
        connection.watch_link(&info).await;
        learn_from_archive(
            connection,
            &info,
            (self.backup.archive.clone(), &self.backup.scan),
        )
        .await?;
        match self.find_hidden_message(connection).await {
            Ok(None) => Ok(None),
            Ok(Some((sequence, subject))) => Err(BackupError::ContentMismatch {
                stream: stream.clone(),
                difference: format!(
                    "it stores message {sequence}, but a read of its subject {subject} does not find it; `lifeboat \
                     convert` writes the backup with a new index"
                ),
            }),
            Err(error) => match error.remedy_of_barred_read() {
                Some(remedy) => Ok(Some(format!("reads by subject were not checked; {remedy}"))),
                None => Err(failed(error)),
            },
        }
    }

    async fn find_hidden_message(
        &self,
        connection: &Connection,
    ) -> Result<Option<(u64, String)>, RequestError> {
        let (stream, live) = (&self.plan.stream, &self.backup.scan.live);
        let average = self.plan.bytes / live.len().max(1);
        let reads = (MAX_BYTES / average.max(1))
            .clamp(MIN_READS, MAX_READS)
            .min(live.len());
        let sequences = (0..reads).filter_map(|read| live.select(read * live.len() / reads));
        let _link = connection.reserve_link(reads * average).await;
        // The comparison explains the messages that the server has removed.
        let messages = read_messages(connection, stream, sequences).filter(|found| {
            future::ready(
                !found
                    .as_ref()
                    .is_err_and(RequestError::is_message_not_found),
            )
        });
        let (mut messages, mut newest) = (std::pin::pin!(messages), BTreeMap::new());
        while let Some(message) = messages.next().await.transpose()? {
            newest.extend(
                is_literal(&message.subject).then_some((message.subject, message.sequence)),
            );
        }
        let stored: Vec<_> = newest.into_iter().collect();
        let lookups = stored
            .iter()
            .map(|(subject, _)| (subject.as_str(), Lookup::Last));
        let (lookups, mut doubtful): (Vec<_>, _) = (lookups.collect(), Vec::new());
        let on_message = |index: usize, last: Option<StoredMessage>| {
            doubtful.extend(
                last.is_none_or(|last| last.sequence < stored[index].1)
                    .then_some(&stored[index]),
            );
        };
        connection
            .look_up(
                stream,
                &lookups,
                &mut ReadAhead::new(connection),
                on_message,
            )
            .await?;
        for (subject, sequence) in doubtful {
            // It can have been removed between the two reads.
            if connection.message_at(stream, *sequence).await?.is_some() {
                return Ok(Some((*sequence, subject.clone())));
            }
        }
        Ok(None)
    }
}
