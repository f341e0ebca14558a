//! Limits the streams that are saved or restored at the same time.
//!
//! A small stream needs little memory, and mostly waits for responses. So several count as one job, and the more distant the server
//! is, the more. With a single job, the streams follow each other.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

pub(super) const SMALL_STREAM_BYTES: u64 = 1 << 20;
/// For each such part of a round trip, a job takes one small stream.
const SMALL_STREAM_TIME: Duration = Duration::from_millis(2);
/// Each keeps files open.
const MAX_SMALL_STREAMS: u32 = 8;

pub struct Slots {
    free: Semaphore,
    count: usize,
    of_large_stream: u32,
}

fn small_streams_per_job(round_trip: Duration) -> u32 {
    let under_way = round_trip.as_micros() / SMALL_STREAM_TIME.as_micros();
    let under_way = u32::try_from(under_way).unwrap_or(u32::MAX);
    under_way.clamp(2, MAX_SMALL_STREAMS)
}

impl Slots {
    pub fn new(jobs: usize, round_trip: Duration) -> Self {
        if jobs <= 1 {
            return Self::ignoring_sizes(1);
        }
        Self::with(jobs, small_streams_per_job(round_trip))
    }

    /// Admits one large stream, or several small ones.
    pub fn of_one_job(round_trip: Duration) -> Self {
        Self::with(1, small_streams_per_job(round_trip))
    }

    pub(crate) fn ignoring_sizes(jobs: usize) -> Self {
        Self::with(jobs, 1)
    }

    fn with(jobs: usize, of_large_stream: u32) -> Self {
        let count = jobs.saturating_mul(of_large_stream as usize);
        let count = count.clamp(1, Semaphore::MAX_PERMITS);
        Self {
            free: Semaphore::new(count),
            count,
            of_large_stream,
        }
    }

    /// Returns the most streams that can have a slot.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Waits until a stream of this size may begin.
    pub async fn take(&self, bytes: u64) -> Option<SemaphorePermit<'_>> {
        let needed = if bytes < SMALL_STREAM_BYTES {
            1
        } else {
            self.of_large_stream
        };
        self.free.acquire_many(needed).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn count_parallel(jobs: usize, round_trip_ms: u64, bytes: u64) -> usize {
        let slots = Slots::new(jobs, Duration::from_millis(round_trip_ms));
        let taken = std::iter::from_fn(|| slots.take(bytes).now_or_never());
        Vec::from_iter(taken).len()
    }

    #[test]
    fn small_streams_share_a_job_unless_there_is_only_one() {
        assert_eq!(count_parallel(2, 20, SMALL_STREAM_BYTES), 2);
        assert_eq!(count_parallel(2, 0, 100), 4);
        assert_eq!(count_parallel(2, 20, 100), 16);
        assert_eq!(count_parallel(1, 20, SMALL_STREAM_BYTES), 1);
        assert_eq!(count_parallel(1, 20, 100), 1);
    }
}
