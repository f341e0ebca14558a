//! Finds the jobs that several queues can have had at one instant, within a fraction of a round trip.
//!
//! Each queue is asked for its state twice, and all first requests are sent before the second ones. So one instant lies between
//! the two responses of every queue. Suppose JOBS is empty at sequence 70, and then ends at 71: at that instant it had at most
//! job 71. Rounds of lists and reads are whole round trips apart, and hundreds of short jobs can come and go in between.

use std::ops::RangeInclusive;

use futures_util::future::join_all;

use lifeboat_client::internal::{Connection, StreamState};

/// The most queues that are asked at once. Servers queue 10,000 requests.
const MAX_QUEUES: usize = 500;

pub(super) struct Queue<'a> {
    pub(super) connection: &'a Connection,
    pub(super) stream: String,
}

impl Queue<'_> {
    /// The request is not repeated, because a later response would not belong to the instant.
    async fn state(&self) -> Option<StreamState> {
        Some(self.connection.ask_quickly(&self.stream).await?.state)
    }
}

/// Returns for each queue the sequences that can have had a job at the instant. Returns nothing if a leader does not respond.
pub(super) async fn glance(queues: &[Queue<'_>]) -> Option<Vec<RangeInclusive<u64>>> {
    if queues.len() > MAX_QUEUES {
        return None;
    }
    let (first, second) = tokio::join!(
        biased;
        join_all(queues.iter().map(Queue::state)),
        join_all(queues.iter().map(Queue::state))
    );
    let states = first.into_iter().zip(second);
    states
        .map(|(first, second)| possible_jobs(&first?, &second?))
        .collect()
}

fn possible_jobs(first: &StreamState, second: &StreamState) -> Option<RangeInclusive<u64>> {
    let oldest = if first.messages == 0 {
        first.last_seq.saturating_add(1)
    } else {
        first.first_seq
    };
    // Otherwise the server has handled the requests in another order.
    (first.last_seq <= second.last_seq).then_some(oldest..=second.last_seq)
}
