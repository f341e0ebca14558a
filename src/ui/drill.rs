//! Progress of drills. A terminal shows finished steps above live lines with the current step, and with the
//! cluster, load and fault if only one drill runs. Otherwise log lines are printed.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use console::{Term, style};
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use parking_lot::Mutex;

use super::live_status::LiveStatus;
use super::terminal_frame::fit;
use super::{clock, status};
use crate::checker::Run;
use crate::environment::{LoadCounters, ProgressListener};
use crate::report::headline;
use crate::report::printable;
use lifeboat_check::history::{Event, StepResult};
use lifeboat_check::model::TestResult;

/// The interval between redraws.
const TICK: Duration = Duration::from_millis(120);
/// The width of the spinner and two spaces in the first line.
const SPINNER_WIDTH: usize = 3;

/// The progress of all drills of a command.
#[derive(Debug, Clone)]
pub(crate) struct DrillProgress {
    live: Option<MultiProgress>,
    /// The number of drills that are running.
    running: Arc<AtomicUsize>,
    /// Whether a drill prints lines that stay.
    has_steps: bool,
}

/// The progress of one drill.
#[derive(Debug)]
pub(crate) struct SingleDrillProgress {
    name: String,
    status: Arc<Mutex<LiveStatus>>,
    /// The lines of this drill, among those of all drills.
    live: Option<(MultiProgress, ProgressBar)>,
    running: Arc<AtomicUsize>,
    has_steps: bool,
}

impl DrillProgress {
    /// Creates a progress that draws live lines, or prints log lines if `draw` is false.
    pub(crate) fn new(draw: bool) -> Self {
        Self {
            live: draw.then(MultiProgress::new),
            running: Arc::default(),
            has_steps: true,
        }
    }

    /// Without steps, a drill has only its live line, and the caller prints the results.
    pub(crate) fn with_steps(self, has_steps: bool) -> Self {
        Self { has_steps, ..self }
    }

    /// Prints a line that stays.
    pub(crate) fn print(&self, text: &str) {
        match &self.live {
            Some(all) => all.suspend(|| status(text)),
            None => status(text),
        }
    }

    /// Announces a drill and returns its progress.
    pub(crate) fn start(&self, name: &str, about: &str) -> SingleDrillProgress {
        self.running.fetch_add(1, Ordering::Relaxed);
        let status = Arc::default();
        let live = self.live.as_ref().map(|all| {
            let bar = all.add(ProgressBar::new_spinner());
            bar.set_style(self.style(name, &status));
            bar.set_prefix(printable(name).into_owned());
            bar.enable_steady_tick(TICK);
            (all.clone(), bar)
        });
        let drill = SingleDrillProgress {
            name: name.to_owned(),
            status,
            live,
            running: Arc::clone(&self.running),
            has_steps: self.has_steps,
        };
        // The fault. The other sentences tell what the result will show.
        let fault = about.split(". ").next().unwrap_or_default();
        drill.print_above(&format!(
            "{} {} {}",
            style("▶").cyan(),
            style(name).bold(),
            fault.trim_end_matches('.')
        ));
        drill.log(about);
        drill
    }

    /// Returns the style of the live lines of a drill. Their text is computed at every redraw, so that times advance
    /// between events. Details are shown only while no other drill runs.
    fn style(&self, name: &str, status: &Arc<Mutex<LiveStatus>>) -> ProgressStyle {
        let (running, status) = (Arc::clone(&self.running), Arc::clone(status));
        let prefix_width = name.chars().count() + SPINNER_WIDTH;
        let text = move |_: &_, out: &mut dyn fmt::Write| {
            let is_alone = running.load(Ordering::Relaxed) == 1;
            let (title, details) = status.lock().lines(Instant::now(), is_alone);
            let width = usize::from(Term::stderr().size().1);
            let _written = out.write_str(&fit(&title, width.saturating_sub(prefix_width)));
            for line in details {
                let _written = write!(out, "\n{}", fit(&line, width));
            }
        };
        ProgressStyle::with_template("{spinner:.cyan} {prefix:.bold} {text}")
            .unwrap_or_else(|_| ProgressStyle::default_spinner())
            .with_key("text", text)
    }
}

impl Drop for SingleDrillProgress {
    fn drop(&mut self) {
        self.running.fetch_sub(1, Ordering::Relaxed);
    }
}

impl SingleDrillProgress {
    /// Prints the result and removes the live lines.
    pub(crate) fn finish(&self, run: &Run) {
        let symbol = match (run.is_as_expected(), run.result()) {
            (true, _) => style("●").green(),
            (false, TestResult::Inconclusive) => style("●").yellow(),
            (false, TestResult::Pass | TestResult::Fail) => style("●").red(),
        };
        self.print_above(&format!(
            "{symbol} {} {}",
            style(&self.name).bold(),
            headline(run)
        ));
        self.log(&headline(run));
        if let Some((_, bar)) = &self.live {
            bar.finish_and_clear();
        }
    }

    fn set_activity(&self, text: &str) {
        self.status.lock().set_activity(text);
        self.log(text);
    }

    /// Prints a permanent line above the live lines.
    fn print_above(&self, text: &str) {
        if let Some((all, _)) = self.live.as_ref().filter(|_| self.has_steps) {
            // A closed terminal must not stop the drill.
            let _printed = all.println(printable(text));
        }
    }

    /// Prints a log line if there are no live lines.
    fn log(&self, text: &str) {
        if self.live.is_none() && self.has_steps {
            status(&format!("{} {}: {text}", clock(), self.name));
        }
    }
}

impl ProgressListener for SingleDrillProgress {
    fn stage(&self, text: &str) {
        self.set_activity(text);
    }

    fn step_began(&self, number: usize, steps: usize, text: &str) {
        self.set_activity(&format!("{number}/{steps} {text}"));
    }

    fn step_ended(&self, number: usize, end: &StepResult, took: Duration) {
        let (symbol, text) = match end {
            StepResult::Done => (style("✓").green(), format!("{:.1} s", took.as_secs_f64())),
            StepResult::Failed { reason } => (style("✗").red(), reason.clone()),
            StepResult::NotRun { reason } | StepResult::Withdrawn { reason } => {
                (style("?").yellow(), reason.clone())
            }
        };
        let activity = self.status.lock().activity().to_owned();
        self.print_above(&format!(
            "  {symbol} {} {activity} {}",
            style(&self.name).dim(),
            style(&text).dim()
        ));
        let result = match end {
            StepResult::Done => return,
            StepResult::Failed { .. } => "failed",
            StepResult::NotRun { .. } => "not run",
            StepResult::Withdrawn { .. } => "withdrawn",
        };
        self.log(&format!("step {number} {result}: {text}"));
    }

    fn note(&self, text: &str) {
        self.print_above(&format!(
            "    {} {}",
            style(&self.name).dim(),
            style(text).dim()
        ));
        self.log(text);
    }

    fn counters(&self, counters: &Arc<LoadCounters>) {
        self.status.lock().set_counters(counters);
    }

    fn event(&self, event: &Event) {
        self.status.lock().update(event, Instant::now());
    }
}
