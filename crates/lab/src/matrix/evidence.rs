//! Decides whether something happens more often on one server version than on another.

use std::fmt;

use lifeboat_model::internal::count;

/// The highest probability that chance explains a credible difference. It is low, because a matrix compares hundreds of
/// drills, and compares them again after each repetition.
const SIGNIFICANCE: f64 = 0.01;

/// Larger numbers of runs are scaled down for the test, whose time grows with them.
const MAX_RUNS: usize = 10_000;

/// How often something happened.
#[derive(Debug, Clone, Copy)]
pub(super) struct Frequency {
    pub(super) hits: usize,
    pub(super) runs: usize,
}

impl Frequency {
    pub(super) fn of(runs: impl Iterator<Item = bool>) -> Self {
        runs.fold(Self { hits: 0, runs: 0 }, |sum, is_hit| Self {
            hits: sum.hits + usize::from(is_hit),
            runs: sum.runs + 1,
        })
    }

    /// Whether it is higher than another one by Fisher's exact test.
    pub(super) fn is_credibly_above(self, other: Self) -> bool {
        p_value(self.scaled(), other.scaled()) <= SIGNIFICANCE
    }

    /// Whether it is higher than another one by at least half of the runs, which is worth more runs.
    pub(super) fn is_far_above(self, other: Self) -> bool {
        let (own, other) = (self.scaled(), other.scaled());
        let both = own.runs * other.runs;
        both > 0 && 2 * own.hits * other.runs >= 2 * other.hits * own.runs + both
    }

    fn scaled(self) -> Self {
        let divisor = self.runs.div_ceil(MAX_RUNS).max(1);
        Self {
            hits: self.hits / divisor,
            runs: self.runs / divisor,
        }
    }
}

impl fmt::Display for Frequency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.hits, count(self.runs as u64, "run"))
    }
}

/// The probability that `high` gets at least its hits, if all hits are spread over all runs at random.
fn p_value(high: Frequency, low: Frequency) -> f64 {
    let (hits, runs) = (high.hits + low.hits, high.runs + low.runs);
    let mut ln_factorial = vec![0.0];
    for number in 1..=runs {
        ln_factorial.push(ln_factorial[number - 1] + (number as f64).ln());
    }
    let ln_choose = |n: usize, k: usize| ln_factorial[n] - ln_factorial[k] - ln_factorial[n - k];
    let probability = |own: usize| {
        (ln_choose(high.runs, own) + ln_choose(low.runs, hits - own) - ln_choose(runs, hits)).exp()
    };
    (high.hits..=hits.min(high.runs)).map(probability).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frequency(hits: usize, runs: usize) -> Frequency {
        Frequency { hits, runs }
    }

    /// The oracle lists every way to spread the hits over the runs.
    #[test]
    fn p_values_equal_those_of_an_enumeration() {
        for (high_runs, low_runs) in [(0, 3), (1, 1), (4, 4), (5, 5), (3, 8), (7, 2)] {
            for (high, low) in (0..=high_runs).flat_map(|a| (0..=low_runs).map(move |b| (a, b))) {
                let ones = |bits: u32| bits.count_ones() as usize;
                let ways = (0..1 << (high_runs + low_runs)).filter(|way| ones(*way) == high + low);
                let extreme = ways.clone().filter(|way| ones(way >> low_runs) >= high);
                let expected = extreme.count() as f64 / ways.count() as f64;
                let found = p_value(frequency(high, high_runs), frequency(low, low_runs));
                assert!((found - expected).abs() < 1e-9, "{found} {expected}");
            }
        }
    }

    #[test]
    fn huge_counts_of_a_file_are_compared() {
        let (always, never) = (frequency(usize::MAX, usize::MAX), frequency(0, usize::MAX));
        assert!(always.is_credibly_above(never) && always.is_far_above(never));
        assert!(!never.is_credibly_above(always) && !always.is_far_above(always));
    }
}
