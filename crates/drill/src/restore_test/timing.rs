//! Measures how long each phase of a restore takes, from its progress events.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::record::Timing;
use lifeboat_engine::internal::backup::Progress;

/// Measures the phases, and forwards the progress to another listener.
pub(super) struct PhaseTimer {
    listener: Arc<dyn Progress>,
    phases: Mutex<Phases>,
}

#[derive(Default)]
struct Phases {
    current: Option<(&'static str, Instant)>,
    finished: Vec<(&'static str, Duration)>,
}

impl Phases {
    fn finish_current(&mut self) {
        if let Some((name, began)) = self.current.take() {
            self.finished.push((name, began.elapsed()));
        }
    }
}

impl PhaseTimer {
    pub(super) fn new(listener: Arc<dyn Progress>) -> Self {
        Self {
            listener,
            phases: Mutex::default(),
        }
    }

    /// Ends the current phase and returns the duration of all phases.
    pub(super) fn finish(&self) -> Timing {
        let mut phases = self.phases.lock();
        phases.finish_current();
        let sum = |names: &[&str]| {
            let finished = phases.finished.iter();
            let matching = finished.filter(|(name, _)| names.contains(name));
            let durations = matching.map(|(_, duration)| *duration);
            durations.sum::<Duration>().as_secs_f64()
        };
        Timing {
            reading_seconds: sum(&["reading"]),
            sending_seconds: sum(&["requesting", "sending", "loading"]),
            comparing_seconds: sum(&["comparing"]),
        }
    }
}

impl Progress for PhaseTimer {
    fn phase(&self, name: &'static str, total: Option<u64>) {
        {
            let mut phases = self.phases.lock();
            phases.finish_current();
            phases.current = Some((name, Instant::now()));
        }
        self.listener.phase(name, total);
    }

    fn done(&self, steps: u64) {
        self.listener.done(steps);
    }

    fn note(&self, text: &str) {
        self.listener.note(text);
    }
}
