//! Decides how many messages a chunk of a message archive may have.
//!
//! A server answers such a chunk when it has stored the messages, and aborts the restore if that takes five seconds. With
//! `sync_interval: always`, it syncs each message: at 5 ms for a sync, 1,000 small messages are too many, although they fit into
//! 10 KiB. So the archive has small frames, and a chunk has as many frames as the server has been storing in a quarter of a second.

use std::collections::VecDeque;
use std::num::NonZeroU64;
use std::time::Duration;

/// A disk may take 150 ms for each.
pub(super) const MESSAGES_PER_FRAME: NonZeroU64 = NonZeroU64::new(32).expect("it is not zero");
const CHUNK_TIME: Duration = Duration::from_millis(250);
/// A chunk has at most this fraction of the answered frames. The first answers prove little, because a server reads ahead.
const EVIDENCE_DIVISOR: u64 = 8;

#[derive(Debug, Default)]
pub(super) struct Pace {
    /// The frames of each chunk that the server has not answered, the oldest first.
    unanswered: VecDeque<u64>,
    answered_frames: u64,
}

impl Pace {
    /// Records a chunk that was sent, after which this many chunks are `in_flight`.
    pub(super) fn record(&mut self, frames: u64, in_flight: usize) {
        self.unanswered.push_back(frames);
        let answered = self.unanswered.len().saturating_sub(in_flight);
        self.answered_frames += self.unanswered.drain(..answered).sum::<u64>();
    }

    /// `elapsed` is the time since the first chunk.
    pub(super) fn frames_per_chunk(&self, elapsed: Duration) -> u64 {
        let periods = elapsed.as_millis().div_ceil(CHUNK_TIME.as_millis());
        let divisor = u64::try_from(periods).unwrap_or(u64::MAX);
        (self.answered_frames / divisor.max(EVIDENCE_DIVISOR)).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IN_FLIGHT: usize = 8;

    /// Returns the frames of each chunk for a server that takes this time for a frame.
    fn upload(frame_time: Duration, mut frames: u64) -> Vec<u64> {
        let (mut pace, mut chunks) = (Pace::default(), Vec::new());
        while frames > 0 {
            let elapsed = frame_time * u32::try_from(pace.answered_frames).unwrap();
            let chunk = pace.frames_per_chunk(elapsed).min(frames);
            chunks.push(chunk);
            pace.record(chunk, chunks.len().min(IN_FLIGHT));
            frames -= chunk;
        }
        chunks
    }

    #[test]
    fn slow_disk_never_gets_more_than_it_stores_in_time() {
        for milliseconds in [1, 20, 160, 3000] {
            let frame_time = Duration::from_millis(milliseconds);
            let largest = upload(frame_time, 10_000).into_iter().max().unwrap();
            let time = frame_time * u32::try_from(largest).unwrap();
            assert!(time <= CHUNK_TIME.max(frame_time), "{largest}");
        }
    }

    #[test]
    fn fast_disk_gets_a_million_messages_in_few_round_trips() {
        let chunks = upload(Duration::from_micros(50), 31_250);
        assert!(chunks.len() / IN_FLIGHT < 20, "{chunks:?}");
    }
}
