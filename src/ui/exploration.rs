//! The progress of `drill explore`: counts and current reductions, and a line for each failure.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::Mutex;

use super::{clock, status};
use crate::report::printable;
use lifeboat_lab::internal::explore::{Exploration, ExploreListener, Reduction};
use lifeboat_model::internal::count;

const TICK: Duration = Duration::from_millis(120);
/// The interval between log lines if nothing is drawn.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Draws a live line, or prints log lines.
#[derive(Debug)]
pub(crate) struct ExplorationProgress {
    bar: Option<ProgressBar>,
    logged: Mutex<Instant>,
}

impl ExplorationProgress {
    pub(crate) fn new(draw: bool) -> Self {
        let bar = draw.then(|| {
            let bar = ProgressBar::new_spinner();
            let style = ProgressStyle::with_template("{spinner:.cyan} {elapsed} {msg}");
            bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
            bar.enable_steady_tick(TICK);
            bar
        });
        Self {
            bar,
            logged: Mutex::new(Instant::now()),
        }
    }
}

impl Drop for ExplorationProgress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

impl ExploreListener for ExplorationProgress {
    fn progress(&self, found: &Exploration, reducing: &[Reduction]) {
        let tallies = found.tallies.values();
        let (runs, failed) = tallies.fold((0, 0), |(runs, failed), tally| {
            (runs + tally.runs, failed + tally.failed)
        });
        let mut text = format!(
            "{}, {failed} failed, {}, {} waiting",
            count(runs as u64, "run"),
            count(found.defects.len() as u64, "defect"),
            found.waiting.len()
        );
        if let Some(bar) = &self.bar {
            let mut add = |count: usize, line: &str| {
                let _written = write!(text, "\n  {count}x {line}");
            };
            for defect in &found.defects {
                add(defect.seen, &defect.to_string());
            }
            for reduction in reducing {
                let _written = write!(text, "\n  reducing {}", reduction.simplest().label());
            }
            return bar.set_message(printable(&text).into_owned());
        }
        let mut logged = self.logged.lock();
        if logged.elapsed() >= LOG_INTERVAL {
            *logged = Instant::now();
            let reducing: Vec<_> = reducing.iter().map(|one| one.simplest().label()).collect();
            status(&format!(
                "{} {text}; reducing {}",
                clock(),
                reducing.join("; ")
            ));
        }
    }

    fn note(&self, text: &str) {
        match &self.bar {
            Some(bar) => bar.println(printable(text)),
            None => status(&format!("{} {text}", clock())),
        }
    }
}
