//! The history file: one JSON line per event, appended as events happen. In a long history, a line packs many.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::Error as _;

use super::account::AccountFact;
use super::event::Event;
use super::packed::Packer;
use super::timed_event::TimedEvent;
use super::wire::Input;
use crate::compat::history::parse_event;
use crate::format::check_format_up_to;

/// The newest format of histories. `CONTRIBUTING.md` says what each one has added.
const FORMAT: u64 = 7;
/// Frequent events are written in batches of this size.
const BUFFER_BYTES: usize = 256 << 10;
/// After this many lines, the events of messages are packed.
const PLAIN_LINES: u64 = 50_000;
/// A line of packed events has them in Base64 between these texts.
const PACKED: [&str; 2] = [r#"{"packed":""#, r#""}"#];
/// The bytes of packed events from which on they are written.
const PACK_BYTES: usize = 48 << 10;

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
    /// The lines that remain until events are packed.
    plain_lines: u64,
    packer: Packer,
    /// The packed events that are not written yet.
    pack: Vec<u8>,
}

impl Inner {
    fn write(&mut self, event: TimedEvent) -> io::Result<()> {
        let is_packed = self.plain_lines == 0 && self.packer.pack(&event, &mut self.pack).is_some();
        self.packer.observe(&event.event);
        if !is_packed || self.pack.len() >= PACK_BYTES {
            self.write_pack()?;
        }
        if is_packed {
            return Ok(());
        }
        self.plain_lines = self.plain_lines.saturating_sub(1);
        let (format, is_frequent) = (self.format.take(), event.event.is_frequent());
        serde_json::to_writer(&mut self.file, &Line { format, event })?;
        self.file.write_all(b"\n")?;
        // If the program is killed, the file still shows which step was running.
        if is_frequent {
            Ok(())
        } else {
            self.file.flush()
        }
    }

