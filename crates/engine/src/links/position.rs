//! Finds out how far a running stream has copied one of its sources. Servers do not report it, so it is read from
//! the header of the newest message from that source.

use futures_util::StreamExt as _;
use serde_json::Value;

use super::judge::Position;
use crate::copies::{SOURCE_HEADER, SourcePosition, UpstreamName, mapping_of};
use lifeboat_client::internal::{Connection, RequestError, StreamInfo, read_messages};
use lifeboat_model::internal::StoredMessage;
use lifeboat_model::internal::continuity::LastCopied;

/// The most subjects whose last message is requested.
const MAX_SUBJECTS: usize = 32;
/// The most sequences that are searched from the end, if other upstreams use the same subjects.
const MAX_SEARCHED: usize = 256;

/// The most messages of a copy that are searched for the next one from an upstream.
const MAX_FOLLOWING: u64 = 1000;

/// How far a stream has copied a source.
#[derive(Debug)]
pub enum Copied {
    Nothing,
    UpTo(SourcePosition, LastCopied),
    /// Later messages were removed, and can have been from the source.
    AtLeast(SourcePosition),
    /// The messages from the source were removed, are too far from the end, or cannot be read.
    Unknown,
}

impl Copied {
    pub fn position(&self) -> Position {
        match self {
            Self::Nothing => Position::At(0),
            Self::UpTo(found, _) => Position::At(found.sequence),
            Self::AtLeast(found) => Position::AtLeast(found.sequence),
            Self::Unknown => Position::Unknown,
        }
    }

    /// Returns which creation of the upstream its last message is from.
    pub fn identity(&self) -> Option<String> {
        match self {
            Self::UpTo(found, _) | Self::AtLeast(found) => found.identity.clone(),
            Self::Nothing | Self::Unknown => None,
        }
    }

    /// Returns the message at its position. A source that has got other filters has begun again, and has none.
    pub fn last_message(&self) -> Option<&LastCopied> {
        match self {
            Self::UpTo(found, last) => (found.sequence == last.sequence).then_some(last),
            Self::Nothing | Self::AtLeast(_) | Self::Unknown => None,
        }
    }
}

/// Returns the upstream's sequence of the first message that a copy has taken from it after the copy's sequence `last`. It
/// is 0 if there are too many other messages to find it. `key` names the upstream in the headers.
pub(crate) async fn find_next_copied(
    connection: &Connection,
    copy: &StreamInfo,
    key: &str,
    last: u64,
) -> Result<Option<u64>, RequestError> {
    let (state, next) = (copy.state, last + 1);
    if copy.settings().is_mirror() {
        return Ok((next <= state.last_seq).then_some(next));
    }

    let first = next.max(state.first_seq);
    let last = state.last_seq.min(first + MAX_FOLLOWING);
    let _link = connection.reserve_link(state.bytes).await;
    let mut messages = std::pin::pin!(read_messages(connection, copy.name(), first..=last));
    while let Some(message) = messages.next().await {
        match message {
            Ok(message) => {
                let header = message.header(SOURCE_HEADER).unwrap_or_default();
                if let Some(position) = SourcePosition::parse(header, key) {
                    return Ok(Some(position.sequence));
                }
            }
            Err(error) if error.is_message_not_found() => {}
            Err(error) => return Err(error),
        }
    }
    Ok((last < state.last_seq).then_some(0))
}

/// Searches `copy` for its newest message from `source`, a stream with these subjects.
pub async fn find_position(
    connection: &Connection,
    copy: &StreamInfo,
    source: &Value,
    subjects: &[&str],
) -> Result<Copied, RequestError> {
    let connection = connection.guarded(copy).await;
    let key = &UpstreamName::of(source)
        .map(UpstreamName::header_key)
        .unwrap_or_default();
    let state = copy.state;
    let position = |message: &StoredMessage| {
        let found = SourcePosition::parse(message.header(SOURCE_HEADER)?, key)?;
        let last = LastCopied::of_source(found.sequence, message, &copy.config);
        let found = unless_mapping_changed(found, copy, source);
        Some(
            match message.sequence < state.last_seq && state.has_gaps() {
                true => Copied::AtLeast(found),
                false => Copied::UpTo(found, last),
            },
        )
    };
    let absent = match state.messages == state.last_seq {
        true => Copied::Nothing,
        false => Copied::Unknown,
    };
    let mut newest: Option<StoredMessage> = None;
    for subject in stored_subjects(copy, source, subjects) {
        let message = connection.last_message(copy.name(), &subject).await?;
        let candidates = newest.into_iter().chain(message);
        newest = candidates.max_by_key(|message| message.sequence);
    }
    let Some(newest) = newest else {
        return Ok(absent);
    };
    if let Some(found) = position(&newest) {
        return Ok(found);
    }
    let earlier = state.first_seq.max(1)..newest.sequence;
    for sequence in earlier.clone().rev().take(MAX_SEARCHED) {
        let message = connection.message_at(copy.name(), sequence).await?;
        if let Some(found) = message.as_ref().and_then(position) {
            return Ok(found);
        }
    }
    let is_searched = earlier.end.saturating_sub(earlier.start) <= MAX_SEARCHED as u64;
    Ok(if is_searched { absent } else { Copied::Unknown })
}

/// A source that has got other filters or destinations begins at its start again. A start time is no sequence, so it is ahead of no upstream.
fn unless_mapping_changed(
    found: SourcePosition,
    copy: &StreamInfo,
    source: &Value,
) -> SourcePosition {
    let all = copy.settings().sources().iter();
    let mut own = all.filter(|one| UpstreamName::of(one) == UpstreamName::of(source));
    let is_kept = (found.mapping.as_ref())
        .is_none_or(|mapping| own.any(|source| mapping_of(source) == *mapping));
    let start = source["opt_start_seq"].as_u64().unwrap_or(0);
    SourcePosition {
        sequence: if is_kept {
            found.sequence
        } else {
            start.saturating_sub(1)
        },
        ..found
    }
}

/// Returns patterns that match all subjects under which the copy stores the messages of the source.
fn stored_subjects(copy: &StreamInfo, source: &Value, subjects: &[&str]) -> Vec<String> {
    let is_transformed =
        copy.config["subject_transform"].is_object() || source["subject_transforms"].is_array();
    let filter = source["filter_subject"].as_str();
    match filter.filter(|filter| !filter.is_empty()) {
        Some(filter) if !is_transformed => vec![filter.to_owned()],
        None if !is_transformed && (1..=MAX_SUBJECTS).contains(&subjects.len()) => {
            subjects.iter().copied().map(str::to_owned).collect()
        }
        Some(_) | None => vec![String::from(">")],
    }
}
