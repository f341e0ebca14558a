//! Reads the entries of a message archive and passes them to a visitor.

use super::super::compression::Decoder;
use super::super::consumer::{Consumer, ConsumerMemory, is_valid_name};
use super::super::defect::{Defect, DefectKind};
use super::super::error::{ArchiveError, Result};
use super::super::message::{MAX_SEQUENCE, Message};
use super::super::resync::Stamp;
use super::super::stream_state::StreamState;
use super::super::visitor::{Item, LostPart, VisitResult, Visitor};
use super::entry::{self, CONSUMERS, ConsumerEntry, Entry, PLACE, STATE};
use super::resync::find_entry;

/// Reads all entries. The magic was already consumed, unless it is damaged. Damage ends the reading, unless it `resyncs`.
pub(crate) fn walk(input: &mut Decoder, resyncs: bool, visitor: &mut Visitor<'_>) -> VisitResult {
    let mut walk = Walk {
        visitor,
        expected_consumers: 0,
        last: Stamp::default(),
        end: MAX_SEQUENCE,
        entries: 0,
        consumer_memory: ConsumerMemory::default(),
    };
    loop {
        let read = entry::read(input);
        walk.report_all(input.take_defects())?;
        match read {
            Ok(Some(span)) => walk.entry(&span.entry(input))?,
            Ok(None) => return walk.end(input),
            Err(ArchiveError::Damaged(defect)) if resyncs => {
                walk.report(defect)?;
                (walk.visitor)(Item::Lost(LostPart::Records))?;
                walk.entries = walk.entries.max(1);
                if !find_entry(input, walk.last, walk.end)? {
                    return walk.report_all(input.take_defects());
                }
            }
            Err(ArchiveError::Damaged(defect)) => return walk.report(defect),
            Err(error) => return Err(error.into()),
        }
    }
}

/// Fails if decoded content begins like a later version of the message archive.
pub(crate) fn reject_later_version(head: &[u8]) -> Result<()> {
    let Some([version @ b'2'..=b'9', ..]) = head.strip_prefix(b"NATSARC") else {
        return Ok(());
    };
    let evidence = format_args!(
        "it is a message archive of version {}",
        char::from(*version)
    );
    Err(Defect::later_format("the archive", evidence).into())
}

struct Walk<'a> {
    visitor: &'a mut Visitor<'a>,
    /// Number of consumers that the state counts and that were not read yet.
    expected_consumers: u64,
    /// The last message.
    last: Stamp,
    /// The last sequence of the stream.
    end: u64,
    entries: u64,
    consumer_memory: ConsumerMemory,
}

impl Walk<'_> {
    fn report(&mut self, defect: Defect) -> VisitResult {
        (self.visitor)(Item::Defect(defect))
    }

    fn report_all(&mut self, defects: Vec<Defect>) -> VisitResult {
        defects
            .into_iter()
            .try_for_each(|defect| self.report(defect))
    }

    fn entry(&mut self, entry: &Entry<'_>) -> VisitResult {
        self.entries += 1;
        if self.entries == 1 {
            return self.state(entry);
        }
        if entry.sequence > 0 {
            return self.message(entry);
        }
        let name = String::from_utf8_lossy(entry.name);
        if let Some(name) = name.strip_prefix(CONSUMERS) {
            return self.consumer(name, entry);
        }
        let detail = format!("unknown entry `{}`", name.escape_default());
        self.report(Defect::later_format(PLACE, detail))
    }

    fn state(&mut self, entry: &Entry<'_>) -> VisitResult {
        let name = String::from_utf8_lossy(entry.name);
        if name != STATE {
            let name = name.escape_default();
            let detail = format!("the first entry is `{name}` instead of {STATE}");
            return self.report(DefectKind::Metadata.at(PLACE, detail));
        }
        match serde_json::from_slice::<StreamState>(entry.payload) {
            Ok(state) if state.last_seq > MAX_SEQUENCE => {
                self.report(too_large(STATE, state.last_seq))
            }
            Ok(state) => {
                (self.expected_consumers, self.end) = (state.consumer_count, state.last_seq);
                (self.visitor)(Item::State(state))
            }
            Err(error) => self.report(DefectKind::Metadata.at(STATE, error.to_string())),
        }
    }

    fn consumer(&mut self, name: &str, entry: &Entry<'_>) -> VisitResult {
        let place = format!("consumer {}", name.escape_default());
        if !is_valid_name(name) {
            let detail = "this is not a valid consumer name";
            return self.report(DefectKind::Metadata.at(place, detail));
        }
        if self.expected_consumers == 0 {
            let detail = "the state does not count it, so servers read it as a message";
            self.report(DefectKind::Count.at(&place, detail))?;
        }
        self.expected_consumers = self.expected_consumers.saturating_sub(1);
        let (config, state) = match serde_json::from_slice(entry.payload) {
            Ok(ConsumerEntry {
                config: Some(config),
                state: Some(state),
            }) => (config, state),
            Ok(_) => {
                let detail = "its configuration or state is missing";
                return self.report(DefectKind::Metadata.at(place, detail));
            }
            Err(error) => return self.report(DefectKind::Metadata.at(place, error.to_string())),
        };
        self.consumer_memory.add(entry.payload.len())?;
        (self.visitor)(Item::Consumer(Consumer {
            name: name.to_owned(),
            config,
            created: None,
            state,
        }))
    }

    fn message(&mut self, entry: &Entry<'_>) -> VisitResult {
        self.check_consumer_count()?;
        let (sequence, last) = (entry.sequence, self.last.sequence);
        if sequence <= last {
            let detail = format!("sequence {sequence} follows sequence {last}");
            return self.report(DefectKind::SequenceOrder.at(PLACE, detail));
        }
        if sequence > MAX_SEQUENCE {
            return self.report(too_large(PLACE, sequence));
        }
        self.last = Stamp {
            sequence,
            time_ns: entry.time_ns,
        };
        (self.visitor)(Item::Message(Message {
            sequence,
            subject: entry.name,
            headers: entry.headers,
            payload: entry.payload,
            time_ns: entry.time_ns,
        }))
    }

    /// Reports consumers that the state counts and that are missing before the first message.
    fn check_consumer_count(&mut self) -> VisitResult {
        let missing = std::mem::take(&mut self.expected_consumers);
        if missing == 0 {
            return Ok(());
        }
        let detail = format!("{missing} of the counted consumers are missing before the messages");
        self.report(DefectKind::Count.at(STATE, detail))
    }

    fn end(&mut self, input: &mut Decoder) -> VisitResult {
        if self.entries == 0 {
            self.report(DefectKind::Metadata.at(PLACE, "state.json is missing"))?;
        }
        self.check_consumer_count()?;
        if !input.fill()?.is_empty() {
            self.report(DefectKind::TrailingData.at(PLACE, "data follows the closing entry"))?;
        }
        self.report_all(input.take_defects())
    }
}

fn too_large(place: &str, sequence: u64) -> Defect {
    let detail = format!("sequence {sequence} exceeds the maximum of 2^62 - 1");
    DefectKind::TooLarge.at(place, detail)
}
