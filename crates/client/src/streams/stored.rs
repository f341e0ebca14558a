//! Finds out which sequences of a stream have a message.
//!
//! The server's list of deleted sequences (`deleted_details`) has no pages. With ten million entries it takes over 500 MB
//! of the server's memory and exceeds its buffer for a client (measured). Long lists are therefore never requested.

use std::collections::HashSet;

use serde::Deserialize;
use serde_json::json;

use super::messages::ReadAhead;
use super::stream::{StreamInfo, StreamState};
use crate::error::Result;
use crate::transport::connection::Connection;
use crate::transport::size_bounds::digits;
use lifeboat_model::internal::Sequences;

/// The longest list of deleted sequences that is requested: about 1 MB.
pub(crate) const MAX_LISTED: u64 = 100_000;
/// The same if single messages may not be read.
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

/// The messages that a stream had earlier.
pub struct KnownSequences {
    pub sequences: Sequences,
    pub last_sequence: u64,
    /// From [`Connection::tenure_for_counts`], before they were read.
    pub tenure: Option<String>,
}

/// The sequences of a stream at one instant.
pub struct SequenceListing {
    pub last_sequence: u64,
    pub bytes: u64,
    /// Those with a message.
    pub sequences: Sequences,
    /// If not, the deleted sequences were too many to list, and are included.
    pub is_exact: bool,
}

#[derive(Deserialize)]
struct Response {
    state: State,
}

#[derive(Deserialize)]
struct State {
    messages: u64,
    bytes: u64,
    first_seq: u64,
    last_seq: u64,
    #[serde(default)]
    num_deleted: u64,
    #[serde(default)]
    deleted: Vec<u64>,
    lost: Option<Lost>,
}

#[derive(Deserialize)]
struct Lost {
    #[serde(default)]
    bytes: u64,
}

impl State {
    fn range(&self) -> Sequences {
        let mut range = Sequences::default();
        if self.messages > 0 {
            range.insert_range(self.first_seq.max(1)..=self.last_seq);
        }
        range
    }

    /// Returns the stored sequences, if only the oldest of the known and the later ones were removed.
    fn infer(&self, known: &KnownSequences) -> Option<Sequences> {
        let mut possible = self.range();
        let earlier = &known.sequences & &possible;
        possible.remove_range(..=known.last_sequence);
        possible |= earlier;
        let has_first = self.messages == 0 || possible.min() == Some(self.first_seq);
        (possible.len() == self.messages && has_first).then_some(possible)
    }
}

impl Connection {
    /// Returns the sequences of a stream that have a message, as reported by its leader.
    ///
    /// # Errors
    /// [`crate::RequestError::is_stream_not_found`] is true if the stream does not exist.
    pub async fn stored_sequences(&self, stream: &str) -> Result<StoredSequences> {
        let state = self.state(stream, false, 0).await?;
        let stored = self.stored_among(stream, state.range(), u64::MAX).await?;
        let mut deleted = Sequences::default();
        deleted.insert_range(state.first_seq.max(1)..=state.last_seq);
        Ok(StoredSequences {
            first_seq: state.first_seq,
            last_seq: state.last_seq,
            deleted: (deleted - stored).iter().collect(),
        })
    }

    /// Returns the candidates that have a message. The stream has to have assigned all of them. It may stop when it has found `enough`.
    pub async fn stored_among(
        &self,
        stream: &str,
        mut candidates: Sequences,
        enough: u64,
    ) -> Result<Sequences> {
        let reached = candidates.max().unwrap_or(0);
        let mut state = self.state(stream, false, reached).await?;
        candidates &= state.range();
        let fits_link = self.max_deleted(stream, state.last_seq);
        if state.num_deleted > MAX_LISTED.min(fits_link) {
            let (mut read_ahead, mut found) = (ReadAhead::new(self), 0);
            let probing = self.probe(stream, candidates.clone(), &[">"], &mut read_ahead, |_| {
                found += 1;
                found < enough
            });
            match probing.await {
                Err(error)
                    if error.remedy_of_barred_read().is_some()
                        && state.num_deleted <= MAX_LISTED_WITHOUT_PROBES.min(fits_link) => {}
                probed => return probed,
            }
        }
        if state.num_deleted > 0 && !candidates.is_empty() {
            state = self.state(stream, true, reached).await?;
        }
        Ok((candidates & state.range()) - state.deleted.into_iter().collect::<Sequences>())
    }

