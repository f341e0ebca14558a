//! Reads what a running stream has of the selected messages.

use std::collections::{BTreeSet, HashSet};
use std::pin::pin;

use futures_util::StreamExt as _;

use super::plan::{Candidate, StoredMessages};
use crate::backup::newer::MessageId;
use crate::jetstream::{Connection, Result, StreamInfo, read_messages};
use lifeboat_archive::model::StoredMessage;
use lifeboat_archive::{Message, Sequences};

/// A selection of few subjects with few messages is read by subject, so that one key of a large bucket costs few requests.
const MAX_SUBJECTS: usize = 16;
const MAX_MESSAGES_BY_SUBJECT: u64 = 1000;
/// By how much a message can be older than the one before it, after a change of the leader.
const CLOCK_SKEW_NS: i64 = 60_000_000_000;

struct Reading<'a> {
    connection: &'a Connection,
    info: &'a StreamInfo,
    selected: HashSet<MessageId>,
    subjects: BTreeSet<&'a str>,
    stored: StoredMessages,
}

pub(super) async fn read(
    connection: &Connection,
    info: &StreamInfo,
    candidates: &[Candidate],
) -> Result<StoredMessages> {
    let Some(oldest_ns) = candidates
        .iter()
        .map(|candidate| candidate.id.time_ns)
        .min()
    else {
        return Ok(StoredMessages::default());
    };
    let mut reading = Reading {
        connection: &connection.guarded(info).await,
        info,
        selected: candidates.iter().map(|candidate| candidate.id).collect(),
        subjects: candidates
            .iter()
            .map(|candidate| &*candidate.subject)
            .collect(),
        stored: StoredMessages::default(),
    };
    match reading.has_few_messages().await? {
        true => reading.read_subjects().await?,
        false => {
            reading
                .read_since(oldest_ns.saturating_sub(CLOCK_SKEW_NS))
                .await?
        }
    }
    Ok(reading.stored)
}

impl Reading<'_> {
    async fn has_few_messages(&self) -> Result<bool> {
        if self.subjects.len() > MAX_SUBJECTS {
            return Ok(false);
        }
        let mut messages = 0;
        for subject in &self.subjects {
            messages += self
                .connection
                .count_subject(self.info.name(), subject)
                .await?;
        }
        Ok(messages <= MAX_MESSAGES_BY_SUBJECT)
    }

    async fn read_subjects(&mut self) -> Result<()> {
        let (connection, stream) = (self.connection, self.info.name());
        for subject in self.subjects.clone() {
            let mut from = 1;
            while from <= self.info.state.last_seq
                && let Some(message) = connection.next_of_subject(stream, subject, from).await?
            {
                from = message.sequence.max(from) + 1;
                self.add(&message);
            }
        }
        Ok(())
    }

    async fn read_since(&mut self, time_ns: i64) -> Result<()> {
        let (connection, stream) = (self.connection, self.info.name());
        let mut sequences = Sequences::new();
        sequences.insert_range(self.find_first_since(time_ns).await?..=self.info.state.last_seq);
        let sequences = connection.stored_among(stream, sequences, u64::MAX).await?;
        let mut messages = pin!(read_messages(connection, stream, sequences.iter()));
        while let Some(message) = messages.next().await {
            match message {
                Err(error) if error.is_message_not_found() => {}
                message => self.add(&message?),
            }
        }
        Ok(())
    }

    /// Bisects, because servers before 2.11 find no message by its time.
    async fn find_first_since(&self, time_ns: i64) -> Result<u64> {
        let state = self.info.state;
        let mut open = state.first_seq.max(1)..state.last_seq.saturating_add(1);
        while !open.is_empty() {
            let middle = open.start.midpoint(open.end);
            match self
                .connection
                .next_message(self.info.name(), middle)
                .await?
            {
                Some(message) if message.time_ns < time_ns => open.start = middle + 1,
                Some(_) | None => open.end = middle,
            }
        }
        Ok(open.start)
    }

    fn add(&mut self, message: &StoredMessage) {
        if !self.subjects.contains(&*message.subject) {
            return;
        }
        let id = MessageId::of(&Message::from(message));
        if self.selected.contains(&id) {
            self.stored.ids.insert(id);
        }
        let newest_ns = self.stored.newest_ns.entry(message.subject.clone());
        let newest_ns = newest_ns.or_insert(id.time_ns);
        *newest_ns = id.time_ns.max(*newest_ns);
    }
}
