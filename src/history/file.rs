//! The history file: one JSON line per event, appended as events happen.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use serde::Serialize;

use super::account::AccountFact;
use super::event::Event;
use super::timed_event::TimedEvent;
use crate::compat::drill_data::format::{NEWEST, check_format};
use crate::compat::drill_data::history::parse_event;
use lifeboat_archive::files;

/// Frequent events are written in batches of this size.
const BUFFER_BYTES: usize = 256 << 10;

#[derive(Serialize)]
struct Line {
    #[serde(skip_serializing_if = "Option::is_none")]
    format: Option<u64>,
    #[serde(flatten)]
    event: TimedEvent,
}

impl Event {
    /// Whether the event is recorded for every message. Such events are written in batches.
    pub fn is_frequent(&self) -> bool {
        matches!(
            self,
            Self::PublishStarted { .. }
                | Self::PublishFinished { .. }
                | Self::MessageDelivered { .. }
                | Self::MessageAcked { .. }
                | Self::Client { .. }
                | Self::ReplicaMessage { .. }
                | Self::Account {
                    fact: AccountFact::InitialMessage { .. }
                }
        ) || matches!(self, Self::App { what, .. } if what.is_frequent())
    }
}

/// A history file cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// An input or output error.
    #[error("cannot {verb} the history {}: {source}", path.display())]
    Io {
        /// The failed operation: `create`, `write` or `read`.
        verb: &'static str,
        /// Path of the file.
        path: PathBuf,
        /// Error of the operating system.
        #[source]
        source: io::Error,
    },
    /// A line is not a valid event.
    #[error("{}:{line}: not an event: {source}", path.display())]
    Line {
        /// Path of the file.
        path: PathBuf,
        /// Number of the line, from 1.
        line: usize,
        /// Error of the JSON parser.
        #[source]
        source: serde_json::Error,
    },
}

/// Writes a history file. Events get their time and their order when they are recorded.
#[derive(Debug)]
pub struct HistoryWriter {
    path: PathBuf,
    began: Instant,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    file: BufWriter<File>,
    /// Set until the first line is written.
    format: Option<u64>,
    /// The first write error. The history is incomplete after it.
    failed: Option<io::Error>,
}

impl HistoryWriter {
    /// Creates a history file. Event times are relative to this call.
    ///
    /// # Errors
    /// [`HistoryError::Io`] if the file exists or cannot be created.
    pub fn create(path: &Path) -> Result<Self, HistoryError> {
        let file = File::create_new(path).map_err(|source| HistoryError::Io {
            verb: "create",
            path: path.to_owned(),
            source,
        })?;
        Ok(Self {
            path: path.to_owned(),
            began: Instant::now(),
            inner: Mutex::new(Inner {
                file: BufWriter::with_capacity(BUFFER_BYTES, file),
                format: Some(NEWEST),
                failed: None,
            }),
        })
    }

    /// Records an event. Write errors are returned by [`Self::flush`], because an incomplete history must not be
    /// checked.
    pub fn record(&self, event: Event) {
        let mut inner = self.lock();
        // The time is taken under the lock, so that lines are in the order of their times.
        let at_us = self.now_us();
        let is_frequent = event.is_frequent();
        let line = Line {
            format: inner.format.take(),
            event: TimedEvent { at_us, event },
        };
        let written = serde_json::to_writer(&mut inner.file, &line)
            .map_err(io::Error::from)
            .and_then(|()| inner.file.write_all(b"\n"))
            // If the program is killed, the file still shows which step was running.
            .and_then(|()| if is_frequent { Ok(()) } else { inner.file.flush() });
        if let Err(error) = written {
            inner.failed.get_or_insert(error);
        }
    }

