//! Finds the first whole entry after a damaged frame.
//!
//! Entries have no checksums and no marker. The frames after the damage are intact, though, so the right position is the
//! first one from which plausible entries follow each other without an end.

use super::super::compression::Decoder;
use super::super::cursor::Cursor;
use super::super::error::Result;
use super::super::message::Message;
use super::super::resync::Stamp;
use super::entry::{CONSUMERS, EntryHeader};

/// How many bytes are searched at once. Entries have to continue for at least as many.
const SEARCH_BYTES: usize = 2 << 20;
/// The most entries that one search follows. It keeps the time linear.
const SEARCH_BUDGET: usize = 16 << 20;

/// Skips to the next entry that can follow the message `last`, in a stream that ends at the sequence `end`. Returns whether
/// there is one.
pub(super) fn find_entry(input: &mut Decoder, last: Stamp, end: u64) -> Result<bool> {
    loop {
        let window = input.peek(2 * SEARCH_BYTES)?;
        let is_last = window.len() < 2 * SEARCH_BYTES;
        let searched = if is_last { window.len() } else { SEARCH_BYTES };
        let mut search = Search {
            end,
            budget: SEARCH_BUDGET,
        };
        let found =
            (0..searched).find(|start| search.continues(&window[*start..], last, *start == 0));
        input.consume(found.unwrap_or(searched));
        if found.is_some() {
            return Ok(true);
        }
        if is_last && !input.skip_damage() {
            return Ok(false);
        }
    }
}

struct Search {
    end: u64,
    budget: usize,
}

impl Search {
    /// Whether the bytes consist of plausible entries, of which the last may be cut. Servers begin a frame with each entry, so
    /// one cut entry is enough at the start of a frame.
    fn continues(&mut self, bytes: &[u8], mut last: Stamp, mut is_confirmed: bool) -> bool {
        let mut rest = bytes;
        while let Some(budget) = self.budget.checked_sub(1) {
            self.budget = budget;
            let mut cursor = Cursor::new(rest);
            let Some(header) = EntryHeader::parse(&mut cursor) else {
                return rest.len() < bytes.len() && cursor.is_empty();
            };
            if header == EntryHeader::default() {
                return is_confirmed && cursor.is_empty();
            }
            let stamp = Stamp {
                sequence: header.sequence,
                time_ns: header.time_ns,
            };
            let is_message = stamp.can_follow(last) && stamp.sequence <= self.end;
            let is_consumer = stamp.sequence == 0
                && last.sequence == 0
                && cursor.rest().starts_with(CONSUMERS.as_bytes());
            if header.is_too_large() || header.name_length == 0 || !(is_message || is_consumer) {
                return false;
            }
            let mut part = |length| cursor.bytes(usize::try_from(length).ok()?);
            let Some(subject) = part(header.name_length) else {
                return is_confirmed;
            };
            let message = Message {
                sequence: 0,
                subject,
                headers: b"",
                payload: b"",
                time_ns: 0,
            };
            if !is_confirmed && message.has_odd_subject() {
                return false;
            }
            if part(header.header_length + header.payload_length).is_none() {
                return is_confirmed;
            }
            (rest, is_confirmed) = (cursor.rest(), true);
            if rest.is_empty() {
                return true;
            }
            last = if is_message { stamp } else { last };
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resync::Resync;
    use crate::{Archive, ArchiveFormat, MessageArchiveWriter, StreamState};
    use lifeboat_model::internal::Sequences;

    fn archive(payloads: &[&[u8]], time_ns: i64) -> Vec<u8> {
        let state = StreamState {
            last_seq: 1000,
            ..StreamState::default()
        };
        let mut writer = MessageArchiveWriter::begin(Vec::new(), &state, &[], 0).unwrap();
        for (sequence, payload) in (1..).zip(payloads) {
            writer
                .message(&Message {
                    sequence,
                    subject: b"a",
                    headers: b"",
                    payload,
                    time_ns,
                })
                .unwrap();
        }
        writer.finish().unwrap()
    }

    #[test]
    fn an_archive_in_a_payload_adds_no_messages() {
        const TIME_NS: i64 = 1_700_000_000_000_000_000;
        let mut noise = vec![0; 300_000 * 12];
        fastrand::Rng::with_seed(1).fill(&mut noise);
        let inner = archive(&Vec::from_iter(noise.chunks(100).take(900)), TIME_NS);
        let mut payloads = Vec::from_iter(noise.chunks(300_000));
        payloads[5] = &inner;
        let outer = archive(&payloads, TIME_NS + 1);
        let at = memchr::memmem::find(&outer, &inner[..100]).unwrap();
        let (mut flipped, mut zeroed) = (outer.clone(), outer.clone());
        flipped[at - 1000] ^= 1;
        zeroed[at - 4096..at].fill(0);
        for (damaged, least) in [
            (flipped, 7),
            (zeroed, 7),
            (outer[..at + inner.len()].to_vec(), 3),
        ] {
            let resync = Resync {
                stream: None,
                format: ArchiveFormat::Message,
            };
            let (archive, mut count) = (Archive::in_memory(damaged).resyncing(resync), 0);
            let read = archive.readable_messages(&Sequences::from_iter(1..=1000), &mut |message| {
                assert!(
                    payloads.get(usize::try_from(message.sequence).unwrap() - 1)
                        == Some(&message.payload)
                );
                count += 1;
                Ok(())
            });
            assert!(read.is_ok() && count >= least, "{count}");
        }
    }
}
