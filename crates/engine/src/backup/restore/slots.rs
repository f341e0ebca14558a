//! Limits the streams that are restored at the same time. A small stream needs little memory, and mostly waits for
//! responses, so two of them count as one job. With a single job, the streams are restored one after the other.

use tokio::sync::{Semaphore, SemaphorePermit};

const SMALL_STREAM_BYTES: u64 = 1 << 20;

pub(crate) struct Slots {
    free: Semaphore,
    count: usize,
    of_large_stream: u32,
}

impl Slots {
    pub(crate) fn new(jobs: usize) -> Self {
        let of_large_stream = if jobs > 1 { 2 } else { 1 };
        let count = jobs.saturating_mul(of_large_stream as usize);
        let count = count.clamp(1, Semaphore::MAX_PERMITS);
        Self {
            free: Semaphore::new(count),
            count,
            of_large_stream,
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Waits until a stream of this size may begin.
    pub(crate) async fn take(&self, bytes: u64) -> Option<SemaphorePermit<'_>> {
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

    fn count_parallel(jobs: usize, bytes: u64) -> usize {
        let slots = Slots::new(jobs);
        let taken = std::iter::from_fn(|| slots.take(bytes).now_or_never());
        Vec::from_iter(taken).len()
    }

    #[test]
    fn two_small_streams_share_a_job_unless_there_is_only_one() {
        assert_eq!(count_parallel(2, SMALL_STREAM_BYTES), 2);
        assert_eq!(count_parallel(2, 100), 4);
        assert_eq!(count_parallel(1, SMALL_STREAM_BYTES), 1);
        assert_eq!(count_parallel(1, 100), 1);
    }
}
