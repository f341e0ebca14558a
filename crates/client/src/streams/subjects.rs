//! Lists the subjects of a stream, and reads their messages.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;

use super::messages::ReadAhead;
use super::stream::StreamState;
use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;
use lifeboat_model::internal::StoredMessage;

/// The number of subjects in a page of the server.
pub const SUBJECTS_PER_PAGE: u64 = 100_000;
/// Pages are addressed by offset, so removed subjects move others to an earlier page. Pages overlap by this number.
const OVERLAP: u64 = 2000;
/// The most subjects whose messages are counted. They have to fit through a leaf connection.
const MAX_COUNTED: u64 = 2000;
/// The number of pages in a row that may bring no new subject.
const MAX_REPEATS: u32 = 50;
/// How often a subject has to be listed and not found. One that comes and goes does so in at most a quarter of the attempts.
const UNREADABLE_ATTEMPTS: u32 = 12;

#[derive(Deserialize)]
struct Page {
    #[serde(default)]
    total: u64,
    state: State,
}

#[derive(Deserialize)]
struct State {
    #[serde(default)]
    subjects: BTreeMap<String, u64>,
    #[serde(default)]
    num_subjects: u64,
    #[serde(flatten)]
    totals: StreamState,
}

/// Which message of a subject to read.
#[derive(Debug, Clone, Copy)]
pub enum Lookup {
    Last,
    /// The first one at or after this sequence.
    From(u64),
}

/// Lists each subject of a stream that has messages during the whole listing, and possibly others.
pub struct SubjectPages<'a> {
    connection: &'a Connection,
    stream: String,
    /// A sequence that the stream has reached.
    reached: u64,
    /// Not set after the last page.
    offset: Option<u64>,
    /// The last subject that was returned.
    listed: String,
    repeats: u32,
}

impl SubjectPages<'_> {
    /// Returns the next subjects, or nothing at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<String>>> {
        while let Some(offset) = self.offset {
            if self.repeats == MAX_REPEATS {
                let reason = "the subjects change faster than they can be listed";
                return Err(RequestError::unreadable(&format!(
                    "STREAM.INFO.{}",
                    self.stream
                ))(reason));
            }
            self.repeats += 1;
            let body = json!({ "subjects_filter": ">", "offset": offset });
            let page: Page = (self
                .connection
                .ask_leader(&self.stream, &body, self.reached))
            .await?;
            let subjects = page.state.subjects;
            if offset > 0 && (subjects.keys().next()).is_none_or(|first| *first > self.listed) {
                self.offset = Some(offset.saturating_sub(SUBJECTS_PER_PAGE / 2));
                continue;
            }
            let end = offset + subjects.len() as u64;
            self.offset = (end < page.total).then(|| end.saturating_sub(OVERLAP));
            let new = subjects.into_keys().filter(|new| *new > self.listed);
            let new: Vec<String> = new.collect();
            if let Some(last) = new.last() {
                (self.listed, self.repeats) = (last.clone(), 0);
            }
            return Ok(Some(new));
        }
        Ok(None)
    }
}

impl Connection {
    pub fn subject_pages(&self, stream: &str, reached: u64) -> SubjectPages<'_> {
        SubjectPages {
            connection: self,
            stream: stream.to_owned(),
            reached,
            offset: Some(0),
            listed: String::new(),
            repeats: 0,
        }
    }

    /// Passes the subjects of all pages to `on_subject`.
    pub async fn list_subjects(
        &self,
        stream: &str,
        reached: u64,
        mut on_subject: impl FnMut(String),
    ) -> Result<()> {
        let mut pages = self.subject_pages(stream, reached);
        while let Some(subjects) = pages.next().await? {
            subjects.into_iter().for_each(&mut on_subject);
        }
        Ok(())
    }

    /// Returns the state of a stream, and the number of its messages that match a filter, unless it has too many subjects.
    pub async fn count_messages(
        &self,
        stream: &str,
        filter: &str,
    ) -> Result<Option<(StreamState, u64)>> {
        let page = self.count_up_to(MAX_COUNTED, stream, filter).await?;
        Ok(page.map(|state| {
            let messages = state.subjects.into_values().fold(0, u64::saturating_add);
            (state.totals, messages)
        }))
    }

    /// Returns the number of messages of each subject, unless the subjects need more than one page.
    pub async fn count_by_subject(&self, stream: &str) -> Result<Option<BTreeMap<String, u64>>> {
        let page = self.count_up_to(SUBJECTS_PER_PAGE, stream, ">").await?;
        Ok(page.map(|state| state.subjects))
    }

    /// Counts the messages of all subjects that match a filter, unless the stream has more than `most` subjects.
    async fn count_up_to(&self, most: u64, stream: &str, filter: &str) -> Result<Option<State>> {
        let Page { state, .. } = self.ask_leader(stream, &json!({}), 0).await?;
        if state.num_subjects > most {
            return Ok(None);
        }
        let body = json!({ "subjects_filter": filter });
        let Page { state, total } = (self.ask_leader(stream, &body, state.totals.last_seq)).await?;
        Ok((state.subjects.len() as u64 >= total).then_some(state))
    }

    pub async fn first_message(
        &self,
        stream: &str,
        subject: &str,
    ) -> Result<Option<StoredMessage>> {
        self.next_of_subject(stream, subject, 1).await
    }

    /// Returns the first message of a subject from a sequence on, if there is one.
    pub async fn next_of_subject(
        &self,
        stream: &str,
        subject: &str,
        from: u64,
    ) -> Result<Option<StoredMessage>> {
        let body = json!({ "seq": from, "next_by_subj": subject });
        self.read_message(stream, &body).await
    }

    /// Returns the number of messages of one subject.
    pub async fn count_subject(&self, stream: &str, subject: &str) -> Result<u64> {
        let body = json!({ "subjects_filter": subject });
        let Page { state, .. } = self.ask_leader(stream, &body, 0).await?;
        Ok(state.subjects.get(subject).copied().unwrap_or(0))
    }

    /// Whether the leader keeps listing a subject whose last message it does not find.
    pub async fn is_unreadable(&self, stream: &str, subject: &str) -> Result<bool> {
        let last = json!({ "last_by_subj": subject });
        let filter = json!({ "subjects_filter": subject });
        for _ in 0..UNREADABLE_ATTEMPTS {
            if self.read_message(stream, &last).await?.is_some() {
                return Ok(false);
            }
            let page: Page = self.ask_leader(stream, &filter, 0).await?;
            if !page.state.subjects.contains_key(subject) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Reads one message for each lookup, several at a time. `on_message` receives the index of the lookup.
    pub async fn look_up(
        &self,
        stream: &str,
        lookups: &[(&str, Lookup)],
        read_ahead: &mut ReadAhead<'_>,
        mut on_message: impl FnMut(usize, Option<StoredMessage>),
    ) -> Result<()> {
        let (mut next, mut reads) = (0, read_ahead.pipeline());
        loop {
            while read_ahead.has_room(reads.len())
                && let Some(&(subject, lookup)) = lookups.get(next)
            {
                let body = match lookup {
                    Lookup::Last => json!({ "last_by_subj": subject }),
                    Lookup::From(sequence) => json!({ "seq": sequence, "next_by_subj": subject }),
                };
                reads.push(
                    0,
                    async move { (next, self.read_message(stream, &body).await) },
                );
                next += 1;
            }
            let Some((index, found)) = reads.next().await else {
                return Ok(());
            };
            let found = found?;
            read_ahead.record(found.as_ref());
            on_message(index, found);
        }
    }
}
