//! Finds the messages of subjects, or those in a range with gaps, in several places of a stream at the same time.

use std::ops::RangeInclusive;

use serde_json::json;

use super::messages::ReadAhead;
use crate::error::Result;
use crate::transport::connection::Connection;
use lifeboat_model::internal::{Sequences, StoredMessage};

/// The search for the first message of one filter in a range.
struct Search {
    /// The index of the filter.
    filter: usize,
    range: RangeInclusive<u64>,
}

impl Search {
    /// Moves the start to the first open sequence, if the range has one.
    fn among(self, open: &Sequences) -> Option<Self> {
        let first = open.select(open.rank(self.range.start().saturating_sub(1)))?;
        self.range.contains(&first).then(|| self.starting_at(first))
    }

    fn starting_at(&self, first: u64) -> Self {
        Self {
            filter: self.filter,
            range: first..=*self.range.end(),
        }
    }

    /// Gives the second half of the range to another search.
    fn split(&mut self) -> Option<Self> {
        let (first, last) = (*self.range.start(), *self.range.end());
        let middle = first.midpoint(last);
        let second = (first < last).then(|| self.starting_at(middle + 1));
        self.range = first..=middle;
        second
    }
}

impl Connection {
    /// Reads the candidates that are stored and match one of the subject filters, in any order, while `on_message` returns `true`.
    /// It asks for the next message after the start of each range of candidates, so one response rules out a whole gap.
    pub async fn probe(
        &self,
        stream: &str,
        candidates: Sequences,
        filters: &[&str],
        read_ahead: &mut ReadAhead<'_>,
        mut on_message: impl FnMut(&StoredMessage) -> bool,
    ) -> Result<Sequences> {
        let mut stored = Sequences::default();
        let Some((first, last)) = candidates.min().zip(candidates.max()) else {
            return Ok(stored);
        };
        let mut open = vec![candidates.clone(); filters.len()];
        let whole = |filter| Search {
            filter,
            range: first..=last,
        };
        let mut searches: Vec<_> = (0..filters.len()).map(whole).collect();
        let mut probes = read_ahead.pipeline();
        loop {
            while read_ahead.has_room(probes.len())
                && let Some(search) = searches.pop()
            {
                let open = &open[search.filter];
                let Some(mut search) = search.among(open) else {
                    continue;
                };
                // Each response allows one more search, so that a subject with one message costs few requests.
                if searches.is_empty()
                    && probes.len() <= read_ahead.responses()
                    && read_ahead.has_room(probes.len() + 1)
                {
                    searches.extend(search.split());
                }
                let body =
                    json!({ "seq": search.range.start(), "next_by_subj": filters[search.filter] });
                probes.push(0, async move {
                    (search, self.read_message(stream, &body).await)
                });
            }

            let Some((search, found)) = probes.next().await else {
                return Ok(stored);
            };
            let (found, first) = (found?, *search.range.start());
            read_ahead.record(found.as_ref());
            let Some(message) = found else {
                open[search.filter].remove_range(first..);
                continue;
            };
            open[search.filter].remove_range(first..=message.sequence);
            let is_new = candidates.contains(message.sequence) && stored.insert(message.sequence);
            if is_new && !on_message(&message) {
                return Ok(stored);
            }
            if message.sequence < *search.range.end() {
                searches.push(search.starting_at(message.sequence + 1));
            }
        }
    }
}
