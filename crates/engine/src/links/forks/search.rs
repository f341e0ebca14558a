//! Chooses the sequences at which a copy is compared with its upstream.
//!
//! Histories that have parted meet again, so no bisection finds the part that differs. But a stream receives nothing while it
//! goes back, and has lost the time before. So the search halves the range of sequences that spans the most time.

use std::collections::BTreeSet;

/// A message that was compared.
#[derive(Clone, Copy, Default)]
pub(super) struct Sample {
    pub(super) time_ns: i64,
    pub(super) differs: bool,
}

/// Sequences that were not read, between two samples.
#[derive(Clone, Copy)]
struct Gap {
    first: u64,
    last: u64,
    ends: [Sample; 2],
}

impl Gap {
    fn contains(&self, sequence: u64) -> bool {
        (self.first..=self.last).contains(&sequence)
    }

    /// Whether a part that differs begins or ends in it.
    fn has_edge(&self) -> bool {
        self.ends[0].differs != self.ends[1].differs
    }
}

/// How far a search goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// The anchors, and the edges of what differs there.
    Anchors,
    All,
}

#[derive(Default)]
pub(super) struct Search {
    gaps: Vec<Gap>,
    /// The sequences that are read first.
    pub(super) anchors: BTreeSet<u64>,
    /// The number of further ones that may be read.
    budget: u32,
}

impl Search {
    /// Takes the first and the last sequence, and their times.
    pub(super) fn new([first, last]: [u64; 2], times_ns: [i64; 2], budget: u32) -> Self {
        let ends = times_ns.map(|time_ns| Sample {
            time_ns,
            differs: false,
        });
        Self {
            gaps: Vec::from_iter((first <= last).then_some(Gap { first, last, ends })),
            anchors: BTreeSet::from([first, last]),
            budget,
        }
    }

    /// Returns the sequence from which the next message is to be read.
    pub(super) fn next(&mut self, depth: Depth) -> Option<u64> {
        while let Some(anchor) = self.anchors.pop_first() {
            if self.gaps.iter().any(|gap| gap.contains(anchor)) {
                return Some(anchor);
            }
        }
        let due = (self.gaps.iter()).filter(|gap| depth == Depth::All || gap.has_edge());
        let gap = due.max_by_key(|gap| {
            let span_ns = gap.ends[1].time_ns.abs_diff(gap.ends[0].time_ns);
            (gap.has_edge(), span_ns)
        })?;
        self.budget = self.budget.checked_sub(1)?;
        Some(gap.first.midpoint(gap.last))
    }

    /// Whether a sequence still has to be compared.
    pub(super) fn is_open(&self, sequence: u64) -> bool {
        self.gaps.iter().any(|gap| gap.contains(sequence))
    }

    /// Records the first open message from a sequence on, or that its gap has none.
    pub(super) fn add(&mut self, from: u64, found: Option<(u64, Sample)>) {
        let Some(index) = self.gaps.iter().position(|gap| gap.contains(from)) else {
            return;
        };
        let gap = self.gaps.swap_remove(index);
        let found = found.filter(|(sequence, _)| gap.contains(*sequence));
        let middle = found.map_or(gap.ends[1], |(_, sample)| sample);
        self.gaps.extend((gap.first < from).then(|| Gap {
            last: from - 1,
            ends: [gap.ends[0], middle],
            ..gap
        }));
        let later = found.filter(|(sequence, _)| *sequence < gap.last);
        self.gaps.extend(later.map(|(sequence, _)| Gap {
            first: sequence + 1,
            ends: [middle, gap.ends[1]],
            ..gap
        }));
    }

    pub(super) fn is_complete(&self) -> bool {
        self.gaps.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sequences that are read of a stream with one message each millisecond, and a pause after one of them.
    fn read(last: u64, paused: u64, pause_ms: i64, budget: u32) -> (BTreeSet<u64>, bool) {
        let time = |own: u64| own.cast_signed() + i64::from(own > paused) * pause_ms;
        let mut search = Search::new([1, last], [time(1), time(last)], budget);
        let mut read = BTreeSet::new();
        while let Some(from) = search.next(Depth::All) {
            let (time_ns, differs) = (time(from), false);
            search.add(from, Some((from, Sample { time_ns, differs })));
            assert!(read.insert(from));
        }
        (read, search.is_complete())
    }

    #[test]
    fn reads_a_small_stream_whole() {
        assert_eq!(read(50, 0, 0, 50), ((1..=50).collect(), true));
    }

    #[test]
    fn reads_both_sides_of_a_pause_in_a_large_stream() {
        let (read, is_complete) = read(1_000_000, 123_456, 50_000, 64);
        assert!(
            read.contains(&123_456) && read.contains(&123_457),
            "{read:?}"
        );
        assert!(!is_complete && read.len() == 66);
    }
}
