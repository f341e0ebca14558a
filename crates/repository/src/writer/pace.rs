//! Decides when the next round begins. Whatever fails, the server spends at most half of its time on snapshots.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use lifeboat_engine::internal::backup::{
    AccountProgress, BackupError, BackupSummary, Progress, RestoreSummary,
};

const FIRST_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(8);

/// Observes one round.
#[derive(Clone)]
pub(crate) struct Pace {
    began: Instant,
    first_snapshot: Arc<OnceLock<Instant>>,
}

impl Pace {
    pub(crate) fn begin_round() -> Self {
        Self {
            began: Instant::now(),
            first_snapshot: Arc::default(),
        }
    }

    /// Returns when the next round may begin, after this many `failures` in a row. Snapshots that will not be repeated cost
    /// no pause.
    pub(crate) fn next_round(
        &self,
        interval: Duration,
        failures: u32,
        may_repeat: bool,
    ) -> Instant {
        let snapshots = self.first_snapshot.get().filter(|_| may_repeat);
        // Two writers drift apart.
        let backoff = match failures {
            0 => Duration::ZERO,
            _ => (FIRST_BACKOFF * (1 << failures.min(8)))
                .min(MAX_BACKOFF)
                .mul_f64(0.5 + fastrand::f64() / 2.0),
        };
        let pause = snapshots
            .map_or(Duration::ZERO, Instant::elapsed)
            .max(backoff);
        let rest = interval.saturating_sub(self.began.elapsed());
        Instant::now() + pause.max(rest).min(Duration::from_secs(u32::MAX.into()))
    }
}

impl Progress for Pace {
    fn phase(&self, name: &'static str, _total: Option<u64>) {
        if name == "receiving" {
            self.first_snapshot.get_or_init(Instant::now);
        }
    }

    fn done(&self, _steps: u64) {}
}

impl AccountProgress for Pace {
    fn begin(&self, _streams: usize) {}
    fn stream(&self, _name: &str) -> Arc<dyn Progress> {
        Arc::new(self.clone())
    }
    fn saved(&self, _summary: &BackupSummary) {}
    fn kept(&self, _name: &str) {}
    fn restored(&self, _summary: &RestoreSummary) {}
    fn failed(&self, _name: &str, _error: &BackupError) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_that_may_repeat_is_followed_by_a_pause_of_its_length() {
        let (pace, minute) = (Pace::begin_round(), Duration::from_secs(60));
        pace.first_snapshot.set(Instant::now() - minute).unwrap();
        let now = Instant::now();
        assert!(pace.next_round(Duration::ZERO, 0, true) >= now + minute);
        assert!(pace.next_round(Duration::ZERO, 0, false) <= Instant::now());
    }
}
