//! Collects the sequences of an archive in a set, whose size is limited.

use lifeboat_model::internal::Sequences;

use super::error::{ArchiveError, Result};

/// The set stores sequences in chunks. The sequences of a chunk differ only in these lower bits.
const CHUNK_BITS: u32 = 16;
/// Maximum number of chunks, which take about 100 MiB. A real stream reaches it after 2^36 messages.
const MAX_CHUNKS: u64 = 1 << 20;
/// Number of runs after which the set is compressed again.
const RUNS_PER_OPTIMIZATION: u64 = 1 << 20;

/// Builds a set of sequences. Ascending sequences are added efficiently.
#[derive(Debug, Default)]
pub(super) struct SequenceCollector {
    set: Sequences,
    run: Option<(u64, u64)>,
    /// Number of chunks in the set.
    chunks: u64,
    last_chunk: Option<u64>,
    /// Number of runs that were added.
    runs: u64,
}

impl SequenceCollector {
    /// Adds a sequence.
    ///
    /// # Errors
    /// Fails if the set has more chunks than that of any real stream.
    pub(super) fn push(&mut self, sequence: u64) -> Result<()> {
        let chunk = sequence >> CHUNK_BITS;
        if self.last_chunk != Some(chunk) {
            self.last_chunk = Some(chunk);
            self.end_run();
            let (first, mask) = (chunk << CHUNK_BITS, (1 << CHUNK_BITS) - 1);
            self.chunks += u64::from(self.set.range_cardinality(first..=first | mask) == 0);
        }
        match &mut self.run {
            Some((_, last)) if last.checked_add(1) == Some(sequence) => *last = sequence,
            Some(_) | None => {
                self.end_run();
                self.run = Some((sequence, sequence));
            }
        }
        if self.chunks > MAX_CHUNKS {
            let detail = "its sequences are spread over more ranges than in any real stream";
            return Err(ArchiveError::unsupported("this archive", detail));
        }
        Ok(())
    }

    fn end_run(&mut self) {
        let Some((first, last)) = self.run.take() else {
            return;
        };
        let _count = self.set.insert_range(first..=last);
        self.runs += 1;
        if self.runs.is_multiple_of(RUNS_PER_OPTIMIZATION) {
            let _has_changed = self.set.optimize();
        }
    }

    pub(super) fn finish(mut self) -> Sequences {
        self.end_run();
        let _has_changed = self.set.optimize();
        self.set
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collects_runs_gaps_and_duplicates() {
        let mut collector = SequenceCollector::default();
        for sequence in [5, 6, 7, 9, 9, 2, u64::MAX, 3] {
            collector.push(sequence).unwrap();
        }
        let set = collector.finish();
        assert_eq!(set.iter().collect::<Vec<_>>(), [2, 3, 5, 6, 7, 9, u64::MAX]);
        assert_eq!((set.min(), set.max()), (Some(2), Some(u64::MAX)));
        assert_eq!((set.rank(6), set.len()), (4, 7));
    }

    #[test]
    fn rejects_too_many_chunks() {
        let mut collector = SequenceCollector::default();
        let rejected = (0..u64::MAX).find(|number| collector.push(number << 20).is_err());
        assert_eq!(rejected, Some(MAX_CHUNKS));
    }
}