    /// The time that an event would get now.
    pub(crate) fn now_us(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Writes all recorded events to the file.
    ///
    /// # Errors
    /// [`HistoryError::Io`] if this or an earlier write failed.
    pub fn flush(&self) -> Result<(), HistoryError> {
        let mut inner = self.lock();
        let flushed = inner.file.flush();
        inner
            .failed
            .take()
            .map_or(flushed, Err)
            .map_err(|source| HistoryError::Io {
                verb: "write",
                path: self.path.clone(),
                source,
            })
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // A panic while the lock is held can leave a partial line, but it aborts the drill too.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads a complete history.
///
/// # Errors
/// [`HistoryError::Line`] for the first line that is not a valid event.
pub fn read_history(path: &Path) -> Result<Vec<TimedEvent>, HistoryError> {
    match read_partial_history(path)? {
        (events, None) => Ok(events),
        (_, Some(error)) => Err(error),
    }
}

/// Reads a history whose run may have been killed while it wrote. If the last line is partial, its error is
/// returned with the events before it.
///
/// # Errors
/// [`HistoryError::Line`] for the first complete line that is not a valid event, and [`HistoryError::Io`] of the kind
/// [`io::ErrorKind::Unsupported`] for a newer format.
pub fn read_partial_history(
    path: &Path,
) -> Result<(Vec<TimedEvent>, Option<HistoryError>), HistoryError> {
    let failed = |source| HistoryError::Io {
        verb: "read",
        path: path.to_owned(),
        source,
    };
    let mut file = BufReader::new(files::open(path).map_err(failed)?);
    let (mut events, mut line) = (Vec::new(), Vec::new());
    for number in 1.. {
        line.clear();
        if file.read_until(b'\n', &mut line).map_err(failed)? == 0 {
            break;
        }
        if number == 1 {
            check_format(&line).map_err(failed)?;
        }
        match parse_event(&line) {
            Ok(event) => events.push(event),
            Err(source) => {
                let error = HistoryError::Line {
                    path: path.to_owned(),
                    line: number,
                    source,
                };
                if line.ends_with(b"\n") {
                    return Err(error);
                }
                return Ok((events, Some(error)));
            }
        }
    }
    Ok((events, None))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes one valid event and then these bytes.
    fn history_file(directory: &tempfile::TempDir, rest: &[u8]) -> PathBuf {
        let path = directory.path().join("history.jsonl");
        let (at_us, event) = (1, Event::Ready);
        let mut content = serde_json::to_vec(&TimedEvent { at_us, event }).unwrap();
        content.push(b'\n');
        content.extend(rest);
        std::fs::write(&path, content).unwrap();
        path
    }

    #[test]
    fn events_are_read_in_the_order_in_which_they_were_recorded() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("history.jsonl");
        let history = HistoryWriter::create(&path).unwrap();
        for number in 1..=3 {
            let text = format!("step {number}");
            history.record(Event::StepStarted { number, text });
        }
        history.flush().unwrap();
        let events = read_history(&path).unwrap();
        assert_eq!(events.len(), 3);
        assert!(events.is_sorted_by_key(|event| event.at_us));
        assert!(
            HistoryWriter::create(&path).is_err(),
            "an existing history must not be overwritten"
        );
    }

    #[test]
    fn the_error_names_the_line_of_an_invalid_event() {
        let directory = tempfile::tempdir().unwrap();
        let path = history_file(&directory, b"{\"at_us\":\n");
        let message = read_history(&path).unwrap_err().to_string();
        assert!(message.contains("history.jsonl:2:"), "{message}");
        assert!(read_partial_history(&path).is_err(), "line 2 is complete");
    }

    #[test]
    fn the_history_of_a_killed_run_is_read_up_to_its_partial_last_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = history_file(&directory, b"{\"at_us\":2,\xff");
        let (events, error) = read_partial_history(&path).unwrap();
        assert_eq!(events.len(), 1);
        let error = error.unwrap().to_string();
        assert!(error.contains("history.jsonl:2:"), "{error}");
        assert!(read_history(&path).is_err());
    }
}
