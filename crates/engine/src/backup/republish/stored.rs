//! Reads the live messages that a plan depends on.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use futures_util::StreamExt as _;

use super::entry::{Entry, Place};
use crate::jetstream::{Connection, Result, StreamInfo, read_messages};
use lifeboat_archive::internal::model::effects::Meaning;
use lifeboat_archive::internal::model::{StoredMessage, SubjectPattern};
use lifeboat_archive::internal::{Message, Sequences};

/// A selection of few subjects with few messages is read by subject, so that one key of a large bucket costs few requests.
const MAX_SUBJECTS: usize = 16;
const MAX_MESSAGES_BY_SUBJECT: usize = 1000;
/// By how much a message can be older than the one before it, after a change of the leader.
const CLOCK_SKEW_NS: i64 = 60_000_000_000;
const OBJECT_NAMES: &str = "$O.*.M.>";

pub(super) enum Scope<'a> {
    /// With a time, earlier messages do not matter.
    Subjects(BTreeSet<&'a str>, Option<i64>),
    Keys(Vec<SubjectPattern>),
    /// The messages that name objects, and no chunks.
    Objects,
}

pub(super) struct Reader<'a> {
    pub(super) connection: &'a Connection,
    pub(super) info: &'a StreamInfo,
    pub(super) meaning: Meaning,
}

impl Reader<'_> {
    pub(super) async fn read(&self, scope: &Scope<'_>) -> Result<Vec<Entry>> {
        let (filters, most): (Vec<String>, _) = match scope {
            Scope::Subjects(subjects, _) => (
                subjects.iter().map(ToString::to_string).collect(),
                MAX_MESSAGES_BY_SUBJECT,
            ),
            Scope::Keys(patterns) => (
                patterns.iter().map(ToString::to_string).collect(),
                MAX_MESSAGES_BY_SUBJECT,
            ),
            Scope::Objects => (vec![OBJECT_NAMES.to_owned()], usize::MAX),
        };
        if filters.len() <= MAX_SUBJECTS
            && let Some(entries) = self.read_filters(&filters, most).await?
        {
            return Ok(entries);
        }

        let first = match scope {
            Scope::Subjects(_, Some(time_ns)) => {
                self.find_first_since(time_ns.saturating_sub(CLOCK_SKEW_NS))
                    .await?
            }
            Scope::Subjects(_, None) | Scope::Keys(_) | Scope::Objects => {
                self.info.state.first_seq.max(1)
            }
        };
        self.read_from(first, scope).await
    }

    /// Returns `None` if they have more than `most` messages.
    async fn read_filters(&self, filters: &[String], most: usize) -> Result<Option<Vec<Entry>>> {
        let (connection, stream) = (self.connection, self.info.name());
        let mut entries = BTreeMap::new();
        for filter in filters {
            let mut from = 1;
            while from <= self.info.state.last_seq
                && let Some(message) = connection.next_of_subject(stream, filter, from).await?
            {
                if entries.len() == most {
                    return Ok(None);
                }
                from = message.sequence.max(from) + 1;
                entries.insert(message.sequence, self.entry_of(&message));
            }
        }
        Ok(Some(entries.into_values().collect()))
    }

    async fn read_from(&self, first: u64, scope: &Scope<'_>) -> Result<Vec<Entry>> {
        let (connection, stream) = (self.connection, self.info.name());
        let mut sequences = Sequences::new();
        sequences.insert_range(first..=self.info.state.last_seq);
        let sequences = connection.stored_among(stream, sequences, u64::MAX).await?;

        let mut entries = Vec::new();
        let mut messages = pin!(read_messages(connection, stream, sequences.iter()));
        while let Some(message) = messages.next().await {
            match message {
                Ok(message) if scope.contains(&message.subject) => {
                    entries.push(self.entry_of(&message))
                }
                Err(error) if !error.is_message_not_found() => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(entries)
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

    fn entry_of(&self, message: &StoredMessage) -> Entry {
        Entry::of(&Message::from(message), Place::Stream, self.meaning)
    }
}

impl Scope<'_> {
    fn contains(&self, subject: &str) -> bool {
        match self {
            Self::Subjects(subjects, _) => subjects.contains(subject),
            Self::Keys(patterns) => patterns
                .iter()
                .any(|pattern| pattern.matches(subject.as_bytes())),
            Self::Objects => true,
        }
    }
}
