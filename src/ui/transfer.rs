//! Progress of backups, restores and restore tests: a bar for each stream on a terminal, JSON events, or a log line every ten
//! seconds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytesize::ByteSize;
use console::style;
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{clock, event, json_events_enabled, status};
use crate::report::elapsed_text;
use crate::report::printable;
use crate::restore_test::{RestoreTestListener, StreamTest};
use lifeboat_engine::internal::backup::{
    AccountProgress, BackupError, BackupSummary, Progress, RestoreSummary,
};
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::Kind;

/// The interval between redraws.
const TICK: Duration = Duration::from_millis(120);
/// The interval between log lines.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The interval between `progress` events.
const EVENT_INTERVAL: Duration = Duration::from_secs(1);

/// The progress of one transfer.
#[derive(Debug)]
pub(crate) struct TransferProgress {
    /// The stream, if the command transfers several.
    name: Option<String>,
    /// The bar of this transfer, among those of all transfers.
    bar: Option<(MultiProgress, ProgressBar)>,
    phase: Mutex<Phase>,
}

/// The current phase of a transfer.
#[derive(Debug)]
struct Phase {
    name: &'static str,
    total: Option<u64>,
    started: Instant,
    /// The time from the start to the last log line or event.
    last_report: Duration,
}

impl Phase {
    fn new(name: &'static str, total: Option<u64>) -> Self {
        Self {
            name,
            total,
            started: Instant::now(),
            last_report: Duration::ZERO,
        }
    }
}

impl TransferProgress {
    /// Creates a progress that draws a bar, or prints log lines if `draw` is false.
    pub(crate) fn new(draw: bool) -> Self {
        let all = (draw && !json_events_enabled()).then(MultiProgress::new);
        Self::with(None, all)
    }

    fn with(name: Option<String>, all: Option<MultiProgress>) -> Self {
        let bar = all.map(|all| {
            let bar = all.insert_from_back(1, ProgressBar::no_length());
            bar.enable_steady_tick(TICK);
            (all, bar)
        });
        let phase = Mutex::new(Phase::new("waiting", None));
        Self { name, bar, phase }
    }

    /// Removes the bar.
    pub(crate) fn clear(&self) {
        if let Some((_, bar)) = &self.bar {
            bar.finish_and_clear();
        }
    }

    /// Returns the stream's name and a space, if the command transfers several streams.
    fn prefix(&self) -> String {
        self.name
            .as_ref()
            .map_or_else(String::new, |name| format!("{name} "))
    }

    /// Prints a log line or an event, if the last one is old enough.
    fn report(&self, bytes: u64) {
        let mut phase = self.phase.lock();
        let elapsed = phase.started.elapsed();
        let interval = if json_events_enabled() {
            EVENT_INTERVAL
        } else {
            LOG_INTERVAL
        };
        if elapsed.saturating_sub(phase.last_report) < interval {
            return;
        }
        phase.last_report = elapsed;
        if json_events_enabled() {
            let fields = json!({ "stream": self.name, "phase": phase.name, "done": bytes, "total": phase.total });
            return event("progress", fields);
        }
        let percent = |total: u64| {
            let percent = bytes.saturating_mul(100) / total.max(1);
            format!(", {}%", percent.min(100))
        };
        let share = phase.total.map_or_else(String::new, percent);
        let milliseconds = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        let rate = bytes.saturating_mul(1000) / milliseconds.max(1);
        let amount = format!("{}, {}/s", ByteSize(bytes), ByteSize(rate));
        status(&format!(
            "{} {}{}: {amount}{share}",
            clock(),
            self.prefix(),
            phase.name
        ));
    }
}

fn bar_style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}

impl Progress for TransferProgress {
    fn phase(&self, name: &'static str, total: Option<u64>) {
        *self.phase.lock() = Phase::new(name, total);
        let Some((_, bar)) = &self.bar else {
            if json_events_enabled() {
                let fields = json!({ "stream": self.name, "phase": name, "total": total });
                event("phase", fields);
            }
            return;
        };
        bar.reset();
        let template = match total {
            Some(total) => {
                bar.set_length(total);
                "{spinner} {prefix}{msg} {wide_bar} {bytes} {bytes_per_sec} {eta}"
            }
            None => {
                bar.unset_length();
                "{spinner} {prefix}{msg} {bytes} {bytes_per_sec}"
            }
        };
        bar.set_style(bar_style(template));
        bar.set_prefix(printable(&self.prefix()).into_owned());
        bar.set_message(name);
    }

    fn done(&self, steps: u64) {
        match &self.bar {
            Some((_, bar)) => bar.set_position(steps),
            None => self.report(steps),
        }
    }

    fn note(&self, text: &str) {
        match &self.bar {
            Some((all, _)) => {
                let _drawn = all.println(printable(text));
            }
            None => status(text),
        }
    }
}

/// The progress of a backup or restore of an account.
#[derive(Debug)]
pub(crate) struct AccountBars {
    all: Option<MultiProgress>,
    /// The number of finished streams. Hidden until the transfer begins.
    overall: ProgressBar,
}

