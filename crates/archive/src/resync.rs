//! The policy by which readers continue after damage, and what they have in common then.
//!
//! Frames, tar headers, records and entries each continue at the next intact one. Damaged frames reach the readers of blocks,
//! whose records have hashes, but never the reader of a message archive.

use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use super::layout::ArchiveFormat;
use super::message::Message;

/// The times that servers can have given to messages: from 2010 to 2100.
const TIMES_NS: Range<i64> = 1_262_304_000_000_000_000..4_102_444_800_000_000_000;
/// How far the clock of a new leader may be behind that of the previous one.
const CLOCK_SKEW_NS: i64 = 60_000_000_000;
/// The unit in which disks fail.
const PAGE_BYTES: u64 = 4096;

/// What a reader has to know, because damage can destroy it in the archive.
#[derive(Debug, Clone, Default)]
pub(crate) struct Resync {
    /// The name of the stream, on which the hashes of records depend.
    pub(crate) stream: Option<String>,
    /// The format if the first frame is damaged.
    pub(crate) format: ArchiveFormat,
}

/// The sequence and the time of a message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) sequence: u64,
    pub(crate) time_ns: i64,
}

impl Stamp {
    pub(crate) fn of(message: &Message<'_>) -> Self {
        Self {
            sequence: message.sequence,
            time_ns: message.time_ns,
        }
    }

    /// Whether a server can have stored this message after another one. A copy in a payload is older than its message.
    pub(crate) fn can_follow(self, earlier: Self) -> bool {
        self.sequence > earlier.sequence
            && is_plausible_time(self.time_ns)
            && self.time_ns >= earlier.time_ns.saturating_sub(CLOCK_SKEW_NS)
    }
}

pub(crate) fn is_plausible_time(time_ns: i64) -> bool {
    TIMES_NS.contains(&time_ns)
}

/// Whether an error comes from a failing disk or file system, so that repeating the command would not help.
pub(crate) fn is_medium_error(error: &io::Error) -> bool {
    use rustix::io::Errno;
    /// `EUCLEAN`: ext4 and XFS report damaged structures with it.
    const DAMAGED_STRUCTURE: i32 = 117;
    let errors = [Errno::IO, Errno::BADMSG, Errno::NXIO].map(Errno::raw_os_error);
    (error.raw_os_error()).is_some_and(|code| errors.contains(&code) || code == DAMAGED_STRUCTURE)
}

type ReadAt = Box<dyn Fn(&mut [u8], u64) -> io::Result<usize> + Send>;

/// Reads a file, with zeros in place of the pages that its disk can't read.
pub(crate) struct SkippingReader {
    read_at: ReadAt,
    position: u64,
    length: u64,
    first_error: Option<io::Error>,
}

impl SkippingReader {
    pub(crate) fn of_file(file: File) -> io::Result<Self> {
        let length = file.metadata()?.len();
        Ok(Self::new(
            Box::new(move |into, at| file.read_at(into, at)),
            length,
        ))
    }

    fn new(read_at: ReadAt, length: u64) -> Self {
        Self {
            read_at,
            position: 0,
            length,
            first_error: None,
        }
    }

    pub(crate) fn first_error(&self) -> Option<&io::Error> {
        self.first_error.as_ref()
    }
}

impl Read for SkippingReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let page = (PAGE_BYTES - self.position % PAGE_BYTES)
            .min(self.length.saturating_sub(self.position));
        let page = usize::try_from(page).unwrap_or_default().min(into.len());
        let read = match (self.read_at)(into, self.position) {
            // The error can be in any later page.
            Err(error) if is_medium_error(&error) => {
                (self.read_at)(&mut into[..page], self.position)
            }
            read => read,
        };
        let count = match read {
            Err(error) if is_medium_error(&error) => {
                self.first_error.get_or_insert(error);
                into[..page].fill(0);
                page
            }
            read => read?,
        };
        self.position += count as u64;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_unreadable_page_is_replaced_by_zeros() {
        let read_at = |into: &mut [u8], at: u64| {
            let at = usize::try_from(at).unwrap();
            let end = (at + into.len()).min(20_000);
            if at < 8192 && end > 4096 {
                return Err(rustix::io::Errno::IO.into());
            }
            into[..end - at].fill(7);
            Ok(end - at)
        };
        let (mut reader, mut content) =
            (SkippingReader::new(Box::new(read_at), 20_000), Vec::new());
        reader.read_to_end(&mut content).unwrap();
        assert!(content == [vec![7; 4096], vec![0; 4096], vec![7; 20_000 - 8192]].concat());
        assert!(reader.first_error().is_some());
    }
}