    fn write_pack(&mut self) -> io::Result<()> {
        if self.pack.is_empty() {
            return Ok(());
        }
        let ([start, end], data) = (PACKED, STANDARD.encode(&self.pack));
        self.pack.clear();
        writeln!(self.file, "{start}{data}{end}")
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // Like the buffer of the file, which ignores errors too.
        let _written = self.write_pack();
    }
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
                format: Some(FORMAT),
                failed: None,
                plain_lines: PLAIN_LINES,
                packer: Packer::default(),
                pack: Vec::new(),
            }),
        })
    }

    /// Records an event. Write errors are returned by [`Self::flush`], because an incomplete history must not be
    /// checked.
    pub fn record(&self, event: Event) {
        let mut inner = self.inner.lock();
        // The time is taken under the lock, so that lines are in the order of their times.
        let at_us = self.now_us();
        if let Err(error) = inner.write(TimedEvent { at_us, event }) {
            inner.failed.get_or_insert(error);
        }
    }

    /// The time that an event would get now.
    pub fn now_us(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Writes all recorded events to the file.
    ///
    /// # Errors
    /// [`HistoryError::Io`] if this or an earlier write failed.
    pub fn flush(&self) -> Result<(), HistoryError> {
        let mut inner = self.inner.lock();
        let flushed = inner.write_pack().and_then(|()| inner.file.flush());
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
pub(crate) fn read_partial_history(
    path: &Path,
) -> Result<(Vec<TimedEvent>, Option<HistoryError>), HistoryError> {
    let mut events = Vec::new();
    let partial = visit_history(path, &mut |event| events.push(event))?;
    Ok((events, partial))
}

const MAX_LINE_BYTES: u64 = 256 << 20;

/// Like [`read_partial_history`], but passes on one event after the other.
pub(crate) fn visit_history(
    path: &Path,
    visit: &mut dyn FnMut(TimedEvent),
) -> Result<Option<HistoryError>, HistoryError> {
    let failed = |source| HistoryError::Io {
        verb: "read",
        path: path.to_owned(),
        source,
    };
    let mut file = BufReader::new(lifeboat_files::open(path).map_err(failed)?);
    let (mut packer, mut line) = (Packer::default(), Vec::new());
    for number in 1.. {
        line.clear();
        // A longer line is no event, and ends the history like a partial one.
        let read = file
            .by_ref()
            .take(MAX_LINE_BYTES)
            .read_until(b'\n', &mut line);
        if read.map_err(failed)? == 0 {
            break;
        }
        if number == 1 {
            check_format_up_to(&line, FORMAT).map_err(failed)?;
        }
        if let Err(source) = visit_line(&line, &mut packer, visit) {
            let error = HistoryError::Line {
                path: path.to_owned(),
                line: number,
                source,
            };
            return if line.ends_with(b"\n") {
                Err(error)
            } else {
                Ok(Some(error))
            };
        }
    }
    Ok(None)
}

fn visit_line(
    line: &[u8],
    packer: &mut Packer,
    visit: &mut dyn FnMut(TimedEvent),
) -> serde_json::Result<()> {
    let mut add = |packer: &mut Packer, timed: TimedEvent| {
        packer.observe(&timed.event);
        visit(timed);
    };
    let [start, end] = PACKED.map(str::as_bytes);
    let Some(data) = line.strip_prefix(start) else {
        return parse_event(line).map(|timed| add(packer, timed));
    };
    let invalid = || serde_json::Error::custom("the packed events are damaged");
    let data = data.trim_ascii_end().strip_suffix(end);
    let bytes = data
        .and_then(|data| STANDARD.decode(data).ok())
        .ok_or_else(invalid)?;
    let mut input = Input(&bytes);
    while !input.0.is_empty() {
        let timed = packer.unpack(&mut input).ok_or_else(invalid)?;
        add(packer, timed);
    }
    Ok(())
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
    fn a_line_of_a_terabyte_ends_the_history() {
        let directory = tempfile::tempdir().unwrap();
        let path = history_file(&directory, b"");
        let file = File::options().write(true).open(&path).unwrap();
        file.set_len(1 << 40).unwrap();
        let (events, partial) = read_partial_history(&path).unwrap();
        assert_eq!((events.len(), partial.is_some()), (1, true));
    }

    /// Writes recorded events again, packed from the second one on.
    fn packed_file(directory: &tempfile::TempDir) -> (PathBuf, Vec<TimedEvent>) {
        let file = include_bytes!("../../../../tests/fixtures/histories/restore.jsonl.gz");
        let lines = BufReader::new(flate2::read::GzDecoder::new(&file[..])).lines();
        let events = lines.map(|line| serde_json::from_str(&line.unwrap()).unwrap());
        let mut events: Vec<TimedEvent> = events.collect();
        for timed in events.iter_mut().step_by(7) {
            if let Event::ReplicaMessage { message, .. } = &mut timed.event {
                message.subject.push('x');
            } else if let Event::MessageAcked { id, .. } = &mut timed.event {
                *id = id.replace('-', "-0");
            }
        }
        let path = directory.path().join("history.jsonl");
        let history = HistoryWriter::create(&path).unwrap();
        history.inner.lock().plain_lines = 1;
        for event in events.clone() {
            history.inner.lock().write(event).unwrap();
        }
        (path, events)
    }

    #[test]
    fn packed_events_are_read_as_they_were_recorded() {
        let directory = tempfile::tempdir().unwrap();
        let (path, events) = packed_file(&directory);
        let lines = std::fs::read_to_string(&path).unwrap().lines().count();
        assert!(lines < events.len() / 2, "{lines} of {}", events.len());
        assert_eq!(read_history(&path).unwrap(), events);
    }

    #[test]
    fn the_sample_of_packed_events_is_read() {
        let directory = tempfile::tempdir().unwrap();
        let (_, events) = packed_file(&directory);
        let sample = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../../tests/compat/samples/format-2/packed-history.jsonl");
        assert_eq!(read_history(&sample).unwrap(), events);
    }

    #[test]
    fn damaged_packs_cause_no_panic() {
        let directory = tempfile::tempdir().unwrap();
        let (path, _) = packed_file(&directory);
        let (intact, mut random) = (std::fs::read(&path).unwrap(), fastrand::Rng::with_seed(43));
        let errors = (0..300).filter_map(|_| {
            let mut damaged = intact.clone();
            damaged[random.usize(..intact.len())] = random.alphanumeric() as u8;
            std::fs::write(&path, damaged).unwrap();
            read_history(&path).err().map(|error| error.to_string())
        });
        assert!(errors.filter(|text| text.contains("packed")).count() > 0);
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
