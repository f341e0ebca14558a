//! Messages that complete an archive. They arrive in any order, wait in a temporary file, and are read together with
//! the archive in the order of their sequences.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use super::error::{ArchiveError, Result};
use super::message::Message;
use super::stats::MessageTotals;
use super::visitor::{VisitResult, VisitStop};
use lifeboat_model::internal::Sequences;

/// Messages to add to an archive: see [`Archive::with_supplement`](crate::Archive::with_supplement). Each takes about 60
/// bytes of memory.
#[derive(Debug, Clone)]
pub struct Supplement {
    file: Arc<File>,
    entries: BTreeMap<u64, Entry>,
}

#[derive(Debug, Clone, Copy)]
struct Entry {
    offset: u64,
    time_ns: i64,
    subject: usize,
    headers: usize,
    payload: usize,
    /// Whether it is read in place of the archive's message with its sequence.
    is_replacement: bool,
}

impl Supplement {
    /// Creates an empty supplement. Its file in `directory` has no name, and disappears with the last clone.
    ///
    /// # Errors
    /// Fails if the file can't be created.
    pub fn create_in(directory: &Path) -> Result<Self> {
        let failed = ArchiveError::io(format!("creating a file in {}", directory.display()));
        Ok(Self {
            file: Arc::new(tempfile::tempfile_in(directory).map_err(failed)?),
            entries: BTreeMap::new(),
        })
    }

    /// Adds a message, unless there is one with its sequence.
    ///
    /// # Errors
    /// Fails if the file can't be written.
    pub fn add(&mut self, message: &Message<'_>) -> Result<()> {
        if self.entries.contains_key(&message.sequence) {
            return Ok(());
        }
        self.insert(message, false)
    }

    /// Adds a message in place of any other with its sequence, also that of the archive.
    ///
    /// # Errors
    /// Fails if the file can't be written.
    pub fn replace(&mut self, message: &Message<'_>) -> Result<()> {
        self.insert(message, true)
    }

    fn insert(&mut self, message: &Message<'_>, is_replacement: bool) -> Result<()> {
        let content = [message.subject, message.headers, message.payload].concat();
        let entry = Entry {
            offset: self
                .append(&content)
                .map_err(ArchiveError::io("writing messages to a temporary file"))?,
            time_ns: message.time_ns,
            subject: message.subject.len(),
            headers: message.headers.len(),
            payload: message.payload.len(),
            is_replacement,
        };
        self.entries.insert(message.sequence, entry);
        Ok(())
    }

    /// Returns the offset of the content. Clones share the file, so its length decides.
    fn append(&self, content: &[u8]) -> io::Result<u64> {
        let offset = self.file.metadata()?.len();
        self.file.write_all_at(content, offset)?;
        Ok(offset)
    }

    /// Returns the totals of the messages with these sequences.
    ///
    /// # Errors
    /// Fails if the file can't be read.
    pub fn totals(&self, sequences: &Sequences) -> Result<MessageTotals> {
        let mut totals = MessageTotals::default();
        let read = (self.reader(Some(sequences))).read_before(u64::MAX, &mut |message| {
            totals.add(message);
            Ok(())
        });
        match read {
            Err(VisitStop::Error(error)) => Err(error),
            Ok(()) | Err(VisitStop::EndedEarly) => Ok(totals),
        }
    }

    /// Returns a reader of the messages in `live`, or of all messages.
    pub(super) fn reader<'a>(&'a self, live: Option<&'a Sequences>) -> SupplementReader<'a> {
        SupplementReader {
            supplement: self,
            live,
            next: 0,
            content: Vec::new(),
        }
    }
}

/// Reads a supplement in ascending order.
pub(super) struct SupplementReader<'a> {
    supplement: &'a Supplement,
    live: Option<&'a Sequences>,
    /// The lowest sequence that may still be read.
    next: u64,
    content: Vec<u8>,
}

impl SupplementReader<'_> {
    /// Reads the messages before one of the archive, and then that message or its replacement.
    pub(super) fn read_with(
        &mut self,
        archived: &Message<'_>,
        on_message: &mut dyn FnMut(&Message<'_>) -> VisitResult,
    ) -> VisitResult {
        let entry = self.supplement.entries.get(&archived.sequence);
        if entry.is_some_and(|entry| entry.is_replacement) {
            return self.read_before(archived.sequence.saturating_add(1), on_message);
        }
        self.read_before(archived.sequence, on_message)?;
        self.next = self.next.max(archived.sequence.saturating_add(1));
        on_message(archived)
    }

    /// Reads the messages before `end` that were not read yet.
    pub(super) fn read_before(
        &mut self,
        end: u64,
        on_message: &mut dyn FnMut(&Message<'_>) -> VisitResult,
    ) -> VisitResult {
        let start = self.next.min(end);
        self.next = self.next.max(end);
        for (&sequence, entry) in self.supplement.entries.range(start..end) {
            if self.live.is_some_and(|live| !live.contains(sequence)) {
                continue;
            }
            let length = entry.subject + entry.headers + entry.payload;
            self.content.resize(length, 0);
            (self.supplement.file)
                .read_exact_at(&mut self.content, entry.offset)
                .map_err(ArchiveError::io("reading messages from a temporary file"))?;
            let (subject, rest) = self.content.split_at(entry.subject);
            let (headers, payload) = rest.split_at(entry.headers);
            on_message(&Message {
                sequence,
                subject,
                headers,
                payload,
                time_ns: entry.time_ns,
            })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Archive, MessageArchiveWriter, StreamState};

    fn message(sequence: u64, payload: &[u8]) -> Message<'_> {
        Message {
            sequence,
            subject: b"a",
            headers: b"NATS/1.0\r\nA: 1\r\n\r\n",
            payload,
            time_ns: 1,
        }
    }

    #[test]
    fn is_read_in_order_with_the_archive() {
        let state = StreamState::default();
        let mut writer = MessageArchiveWriter::begin(Vec::new(), &state, &[], 0).unwrap();
        for sequence in [2, 4, 5] {
            writer.message(&message(sequence, b"old")).unwrap();
        }
        let archive = Archive::in_memory(writer.finish().unwrap());
        let mut supplement = Supplement::create_in(&std::env::temp_dir()).unwrap();
        for sequence in [9, 3, 1, 4, 7] {
            supplement.add(&message(sequence, b"new")).unwrap();
        }
        let (live, mut read) = (Sequences::from([1, 2, 3, 4, 9]), Vec::new());
        let merged = archive.with_supplement(supplement);
        let mut collect = |found: &Message<'_>| {
            assert_eq!(*found, message(found.sequence, found.payload));
            let payload = String::from_utf8_lossy(found.payload);
            read.push(format!("{} {payload}", found.sequence));
            Ok(())
        };
        merged.messages(Some(&live), &mut collect).unwrap();
        assert_eq!(read, ["1 new", "2 old", "3 new", "4 old", "9 new"]);
    }
}
