//! Lists the subjects of a stream, and reads their messages.

use std::collections::BTreeMap;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use serde::Deserialize;
use serde_json::json;

use super::connection::Connection;
use super::error::{RequestError, Result};
use super::messages::ReadAhead;
use lifeboat_archive::model::StoredMessage;

/// The number of subjects in a page of the server.
pub(crate) const SUBJECTS_PER_PAGE: u64 = 100_000;
/// Pages are addressed by offset, so removed subjects move others to an earlier page. Pages overlap by this number.
const OVERLAP: u64 = 2000;
/// The number of pages in a row that may bring no new subject.
const MAX_REPEATS: u32 = 50;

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
}

/// Which message of a subject to read.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Lookup {
    Last,
    /// The first one at or after this sequence.
    From(u64),
}

impl Connection {
    /// Passes each subject to `on_subject` that has messages during the whole listing, and possibly others.
    pub(crate) async fn list_subjects(
        &self,
        stream: &str,
        mut on_subject: impl FnMut(String),
    ) -> Result<()> {
        let call = format!("STREAM.INFO.{stream}");
        let (mut offset, mut listed, mut repeats) = (0_u64, String::new(), 0);
        while repeats < MAX_REPEATS {
            let body = json!({ "subjects_filter": ">", "offset": offset });
            let page: Page = self.read_within(&call, &body, self.list_timeout()).await?;
            let subjects = page.state.subjects;
            repeats += 1;
            if offset > 0 && subjects.keys().next().is_none_or(|first| *first > listed) {
                offset = offset.saturating_sub(SUBJECTS_PER_PAGE / 2);
                continue;
            }
            let end = offset + subjects.len() as u64;
            let last = subjects.keys().next_back().cloned().unwrap_or_default();
            let new = subjects.into_keys().filter(|subject| *subject > listed);
            new.for_each(&mut on_subject);
            if end >= page.total {
                return Ok(());
            }
            if last > listed {
                (listed, repeats) = (last, 0);
            }
            offset = end.saturating_sub(OVERLAP);
        }
        let reason = "the subjects change faster than they can be listed";
        Err(RequestError::unreadable(&call)(reason))
    }

    /// Reads one message for each lookup, several at a time. `on_message` receives the index of the lookup.
    pub(crate) async fn look_up(
        &self,
        stream: &str,
        lookups: &[(&str, Lookup)],
        read_ahead: &mut ReadAhead<'_>,
        mut on_message: impl FnMut(usize, Option<StoredMessage>),
    ) -> Result<()> {
        let (mut next, mut reads) = (0, FuturesUnordered::new());
        loop {
            while reads.len() < read_ahead.requests()
                && let Some(&(subject, lookup)) = lookups.get(next)
            {
                let body = match lookup {
                    Lookup::Last => json!({ "last_by_subj": subject }),
                    Lookup::From(sequence) => json!({ "seq": sequence, "next_by_subj": subject }),
                };
                reads.push(async move { (next, self.read_message(stream, &body).await) });
                next += 1;
            }
            let Some((index, found)) = reads.next().await else {
                return Ok(());
            };
            let found = found?;
            found.iter().for_each(|message| read_ahead.record(message));
            on_message(index, found);
        }
    }
}
