//! Finds out which sequences of a stream have a message.
//!
//! The server's list of deleted sequences (`deleted_details`) has no pages. With ten million entries it takes over 500 MB
//! of the server's memory and exceeds its buffer for a client (measured). Long lists are therefore never requested.

use std::collections::HashSet;
use std::ops::RangeInclusive;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use serde::Deserialize;
use serde_json::json;

use super::connection::Connection;
use super::error::{RequestError, Result};
use super::messages::ReadAhead;
use lifeboat_archive::Sequences;

/// The longest list of deleted sequences that is requested: about 1 MB.
const MAX_LISTED: u64 = 100_000;
/// The same for users who may not read single messages.
const MAX_LISTED_WITHOUT_PROBES: u64 = 1_000_000;

/// The sequences of a stream that have a message.
#[derive(Debug, Clone, Deserialize)]
pub struct StoredSequences {
    /// The first sequence with a message.
    pub first_seq: u64,
    /// The last sequence that was assigned.
    pub last_seq: u64,
    /// The sequences in between without a message.
    #[serde(default)]
    pub deleted: Vec<u64>,
}

impl StoredSequences {
    /// Iterates over the sequences with a message, in order.
    pub fn iter(&self) -> impl Iterator<Item = u64> {
        let deleted: HashSet<u64> = self.deleted.iter().copied().collect();
        (self.first_seq.max(1)..=self.last_seq).filter(move |sequence| !deleted.contains(sequence))
    }
}

#[derive(Deserialize)]
struct Response {
    state: State,
}

#[derive(Deserialize)]
struct State {
    messages: u64,
    first_seq: u64,
    last_seq: u64,
    #[serde(default)]
    num_deleted: u64,
    #[serde(default)]
    deleted: Vec<u64>,
}

impl State {
    fn range(&self) -> Sequences {
        let mut range = Sequences::default();
        if self.messages > 0 {
            range.insert_range(self.first_seq.max(1)..=self.last_seq);
        }
        range
    }
}

impl Connection {
    /// Returns the sequences of a stream that have a message, as reported by its leader.
    ///
    /// # Errors
    /// [`RequestError::is_stream_not_found`] is true if the stream does not exist.
    pub async fn stored_sequences(&self, stream: &str) -> Result<StoredSequences> {
        let state = self.state(stream, false).await?;
        let stored = self.stored_among(stream, state.range(), u64::MAX).await?;
        let mut deleted = Sequences::default();
        deleted.insert_range(state.first_seq.max(1)..=state.last_seq);
        Ok(StoredSequences {
            first_seq: state.first_seq,
            last_seq: state.last_seq,
            deleted: (deleted - stored).iter().collect(),
        })
    }

    /// Returns the candidates that have a message. It may stop when it has found `enough`.
    pub(crate) async fn stored_among(
        &self,
        stream: &str,
        mut candidates: Sequences,
        enough: u64,
    ) -> Result<Sequences> {
        let mut state = self.state(stream, false).await?;
        candidates &= state.range();
        if state.num_deleted > MAX_LISTED {
            match self.probe(stream, candidates.clone(), enough).await {
                Err(RequestError::PublishDenied(_))
                    if state.num_deleted <= MAX_LISTED_WITHOUT_PROBES => {}
                probed => return probed,
            }
        }
        if state.num_deleted > 0 && !candidates.is_empty() {
            state = self.state(stream, true).await?;
        }
        Ok((candidates & state.range()) - state.deleted.into_iter().collect::<Sequences>())
    }

    async fn state(&self, stream: &str, with_deleted: bool) -> Result<State> {
        let call = format!("STREAM.INFO.{stream}");
        let body = json!({ "deleted_details": with_deleted });
        let response = self.read_within::<Response>(&call, &body, self.list_timeout());
        Ok(response.await?.state)
    }

    /// Asks for the next message after the start of each range of candidates. One response rules out a whole gap.
    async fn probe(&self, stream: &str, mut open: Sequences, enough: u64) -> Result<Sequences> {
        let mut stored = Sequences::default();
        let mut ranges = Vec::<RangeInclusive<u64>>::new();
        let mut probes = FuturesUnordered::new();
        let mut read_ahead = ReadAhead::new(self);
        ranges.extend(open.min().zip(open.max()).map(|(first, last)| first..=last));
        while stored.len() < enough {
            while probes.len() < read_ahead.requests()
                && let Some(range) = ranges.pop()
            {
                let next_open = open.select(open.rank(range.start() - 1));
                let Some(first) = next_open.filter(|first| range.contains(first)) else {
                    continue;
                };
                let mut last = *range.end();
                if ranges.is_empty() && probes.len() + 1 < read_ahead.requests() && first < last {
                    // Ranges are searched in parallel.
                    let middle = first + (last - first) / 2;
                    ranges.push(middle + 1..=last);
                    last = middle;
                }
                probes.push(async move { (last, self.next_message(stream, first).await) });
            }
            let Some((last, found)) = probes.next().await else {
                break;
            };
            let Some(message) = found? else {
                continue;
            };
            read_ahead.record(&message);
            if open.remove(message.sequence) {
                stored.insert(message.sequence);
            }
            if message.sequence < last {
                ranges.push(message.sequence + 1..=last);
            }
        }
        Ok(stored)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn iteration_skips_deleted_sequences() {
        let stored: StoredSequences =
            serde_json::from_str(r#"{"first_seq":3,"last_seq":7,"deleted":[4,6]}"#).unwrap();
        assert_eq!(stored.iter().collect::<Vec<_>>(), [3, 5, 7]);
        let empty: StoredSequences =
            serde_json::from_str(r#"{"first_seq":0,"last_seq":0}"#).unwrap();
        assert_eq!(empty.iter().count(), 0);
    }
}
