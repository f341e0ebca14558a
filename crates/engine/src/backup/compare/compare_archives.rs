//! Compares a snapshot, while it arrives, with the archive of a backup, message by message. Neither is held in
//! memory.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver};

use crate::backup::blocking::ChunkReader;
use crate::backup::error::Result;
use lifeboat_archive::internal::offline::message_digest;
use lifeboat_archive::internal::{Archive, ArchiveError, Message, ReadCallback, Scan, VisitStop};
use lifeboat_model::internal::Sequences;

/// Number of digests that the reading thread sends at once.
const BATCH: usize = 512;
/// Number of batches that are read in advance.
const BATCHES_AHEAD: usize = 16;

/// The sequence of a message, and a digest of its content.
type Digest = (u64, [u64; 4]);

/// The differences between a snapshot and an archive.
pub(super) struct Differences {
    /// Messages of the archive that the snapshot lacks, or has as removed messages.
    pub(crate) missing: Sequences,
    /// The first message with other content.
    pub(super) first_mismatch: Option<u64>,
    /// The subjects of the sampled messages that the snapshot has, by sequence.
    pub(super) samples: BTreeMap<u64, String>,
}

/// The comparison of a snapshot with an archive.
pub(super) struct ArchiveComparison {
    expected: Receiver<lifeboat_archive::internal::Result<Vec<Digest>>>,
    live: Sequences,
    batch: std::vec::IntoIter<Digest>,
    next: Option<Digest>,
    failure: Option<ArchiveError>,
    missing: Vec<u64>,
    first_mismatch: Option<u64>,
    sampled: Sequences,
    samples: BTreeMap<u64, String>,
}

impl ArchiveComparison {
    /// Starts to read the `live` messages of the archive in a separate thread.
    pub(crate) fn start(archive: &Archive, live: Sequences, sampled: Sequences) -> Self {
        let (send, expected) = mpsc::sync_channel(BATCHES_AHEAD);
        let (archive, wanted) = (archive.clone(), live.clone());
        std::thread::spawn(move || {
            let mut batch = Vec::with_capacity(BATCH);
            let read = archive.messages(Some(&wanted), &mut |message| {
                batch.push((message.sequence, message_digest(message)));
                if batch.len() == BATCH && send.send(Ok(std::mem::take(&mut batch))).is_err() {
                    // The comparison has ended.
                    return Err(VisitStop::EndedEarly);
                }
                Ok(())
            });
            let _ended = send.send(read.map(|()| batch));
        });
        Self {
            expected,
            live,
            batch: Vec::new().into_iter(),
            next: None,
            failure: None,
            missing: Vec::new(),
            first_mismatch: None,
            sampled,
            samples: BTreeMap::new(),
        }
    }

    pub(crate) fn run(
        mut self,
        snapshot: ChunkReader,
        on_decoded: ReadCallback,
    ) -> Result<Differences> {
        self.advance();
        let mut compare = |message: &Message<'_>| self.compare(message);
        let found = Archive::scan_reader(snapshot, on_decoded, &mut compare)?;
        while let Some((sequence, _)) = self.next {
            self.missing.push(sequence);
            self.advance();
        }
        if let Some(error) = self.failure {
            return Err(error.into());
        }
        found.defects.check()?;
        let mut missing: Sequences = self.missing.into_iter().collect();
        missing |= removed_messages(&self.live, &found);
        self.samples
            .retain(|sequence, _| !missing.contains(*sequence));
        Ok(Differences {
            missing,
            samples: self.samples,
            first_mismatch: self.first_mismatch,
        })
    }

    fn advance(&mut self) {
        self.next = self.batch.next();
        while self.next.is_none() {
            match self.expected.recv() {
                Ok(Ok(batch)) => self.batch = batch.into_iter(),
                Ok(Err(error)) => {
                    self.failure = Some(error);
                    return;
                }
                Err(_) => return,
            }
            self.next = self.batch.next();
        }
    }

    /// Compares a message of the snapshot with the expected one.
    fn compare(&mut self, message: &Message<'_>) {
        if !self.live.contains(message.sequence) {
            // The message was deleted before the backup, or published after the restore.
            return;
        }
        while let Some((sequence, digest)) = self.next {
            if sequence > message.sequence {
                return;
            }
            if sequence == message.sequence {
                if digest != message_digest(message) {
                    self.first_mismatch.get_or_insert(sequence);
                }
                if self.sampled.contains(sequence) {
                    let subject = message.subject_text().into_owned();
                    self.samples.insert(sequence, subject);
                }
                self.advance();
                return;
            }
            self.missing.push(sequence);
            self.advance();
        }
    }
}

/// Returns the messages that are in the blocks of the snapshot, although the stream no longer has them.
fn removed_messages(live: &Sequences, found: &Scan) -> Sequences {
    if found.is_exact {
        live - &found.live
    } else {
        live & &found.removed_later
    }
}
