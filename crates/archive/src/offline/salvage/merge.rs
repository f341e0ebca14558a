//! Reads several sources side by side, in the order of their sequences. Each has a thread, and is a few batches ahead.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use super::subjects::Subjects;
use super::survey::Survey;
use crate::archive::MessageSource;
use crate::resync::Stamp;
use crate::{Archive, ArchiveError, Message, Result, VisitResult, VisitStop};
use lifeboat_model::internal::Sequences;

const BATCH_BYTES: usize = 256 << 10;
const BATCHES_AHEAD: usize = 4;

/// The messages to read from one source.
pub(super) struct Part {
    archive: Option<Archive>,
    sequences: Sequences,
    subjects: Arc<Subjects>,
}

impl Part {
    pub(super) fn new(survey: &Survey, sequences: Sequences) -> Self {
        Self {
            archive: survey.archive.clone(),
            sequences,
            subjects: Arc::clone(&survey.subjects),
        }
    }

    fn send(&self, live: Option<&Sequences>, sender: &SyncSender<Result<Batch>>) {
        let sequences = live.map_or_else(|| self.sequences.clone(), |live| live & &self.sequences);
        let (Some(archive), Some(last)) = (&self.archive, sequences.max()) else {
            return;
        };
        let mut batch = Batch::default();
        let read = archive.readable_messages(&sequences, &mut |message| {
            batch.add(message, self.subjects.original_length(message));
            let is_last = message.sequence == last;
            let is_full = is_last
                || batch.bytes.len() + batch.entries.len() * size_of::<Entry>() >= BATCH_BYTES;
            // Sending fails if the merge has ended.
            match is_full && (sender.send(Ok(std::mem::take(&mut batch))).is_err() || is_last) {
                true => Err(VisitStop::EndedEarly),
                false => Ok(()),
            }
        });
        let _has_ended = sender.send(read.map(|()| batch));
    }
}

#[derive(Default)]
struct Batch {
    bytes: Vec<u8>,
    entries: Vec<Entry>,
}

struct Entry {
    stamp: Stamp,
    /// Where the subject, the headers, the payload and the next message begin.
    offsets: [usize; 4],
}

impl Batch {
    fn add(&mut self, message: &Message<'_>, subject_length: usize) {
        let start = self.bytes.len();
        self.bytes.reserve(BATCH_BYTES.saturating_sub(start));
        for part in [message.subject, message.headers, message.payload] {
            self.bytes.extend_from_slice(part);
        }
        let headers = start + subject_length;
        let offsets = [
            start,
            headers,
            headers + message.headers.len(),
            self.bytes.len(),
        ];
        self.entries.push(Entry {
            stamp: Stamp::of(message),
            offsets,
        });
    }
}

struct Reader {
    batches: Receiver<Result<Batch>>,
    batch: Batch,
    next: usize,
}

impl Reader {
    /// Returns the sequence of the next message, and waits for it if necessary.
    fn sequence(&mut self) -> Result<Option<u64>> {
        while self.next == self.batch.entries.len() {
            let Ok(batch) = self.batches.recv() else {
                return Ok(None);
            };
            (self.batch, self.next) = (batch?, 0);
        }
        Ok(Some(self.batch.entries[self.next].stamp.sequence))
    }

    fn message_at(&self, sequence: u64) -> Option<Message<'_>> {
        let Entry { stamp, offsets } = self.batch.entries.get(self.next)?;
        let part = |number: usize| &self.batch.bytes[offsets[number]..offsets[number + 1]];
        (stamp.sequence == sequence).then(|| Message {
            sequence,
            subject: part(0),
            headers: part(1),
            payload: part(2),
            time_ns: stamp.time_ns,
        })
    }
}

/// Receives the messages of one sequence, each with the number of its part.
pub(super) type OnSequence<'a> = dyn FnMut(&[(usize, Message<'_>)]) -> VisitResult + 'a;

pub(super) fn merge(
    parts: &[Part],
    live: Option<&Sequences>,
    on_sequence: &mut OnSequence<'_>,
) -> Result<()> {
    thread::scope(|scope| {
        let mut readers = Vec::new();
        for part in parts {
            let (sender, batches) = sync_channel(BATCHES_AHEAD);
            let started =
                thread::Builder::new().spawn_scoped(scope, move || part.send(live, &sender));
            started.map_err(ArchiveError::io("starting a thread"))?;
            readers.push(Reader {
                batches,
                batch: Batch::default(),
                next: 0,
            });
        }
        loop {
            let mut lowest = None;
            for reader in &mut readers {
                lowest = lowest.into_iter().chain(reader.sequence()?).min();
            }
            let Some(lowest) = lowest else {
                return Ok(());
            };
            let messages = readers.iter().enumerate();
            let messages: Vec<_> = messages
                .filter_map(|(number, one)| Some((number, one.message_at(lowest)?)))
                .collect();
            match on_sequence(&messages) {
                Err(VisitStop::Error(error)) => return Err(error),
                Err(VisitStop::EndedEarly) => return Ok(()),
                Ok(()) => {}
            }
            for reader in &mut readers {
                reader.next += usize::from(reader.message_at(lowest).is_some());
            }
        }
    })
}

/// Returns the sources as one archive. Each message comes from the first source that has it.
pub(super) fn merged(surveys: &[Survey], live: &Sequences) -> Archive {
    let mut rest = live.clone();
    let mut surveys: Vec<_> = surveys.iter().collect();
    // A complete source saves reading the others.
    surveys.sort_by_cached_key(|survey| std::cmp::Reverse(survey.present.intersection_len(live)));
    let parts = surveys.into_iter().map(|survey| {
        let own = &rest & &survey.present;
        rest -= &own;
        Part::new(survey, own)
    });
    Archive::of_messages(Merged(parts.collect()))
}

struct Merged(Vec<Part>);

impl MessageSource for Merged {
    fn read(
        &self,
        live: Option<&Sequences>,
        on_message: &mut dyn FnMut(&Message<'_>) -> VisitResult,
    ) -> Result<()> {
        merge(&self.0, live, &mut |messages| {
            messages
                .first()
                .map_or(Ok(()), |(_, message)| on_message(message))
        })
    }
}
