//! Brings the equal messages of several archives together, in bounded memory.
//!
//! The archives have different orders, because a republished message is at the end. So a record of each message goes to one of
//! several temporary files, by its key. Each file is then small enough to be sorted in memory.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::panic::resume_unwind;
use std::path::Path;
use std::thread;

use parking_lot::Mutex;

use lifeboat_archive::internal::Message;
use lifeboat_engine::internal::backup::{BackupError, Result};
use lifeboat_engine::internal::undo::{Content, digest};

/// A part takes 32 MB of memory.
const RECORDS_PER_PART: u64 = 1_000_000;
/// Each part is an open file. Beyond 256 million messages, the parts grow instead.
const MAX_PARTS: u64 = 256;

pub(super) type Key = [u64; 2];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Record {
    key: Key,
    /// The index of its archive.
    pub(super) side: usize,
    pub(super) sequence: u64,
}

struct Part {
    file: BufWriter<File>,
    records: usize,
}

/// Visits the records of each key, ordered by their sides. A message without a key is left out.
pub(super) fn join(
    sides: &[Content<'_>],
    scratch: &Path,
    key_of: impl Fn(usize, &Message<'_>) -> Option<Key> + Sync,
    mut visit: impl FnMut(&[Record]),
) -> Result<()> {
    let failed = || BackupError::io("using a temporary file in", scratch);
    let total: u64 = sides.iter().map(|content| content.messages.len()).sum();
    let count = total.div_ceil(RECORDS_PER_PART).clamp(1, MAX_PARTS);
    let parts: io::Result<Vec<_>> = (0..count).map(|_| Part::create_in(scratch)).collect();
    let parts = Mutex::new(parts.map_err(failed())?);

    let distribute = |side: usize| {
        let mut written = Ok(());
        sides[side].for_each(|message| {
            if let Some(key) = key_of(side, message).filter(|_| written.is_ok()) {
                let sequence = message.sequence;
                let part = usize::try_from(digest(key) % count).unwrap_or(0);
                written = parts.lock()[part].add(Record {
                    key,
                    side,
                    sequence,
                });
            }
        })?;
        written.map_err(failed())
    };
    // The first side is about as large as all others together.
    thread::scope(|scope| {
        let others = scope.spawn(|| (1..sides.len()).try_for_each(distribute));
        let first = distribute(0);
        first.and(others.join().unwrap_or_else(|panic| resume_unwind(panic)))
    })?;

    for part in take(&parts) {
        let mut records = part.into_records().map_err(failed())?;
        records.sort_unstable();
        let groups = records.chunk_by(|record, next| record.key == next.key);
        groups.for_each(&mut visit);
    }
    Ok(())
}

pub(super) fn take<T: Default>(value: &Mutex<T>) -> T {
    std::mem::take(&mut value.lock())
}

impl Part {
    fn create_in(scratch: &Path) -> io::Result<Self> {
        Ok(Self {
            file: BufWriter::new(tempfile::tempfile_in(scratch)?),
            records: 0,
        })
    }

    fn add(&mut self, record: Record) -> io::Result<()> {
        self.records += 1;
        let [first, second] = record.key;
        let words = [first, second, record.side as u64, record.sequence];
        (self.file).write_all(words.map(u64::to_le_bytes).as_flattened())
    }

    fn into_records(self) -> io::Result<Vec<Record>> {
        let mut file = self.file.into_inner()?;
        file.rewind()?;
        let mut reader = BufReader::new(file);
        let read = |_| {
            let mut words = [[0; 8]; 4];
            reader.read_exact(words.as_flattened_mut())?;
            let [first, second, side, sequence] = words.map(u64::from_le_bytes);
            Ok(Record {
                key: [first, second],
                side: usize::try_from(side).map_err(io::Error::other)?,
                sequence,
            })
        };
        (0..self.records).map(read).collect()
    }
}