impl AccountBars {
    /// Creates a progress that draws a bar for each stream, or prints log lines if `draw` is false.
    pub(crate) fn new(draw: bool) -> Self {
        Self {
            all: (draw && !json_events_enabled()).then(MultiProgress::new),
            overall: ProgressBar::hidden(),
        }
    }

    /// Removes all bars.
    pub(crate) fn clear(&self) {
        self.overall.finish_and_clear();
        if let Some(all) = &self.all {
            let _cleared = all.clear();
        }
    }

    /// Counts a stream as finished, and prints its result or writes an event.
    fn finish_stream(
        &self,
        event_name: &str,
        fields: Value,
        stream: &str,
        result: Result<&str, &str>,
    ) {
        if json_events_enabled() {
            return event(event_name, fields);
        }
        self.overall.inc(1);
        let (symbol, text) = match result {
            Ok(text) => (style("✔").green(), text),
            Err(text) => (style("✘").red(), text),
        };
        let line = format!("{symbol} {stream}: {text}");
        match &self.all {
            Some(all) => {
                let _drawn = all.println(printable(&line));
            }
            None => status(&format!("{} {line}", clock())),
        }
    }
}

impl AccountProgress for AccountBars {
    fn begin(&self, streams: usize) {
        if json_events_enabled() {
            event("begin", json!({ "streams": streams }));
        }
        let Some(all) = &self.all else {
            return;
        };
        let bar = all.add(self.overall.clone());
        bar.reset();
        bar.set_length(streams as u64);
        bar.set_style(bar_style(
            "{spinner} {pos} of {len} streams {wide_bar} {elapsed}",
        ));
        bar.enable_steady_tick(TICK);
    }

    fn stream(&self, name: &str) -> Arc<dyn Progress> {
        let name = Some(name.to_owned());
        Arc::new(TransferProgress::with(name, self.all.clone()))
    }

    fn saved(&self, taken: &BackupSummary) {
        let manifest = &taken.manifest;
        let fields = json!({
            "stream": manifest.stream,
            "messages": manifest.messages,
            "bytes": manifest.archive_bytes,
            "attempts": taken.attempts,
            "seconds": taken.elapsed.as_secs_f64(),
            "missing": taken.missing,
        });
        let messages = count(manifest.messages, "message");
        let bytes = ByteSize(manifest.archive_bytes);
        let text = format!("{messages}, {bytes} in {}", elapsed_text(taken.elapsed));
        self.finish_stream("saved", fields, &manifest.stream, Ok(&text));
    }

    fn kept(&self, name: &str) {
        let fields = json!({ "stream": name });
        self.finish_stream("kept", fields, name, Ok("already backed up"));
    }

    fn restored(&self, restored: &RestoreSummary) {
        let fields = json!({
            "stream": restored.stream,
            "skipped": restored.skipped,
            "messages": restored.lasting_messages(),
            "seconds": restored.elapsed.as_secs_f64(),
            "missing": restored.findings.texts(Kind::Incomplete),
        });
        let text = if restored.skipped {
            String::from("skipped, because the stream exists")
        } else {
            let messages = count(restored.lasting_messages(), "message");
            format!("{messages} in {}", elapsed_text(restored.elapsed))
        };
        let is_unrestored = restored.skipped && restored.findings.has(Kind::Incomplete);
        let outcome = if is_unrestored {
            Err(&*text)
        } else {
            Ok(&*text)
        };
        self.finish_stream("restored", fields, &restored.stream, outcome);
    }

    fn failed(&self, name: &str, error: &BackupError) {
        let reason = error.to_string();
        let fields = json!({ "stream": name, "reason": reason });
        self.finish_stream("failed", fields, name, Err(&reason));
    }
}

impl RestoreTestListener for AccountBars {
    fn stage(&self, text: &str) {
        if json_events_enabled() {
            event("stage", json!({ "text": text }));
        } else if self.all.is_some() {
            status(&format!("{} {text}", clock()));
        }
    }

    fn begin(&self, streams: usize) {
        AccountProgress::begin(self, streams);
    }

    fn stream(&self, name: &str) -> Arc<dyn Progress> {
        AccountProgress::stream(self, name)
    }

    fn restored(&self, test: &StreamTest) {
        // Without bars, the final table lists the streams.
        if self.all.is_none() && !json_events_enabled() {
            return;
        }
        let fields = json!({
            "stream": test.stream,
            "restored": test.restored,
            "messages": test.messages,
            "seconds": test.recovery_seconds,
        });
        let messages = count(test.messages, "message");
        let seconds = test.recovery_seconds;
        let success = format!("{messages} restored and compared in {seconds:.1} s");
        let result = if test.restored {
            Ok(success.as_str())
        } else {
            Err("restore or comparison failed")
        };
        self.finish_stream("stream-tested", fields, &test.stream, result);
    }
}

impl Drop for TransferProgress {
    fn drop(&mut self) {
        if let Some((all, bar)) = &self.bar {
            bar.finish_and_clear();
            all.remove(bar);
        }
    }
}
