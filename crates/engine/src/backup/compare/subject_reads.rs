//! Reads a restored stream by subject, as the clients of buckets do. Snapshots do not use the index of subjects, so they do not
//! show that it is wrong.

use std::collections::BTreeMap;

use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::restore_job::RestoreJob;
use lifeboat_client::internal::{Connection, Lookup, ReadAhead, RequestError, StreamInfo};
use lifeboat_model::internal::{Sequences, StoredMessage};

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

/// What the reads by subject have found.
enum SubjectIndex {
    Correct,
    /// The server has removed the last message of the subject since the restore, and now misses the earlier ones.
    /// nats-server 2.11.11 does that in any stream, so it says nothing about the backup.
    Outdated {
        subject: String,
    },
    Wrong {
        subject: String,
        sequence: u64,
    },
}

impl RestoreJob<'_> {
    /// Returns evenly spread messages of the backup, whose subjects are read.
    pub(super) fn sample_sequences(&self) -> Sequences {
        let live = &self.backup.scan.live;
        let reads = (MAX_BYTES / self.average_bytes().max(1))
            .clamp(MIN_READS, MAX_READS)
            .min(live.len());
        (0..reads)
            .filter_map(|read| live.select(read * live.len() / reads))
            .collect()
    }

    fn average_bytes(&self) -> u64 {
        self.plan.bytes / self.backup.scan.live.len().max(1)
    }

    /// Checks that the leader finds the subjects of the `samples`, which it stores at these sequences. Returns a note if they can't be read.
    pub(super) async fn compare_subjects(
        &self,
        info: &StreamInfo,
        samples: BTreeMap<u64, String>,
    ) -> Result<Option<String>> {
        let stream = &self.plan.stream;
        let failed = |error| BackupError::comparison_incomplete(stream, &error);
        let connection = &self.guarded_as(info).await?;
        match self.check_index(connection, info, samples).await {
            Ok(SubjectIndex::Correct) => Ok(None),
            Ok(SubjectIndex::Outdated { subject }) => Ok(Some(format!(
                "the server has removed the last message of {subject}, and a read of that subject misses the earlier ones; restart or upgrade nats-server"
            ))),
            Ok(SubjectIndex::Wrong { subject, sequence }) => Err(BackupError::ContentMismatch {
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

    /// Returns the wanted subjects, each with the highest of its sequences. It reads the whole archive.
    async fn archived_subjects(
        &self,
        is_wanted: impl Fn(&str) -> bool + Send + 'static,
    ) -> Option<BTreeMap<String, u64>> {
        let (archive, mut newest) = (self.backup.archive.clone(), BTreeMap::new());
        let sequences = self.backup.scan.live.clone();
        let reading = run_blocking(move || {
            let read = archive.messages(Some(&sequences), &mut |message| {
                let subject = message.subject_text();
                if is_wanted(&subject) {
                    newest.insert(subject.into_owned(), message.sequence);
                }
                Ok(())
            });
            read.ok().map(|()| newest)
        });
        reading.await.ok()?
    }

    async fn check_index(
        &self,
        connection: &Connection,
        info: &StreamInfo,
        samples: BTreeMap<u64, String>,
    ) -> Result<SubjectIndex, RequestError> {
        let stream = &self.plan.stream;
        let bytes = samples.len() as u64 * self.average_bytes();
        let _link = connection.reserve_link(bytes).await;
        let mut newest = BTreeMap::new();
        for (sequence, subject) in samples {
            newest.insert(subject, sequence);
        }
        newest.retain(|subject, _| is_literal(subject));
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
        let mut read_ahead = ReadAhead::new(connection);
        read_ahead.expect_total(info.state.bytes);
        connection
            .look_up(stream, &lookups, &mut read_ahead, on_message)
            .await?;
        let mut hidden = BTreeMap::new();
        for (subject, sequence) in doubtful {
            // It can have been removed between the two reads.
            if connection.message_at(stream, *sequence).await?.is_some() {
                hidden.insert(subject.clone(), *sequence);
            }
        }
        self.explain_hidden(connection, hidden).await
    }

    /// `hidden` has a stored message of each subject that a read does not find.
    async fn explain_hidden(
        &self,
        connection: &Connection,
        mut hidden: BTreeMap<String, u64>,
    ) -> Result<SubjectIndex, RequestError> {
        let mut index = SubjectIndex::Correct;
        if hidden.is_empty() {
            return Ok(index);
        }
        let wanted = hidden.clone();
        let archived = self.archived_subjects(move |subject| wanted.contains_key(subject));
        hidden.extend(archived.await.unwrap_or_default());
        for (subject, sequence) in hidden {
            if connection
                .message_at(&self.plan.stream, sequence)
                .await?
                .is_some()
            {
                return Ok(SubjectIndex::Wrong { subject, sequence });
            }
            index = SubjectIndex::Outdated { subject };
        }
        Ok(index)
    }
}
