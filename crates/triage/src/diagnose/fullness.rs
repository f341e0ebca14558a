//! Finds the streams that reject messages because they are full, and have `discard: new`.
//!
//! A queue can use that as back pressure, so a stream counts only if it has taken no message while it was watched.

use std::fmt;

use super::stream::Stream;
use crate::diagnosis::Diagnosis;
use crate::outage::Need;
use crate::result::{Case, Condition};
use lifeboat_client::internal::StreamInfo;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::survey::{Observation, SeenStream};
use lifeboat_model::internal::RemovalRules;
use lifeboat_model::internal::finding::topics;

/// The limit that a stream has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Limit {
    Messages(u64),
    Bytes(u64),
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Messages(limit) => write!(f, "max_msgs is {limit}"),
            Self::Bytes(limit) => write!(f, "max_bytes is {limit}"),
        }
    }
}

/// A stream is at its `max_bytes` if a message of its average size does not fit.
fn find_reached_limit(info: &StreamInfo) -> Option<Limit> {
    let rules = RemovalRules::of(&info.config);
    let state = info.state;
    // A sealed stream is meant to take no messages.
    if !rules.discards_new || info.settings().is_sealed() {
        return None;
    }
    let next_size = state.bytes.checked_div(state.messages)?;
    let messages = rules
        .stated_limits
        .messages
        .filter(|limit| state.messages >= *limit);
    let bytes = rules
        .stated_limits
        .bytes
        .filter(|limit| state.bytes.saturating_add(next_size) >= *limit);
    messages.map(Limit::Messages).or(bytes.map(Limit::Bytes))
}

/// Returns the limit of a stream that is full, and has taken no message since the first survey.
pub(crate) fn find_lasting_limit(observed: &Observation, key: &StreamKey) -> Option<Limit> {
    let first = &observed.first.streams.get(key)?.info;
    let last = &observed.last.streams.get(key)?.info;
    find_reached_limit(last).filter(|_| first.state.last_seq == last.state.last_seq)
}

impl Stream<'_> {
    pub(super) fn judge_fullness(self, seen: &SeenStream) -> Option<Diagnosis> {
        let limit = find_lasting_limit(&self.situation.observed, self.key)?;
        let label = self.situation.label(self.key);
        if self.options.allows(topics::STREAM_FULL, &label) {
            return None;
        }
        let cause = format!("it is full ({limit}), and rejects new messages");
        let name = topics::STREAM_FULL.name();
        let diagnosis = if seen.info.settings().is_queue() {
            let detail = format!(
                "{cause}; its workers make no room, so check them or raise the limit [{name}]"
            );
            Diagnosis::new(Case::Unknown, detail)
        } else {
            Diagnosis::blocked(Condition::Room, format!("{cause} [{name}]")).needing(Need::Room, [])
        };
        Some(self.if_lasting(diagnosis))
    }
}
