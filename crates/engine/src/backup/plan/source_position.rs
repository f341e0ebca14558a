//! Finds out how far a stream on the target has copied one of its sources. Servers do not report it, so it is read from
//! the header of the newest message from that source.

use serde_json::Value;

use super::search_budget::SearchBudget;
use crate::copies::{SOURCE_HEADER, SourcePosition, UpstreamName, filters_of};
use crate::jetstream::{Connection, RequestError, StreamInfo};
use lifeboat_archive::model::StoredMessage;
use lifeboat_archive::model::continuity::LastCopied;

/// The most subjects whose last message is requested.
const MAX_SUBJECTS: usize = 32;
/// The most sequences that are searched from the end, if other upstreams use the same subjects.
const MAX_SEARCHED: usize = 256;

/// How far a stream has copied a source.
#[derive(Debug)]
pub(crate) enum Copied {
    Nothing,
    UpTo(SourcePosition, LastCopied),
    /// Later messages were removed, and can have been from the source.
    AtLeast(SourcePosition),
    /// The messages from the source were removed, are too far from the end, or cannot be read.
    Unknown,
}

impl Copied {
    /// Returns the position, if it shows whether the copy is beyond the sequence `end` of the source.
    pub(crate) fn decisive_position(&self, end: u64) -> Option<u64> {
        match self {
            Self::Nothing => Some(0),
            Self::UpTo(found, _) => Some(found.sequence),
            Self::AtLeast(found) => Some(found.sequence).filter(|own| *own > end),
            Self::Unknown => None,
        }
    }
}

/// Like [`find_position`], but the position is unknown without a `reader` for the account of the copy, after an error, and
/// when the budget is used up.
pub(crate) async fn find_position_within(
    reader: Option<&Connection>,
    (copy, source): (&StreamInfo, &Value),
    subjects: &[&str],
    budget: &SearchBudget,
) -> Copied {
    match reader {
        _ if copy.state.last_seq == 0 => Copied::Nothing,
        Some(reader) => {
            let search = budget.run(find_position(reader, copy, source, subjects));
            search.await.unwrap_or(Copied::Unknown)
        }
        None => Copied::Unknown,
    }
}

/// Searches `copy` for its newest message from `source`, a stream with these subjects.
pub(crate) async fn find_position(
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
        let found = unless_filters_changed(found, copy, source);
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

/// A source that has got other filters begins at its start again. A start time is no sequence, so it is ahead of no upstream.
fn unless_filters_changed(
    found: SourcePosition,
    copy: &StreamInfo,
    source: &Value,
) -> SourcePosition {
    let all = copy.settings().sources().iter();
    let mut own = all.filter(|one| UpstreamName::of(one) == UpstreamName::of(source));
    let is_kept = (found.filters.as_ref())
        .is_none_or(|filters| own.any(|one| filters_of(one).join("\x0c") == *filters));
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
