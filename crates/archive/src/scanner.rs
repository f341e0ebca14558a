//! Scans an archive: one pass over all of it, which collects its contents and its defects, and compares them with
//! the index or the state.
//!
//! The live messages of a block archive are known only at its end. A tombstone in a later block can delete a
//! message, and messages that the limits evicted are missing only from the index, which comes last. Therefore the
//! scan collects sequences, and callers that need the messages read the archive again.

use std::collections::{BTreeMap, HashSet};
use std::io::Read;

use super::archive::{Archive, ArchiveReader};
use super::compression::Decoder;
use super::consumer::Consumer;
use super::defect::{Defect, DefectKind, Level};
use super::error::{ArchiveError, Result};
use super::layout::ArchiveFormat;
use super::limits;
use super::message::Message;
use super::read_callback::ReadCallback;
use super::scan::Scan;
use super::sequences::SequenceCollector;
use super::stats::{MessageTotals, SubjectCounts};
use super::stream_index::Index;
use super::stream_state::StreamState;
use super::visitor::{Item, UnreadPart, VisitResult};
use lifeboat_model::internal::Sequences;

/// Maximum number of consumers, which are all kept in memory.
const MAX_CONSUMERS: usize = 100_000;

struct Scanner<'a> {
    scan: Scan,
    level: Level,
    on_message: &'a mut dyn FnMut(&Message<'_>),
    present: SequenceCollector,
    deleted: SequenceCollector,
    /// The last sequence of each block, or 0 for a block without messages.
    blocks: BTreeMap<u64, u64>,
    consumer_names: HashSet<String>,
    block: u64,
    last_hash: [u8; 8],
    /// Counts all messages, including deleted ones.
    subjects: SubjectCounts,
    index: Option<Index>,
}

impl Archive {
    /// Reads the archive to its end and returns its contents and all defects.
    ///
    /// Memory use does not depend on the size of the archive. It consists of a few decoded chunks, at most one
    /// block, the consumers, and sets of sequences, which grow with the number of gaps in the stream.
    ///
    /// # Errors
    /// Fails only if the archive can't be read or its format is not supported. Damage is part of the scan.
    pub fn scan(&self, level: Level) -> Result<Scan> {
        self.scan_with(level, &mut |_| {})
    }

    /// Like [`Archive::scan`]. Passes every message to `on_message`, including messages that turn out to be deleted.
    ///
    /// # Errors
    /// See [`Archive::scan`].
    pub fn scan_with(
        &self,
        level: Level,
        on_message: &mut dyn FnMut(&Message<'_>),
    ) -> Result<Scan> {
        let mut largest = 0;
        let mut measure = |message: &Message<'_>| {
            largest = largest.max(message.published_bytes());
            on_message(message);
        };
        let (mut scan, may_hide_subjects) =
            scan_all(self.open_reader(level)?, level, &mut measure)?;
        self.may_hide_subjects.get_or_init(|| may_hide_subjects);
        if level == Level::Content {
            self.largest_message.get_or_init(|| largest);
        }
        self.complete_scan(&mut scan)?;
        Ok(scan)
    }