    /// Returns the state of a stream, and the number of its sequences that are not listed as deleted, unless those are too
    /// many to list. It reads no message.
    pub async fn count_stored(&self, stream: &str) -> Result<Option<(StreamState, u64)>> {
        let state = self.state(stream, false, 0).await?;
        let most = MAX_LISTED_WITHOUT_PROBES.min(self.max_deleted(stream, state.last_seq));
        if state.num_deleted > most {
            return Ok(None);
        }
        let bytes = state.num_deleted * (digits(state.last_seq) + 1);
        let _room = self.reserve_link(bytes).await;
        let state = self.state(stream, true, 0).await?;
        let stored = state.range() - state.deleted.iter().collect::<Sequences>();
        let counts = StreamState {
            messages: state.messages,
            first_seq: state.first_seq,
            last_seq: state.last_seq,
            ..StreamState::default()
        };
        Ok(Some((counts, stored.len())))
    }

    /// Returns the tenure of a stream's leader, if its gaps are too many to list.
    pub async fn tenure_for_counts(&self, info: &StreamInfo) -> Option<String> {
        let (stream, state) = (info.name(), info.state);
        let span = state
            .last_seq
            .saturating_add(1)
            .saturating_sub(state.first_seq);
        if span.saturating_sub(state.messages) <= self.max_listed(stream, state.last_seq) {
            return None;
        }
        self.tenure(stream).await.ok()?
    }

    fn max_listed(&self, stream: &str, last_sequence: u64) -> u64 {
        MAX_LISTED.min(self.max_deleted(stream, last_sequence))
    }

    /// Lists the sequences of a stream.
    pub async fn list_sequences(
        &self,
        stream: &str,
        known: Option<&KnownSequences>,
    ) -> Result<SequenceListing> {
        let reached = known.map_or(0, |known| known.last_sequence);
        let mut state = self.state(stream, false, reached).await?;
        let most = self.max_listed(stream, state.last_seq);
        if (1..=most).contains(&state.num_deleted) {
            state = self.state(stream, true, state.last_seq).await?;
        }
        // Counts can't show that one message has returned in place of another, so they hold only within a tenure.
        let mut inferred = None;
        if let Some(known) = known.filter(|_| state.num_deleted != state.deleted.len() as u64)
            && known.tenure.is_some()
            && let Some(sequences) = state.infer(known)
            && self.tenure(stream).await? == known.tenure
        {
            inferred = Some(sequences);
        }
        let listed = || state.range() - state.deleted.iter().collect::<Sequences>();
        Ok(SequenceListing {
            last_sequence: state.last_seq,
            bytes: state.bytes,
            is_exact: inferred.is_some() || state.num_deleted == state.deleted.len() as u64,
            sequences: inferred.unwrap_or_else(listed),
        })
    }

    /// Returns the size of the damaged messages that the leader has dropped since its start. Servers send that only with
    /// the list of deleted sequences, so it is unknown if that list is long.
    pub async fn dropped_bytes(&self, stream: &StreamInfo) -> Result<Option<u64>> {
        let counts = &stream.state;
        if counts.last_seq.saturating_sub(counts.first_seq)
            > counts.messages.saturating_add(MAX_LISTED)
        {
            return Ok(None);
        }
        let state = self.state(stream.name(), true, 0).await?;
        Ok(Some(state.lost.map_or(0, |lost| lost.bytes)))
    }

    async fn state(&self, stream: &str, with_deleted: bool, reached: u64) -> Result<State> {
        let body = json!({ "deleted_details": with_deleted });
        Ok(self
            .ask_leader::<Response>(stream, &body, reached)
            .await?
            .state)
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
