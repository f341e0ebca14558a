//! What a drill reports while it runs.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::history::{Event, StepResult, WorkloadStatus};

/// Receives the progress of a drill, from several tasks at once.
pub trait ProgressListener: Send + Sync {
    /// The directory of the run was created.
    fn artifacts_created(&self, _directory: &std::path::Path) {}
    /// A stage of the drill starts, such as starting the cluster.
    fn stage(&self, text: &str);
    /// A step starts: its number from 1, the number of steps, and its description.
    fn step_began(&self, number: usize, steps: usize, text: &str);
    fn step_ended(&self, number: usize, result: &StepResult, took: Duration);
    fn note(&self, text: &str);
    /// The counters of the workload changed. Called often.
    fn counters(&self, counters: &Arc<LoadCounters>);
    /// An event was recorded. Events of single messages are left out.
    fn event(&self, event: &Event);
}

/// Ignores the progress.
pub struct Silent;

impl ProgressListener for Silent {
    fn stage(&self, _text: &str) {}
    fn step_began(&self, _number: usize, _steps: usize, _text: &str) {}
    fn step_ended(&self, _number: usize, _result: &StepResult, _took: Duration) {}
    fn note(&self, _text: &str) {}
    fn counters(&self, _counters: &Arc<LoadCounters>) {}
    fn event(&self, _event: &Event) {}
}

#[derive(Debug, Default)]
pub struct LoadCounters {
    pub acknowledged: Counter,
    pub rejected: Counter,
    /// Publishes without a response.
    pub unknown: Counter,
    /// Messages that consumers received.
    pub delivered: Counter,
}

/// A number that only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self, count: usize) {
        self.0.fetch_add(count as u64, Ordering::Relaxed);
    }
}

/// The period over which throughput is averaged.
const PERIOD: Duration = Duration::from_secs(2);
/// The shortest time between two samples.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// The throughput of a workload. It has to be sampled regularly, because nothing else reports that no message is
/// acknowledged any more.
#[derive(Debug, Default)]
pub struct Throughput {
    /// Time, acknowledged and delivered messages; oldest first.
    samples: VecDeque<(Instant, u64, u64)>,
}

impl Throughput {
    /// Takes a sample and returns the current throughput.
    pub fn sample(&mut self, now: Instant, counters: &LoadCounters) -> WorkloadStatus {
        let (acknowledged, delivered) = (counters.acknowledged.get(), counters.delivered.get());
        let is_due = |(last, ..): &(Instant, u64, u64)| now.duration_since(*last) >= MIN_INTERVAL;
        if self.samples.back().is_none_or(is_due) {
            self.samples.push_back((now, acknowledged, delivered));
        }
        // One sample from before the period is kept as the reference.
        while self
            .samples
            .get(1)
            .is_some_and(|(at, ..)| now.duration_since(*at) >= PERIOD)
        {
            self.samples.pop_front();
        }
        let first = self.samples.front();
        let (since, acknowledged_then, delivered_then) =
            first.copied().unwrap_or((now, acknowledged, delivered));
        let time = now.duration_since(since);
        WorkloadStatus {
            acknowledged_per_second: per_second(
                acknowledged.saturating_sub(acknowledged_then),
                time,
            ),
            delivered_per_second: per_second(delivered.saturating_sub(delivered_then), time),
            acknowledged,
            rejected: counters.rejected.get(),
            unknown: counters.unknown.get(),
            delivered,
        }
    }
}

fn per_second(count: u64, time: Duration) -> f64 {
    if time < MIN_INTERVAL {
        return 0.0;
    }
    f64::from(u32::try_from(count).unwrap_or(u32::MAX)) / time.as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throughput_falls_to_zero_when_the_workload_stops() {
        let (mut throughput, counters, began) = (
            Throughput::default(),
            LoadCounters::default(),
            Instant::now(),
        );
        let mut last = WorkloadStatus::default();
        for tenths in 0..20 {
            last = throughput.sample(began + Duration::from_millis(tenths * 100), &counters);
            for _ in 0..10 {
                counters.acknowledged.add(1);
            }
            counters.delivered.add(5);
        }
        assert!(
            (last.acknowledged_per_second - 100.0).abs() < 1.0,
            "{last:?}"
        );
        assert!((last.delivered_per_second - 50.0).abs() < 1.0, "{last:?}");
        for tenths in 20..45 {
            last = throughput.sample(began + Duration::from_millis(tenths * 100), &counters);
        }
        assert_eq!(
            (last.acknowledged_per_second, last.acknowledged),
            (0.0, 200)
        );
    }
}