    /// Scans an archive while it is received, and passes every message to `on_message`, including messages that
    /// turn out to be deleted. `on_decoded` receives the number of decoded bytes.
    ///
    /// The result can be incomplete: call [`Archive::complete_scan`] as soon as the archive can be read again.
    ///
    /// # Errors
    /// See [`Archive::scan`].
    pub fn scan_reader(
        input: impl Read + Send + 'static,
        on_decoded: ReadCallback,
        on_message: &mut dyn FnMut(&Message<'_>),
    ) -> Result<Scan> {
        let decoder = Decoder::start(input, Level::Content)?.with_callback(on_decoded);
        Ok(scan_all(ArchiveReader::new(decoder)?, Level::Content, on_message)?.0)
    }

    /// Completes the result of [`Archive::scan_reader`]. If the archive has no index that servers accept, this
    /// finds the messages that were removed before the backup ended.
    ///
    /// # Errors
    /// See [`Archive::scan`].
    pub fn complete_scan(&self, scan: &mut Scan) -> Result<()> {
        if !scan.is_exact {
            limits::apply(self, scan)?;
        }
        Ok(())
    }
}

/// Also returns the result of [`Archive::may_hide_subjects`].
fn scan_all(
    mut reader: ArchiveReader,
    level: Level,
    on_message: &mut dyn FnMut(&Message<'_>),
) -> Result<(Scan, bool)> {
    let mut scanner = Scanner {
        scan: Scan {
            format: reader.format(),
            compression: reader.compression(),
            is_store: matches!(reader, ArchiveReader::Directory(_)),
            totals: Some(MessageTotals::default()),
            ..Scan::default()
        },
        level,
        on_message,
        present: SequenceCollector::default(),
        deleted: SequenceCollector::default(),
        blocks: BTreeMap::new(),
        consumer_names: HashSet::new(),
        block: 0,
        last_hash: [0; 8],
        subjects: SubjectCounts::default(),
        index: None,
    };
    reader.walk(level, None, &mut |item| scanner.visit(item))?;
    let may_hide_subjects = scanner.index.as_ref().is_some_and(|index| {
        index.lacks_last_blocks && index.last_block > 1 && index.messages < index.last_sequence
    });
    Ok((scanner.finish(reader.bytes()), may_hide_subjects))
}

impl Scanner<'_> {
    fn report(&mut self, defect: Defect) {
        if defect.level <= self.level {
            self.scan.defects.push(defect);
        }
    }

    /// Returns the scan at the end of the archive, of which `bytes` were read.
    fn finish(mut self, bytes: u64) -> Scan {
        self.scan.stats.bytes = bytes;
        let present = std::mem::take(&mut self.present).finish();
        let mut live = present.clone();
        live -= std::mem::take(&mut self.deleted).finish();
        self.scan.indexed_sequence = self.scan.last_sequence;
        self.scan.is_exact = self.scan.format == ArchiveFormat::Message;
        if let Some(index) = self.index.take() {
            self.apply_index(&index, &present, &mut live);
        }
        if live.len() != self.scan.stats.messages {
            self.scan.totals = None;
        }
        self.scan.live = live;
        if let Some(state) = self.scan.state.clone() {
            self.compare_with_state(&state);
        }
        self.scan
    }

    /// Reports headers and subjects that indicate a damaged length. The hashes of records do not cover lengths.
    fn check_lengths(&mut self, message: &Message<'_>) {
        let sequence = message.sequence;
        let mut report = |kind: DefectKind, detail| {
            let place = match self.scan.format {
                ArchiveFormat::Block => format!("block {}", self.block),
                ArchiveFormat::Message => String::from("the message archive"),
            };
            self.report(kind.at(place, detail));
        };
        if message.has_odd_headers() {
            let detail = format!(
                "malformed headers at sequence {sequence}: a client sent them, or their length is \
                 damaged"
            );
            report(DefectKind::MalformedHeaders, detail);
        }
        if message.has_odd_subject() {
            let subject = message.subject_text();
            let detail = format!(
                "invalid subject {subject:?} at sequence {sequence}: a subject transform or MQTT \
                 created it, or its length is damaged"
            );
            report(DefectKind::InvalidSubject, detail);
        }
    }

    /// Compares the blocks with the index. If servers accept the index, this removes the messages from `live` that
    /// the index does not contain.
    fn apply_index(&mut self, index: &Index, present: &Sequences, live: &mut Sequences) {
        const PLACE: &str = "index.db";
        self.scan.indexed_sequence = index.last_sequence.max(self.scan.last_sequence);
        self.scan.indexed_messages = Some(index.messages);
        self.check_blocks(index, present);
        if !index.is_accepted(&self.blocks, self.last_hash) {
            let detail = "it was not written together with the last block, so servers rebuild it from the blocks";
            self.report(DefectKind::IndexMismatch.at(PLACE, detail));
            if !self.scan.is_store {
                self.scan.removed_later = index.not_contained(&self.blocks, live);
            }
            return;
        }
        self.scan.is_exact = true;
        *live -= index.not_contained(&self.blocks, live);
        let (found, counted) = (live.len(), index.messages);
        if found < counted && !self.scan.unread_blocks.is_empty() {
            // `check_blocks` has compared the other blocks.
        } else if found < counted {
            let detail = format!(
                "it counts {counted} messages, but the blocks contain only {found} of them"
            );
            self.report(DefectKind::FewerMessages.at(PLACE, detail));
        } else if found > counted {
            let detail = format!("it counts {counted} messages, but the blocks contain {found}");
            self.report(DefectKind::Count.at(PLACE, detail));
        } else if found == self.scan.stats.messages && self.subjects != index.subjects {
            let detail = "the messages per subject differ from those in the blocks: the length of a \
                          subject is damaged, which no hash covers, or the server miscounted";
            self.report(DefectKind::SubjectMismatch.at(PLACE, detail));
        }
        // Sequences after the last record were used, and their messages were removed.
        self.scan.last_sequence = self.scan.last_sequence.max(index.last_sequence);
    }

    /// Reports blocks that are missing or contain fewer messages than the index counts.
    ///
    /// An index that servers accept describes all blocks. Any other index describes only some of them reliably. In
    /// a tar it is newer than the blocks, and the last block had fewer messages when it was written. In a store it
    /// is older: blocks may have been deleted since, but the last block is only deleted after a later one exists.
    fn check_blocks(&mut self, index: &Index, present: &Sequences) {
        let newest = self.blocks.keys().next_back().copied().unwrap_or(0);
        let is_accepted = index.is_accepted(&self.blocks, self.last_hash);
        for (number, block) in &index.blocks {
            let place = format!("block {number}");
            let is_described = is_accepted
                || if self.scan.is_store {
                    *number > newest
                } else {
                    *number < newest
                };
            if !is_described || block.is_empty() || self.scan.unread_blocks.contains(number) {
                continue;
            }
            let (counted, found) = block.count(present);
            if !self.blocks.contains_key(number) {
                let detail =
                    format!("it is missing, but the index lists it with {counted} messages");
                self.report(DefectKind::MissingBlock.at(place, detail));
            } else if found < counted {
                let detail = format!(
                    "the index counts {counted} messages, but the block contains only {found}"
                );
                self.report(DefectKind::FewerMessages.at(place, detail));
            }
        }
    }

    /// Compares a message archive with the state at its beginning. Missing messages are not reported, because they
    /// may have been removed during the backup. Callers that know the stream decide.
    fn compare_with_state(&mut self, state: &StreamState) {
        const PLACE: &str = "state.json";
        let live = &self.scan.live;
        let (found, counted) = (live.len(), state.messages);
        let (first, last) = (live.min().unwrap_or(0), live.max().unwrap_or(0));
        // `nats backup edit` writes 0, because it does not know the number in advance.
        if found > counted && counted > 0 {
            let detail = format!("it counts {counted} messages, but the archive contains {found}");
            self.report(DefectKind::Count.at(PLACE, detail));
        }
        // With `--renumber`, some of its releases do not know the last sequence either.
        let last_seq = if (counted, state.last_seq) == (0, 0) {
            last
        } else {
            state.last_seq
        };
        if found > 0 && (first < state.first_seq || last > last_seq) {
            let detail = format!(
                "it states the sequences {} to {}, but the messages have {first} to {last}",
                state.first_seq, state.last_seq
            );
            self.report(DefectKind::SequenceOutOfRange.at(PLACE, detail));
        }
        self.scan.last_sequence = last_seq;
        self.scan.indexed_sequence = last_seq;
    }
    fn visit(&mut self, item: Item<'_>) -> VisitResult {
        let scan = &mut self.scan;
        match item {
            Item::Defect(defect) => self.report(defect),
            Item::Stream(meta) => scan.meta = Some(meta),
            Item::State(state) => scan.state = Some(state),
            Item::Block(number) => {
                self.block = number;
                scan.stats.blocks += 1;
                self.last_hash = [0; 8];
                self.blocks.entry(number).or_insert(0);
            }
            Item::Message(message) => return self.add_message(&message),
            Item::Erased(sequence) => {
                scan.stats.deletions += 1;
                scan.last_sequence = scan.last_sequence.max(sequence);
            }
            Item::Tombstone(sequence) => {
                scan.stats.deletions += 1;
                // If all messages up to the end are deleted, only the tombstones contain the last sequence.
                scan.last_sequence = scan.last_sequence.max(sequence);
                self.deleted.push(sequence)?;
            }
            Item::BlockEnd(last_hash) => self.last_hash = last_hash,
            Item::Index(index) => self.index = Some(index),
            Item::Consumer(consumer) => return self.add_consumer(consumer),
            Item::Unread(UnreadPart::Block) => scan.unread_blocks.push(self.block),
            Item::Unread(UnreadPart::Index) => scan.has_unread_index = true,
            Item::Lost(_) | Item::Unread(UnreadPart::ConsumerState(_)) => {}
        }
        Ok(())
    }

    fn add_message(&mut self, message: &Message<'_>) -> VisitResult {
        (self.on_message)(message);
        self.check_lengths(message);
        let (scan, sequence) = (&mut self.scan, message.sequence);
        scan.stats.messages += 1;
        self.subjects.add(message.subject, 1);
        if let Some(totals) = &mut scan.totals {
            totals.add(message);
        }
        scan.last_sequence = scan.last_sequence.max(sequence);
        scan.last_time_ns = scan.last_time_ns.max(Some(message.time_ns));
        if let Some(last) = self.blocks.get_mut(&self.block) {
            *last = sequence.max(*last);
        }
        Ok(self.present.push(sequence)?)
    }

    fn add_consumer(&mut self, consumer: Consumer) -> VisitResult {
        if self.scan.consumers.len() >= MAX_CONSUMERS {
            let detail = format!("more than {MAX_CONSUMERS} consumers");
            return Err(ArchiveError::unsupported("this archive", detail).into());
        }
        if !self.consumer_names.insert(consumer.name.clone()) {
            let place = format!("consumer {}", consumer.name);
            self.report(DefectKind::Duplicate.at(place, "the archive contains it twice"));
        }
        self.scan.consumers.push(consumer);
        Ok(())
    }
}
