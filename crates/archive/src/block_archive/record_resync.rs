//! Continues after a damaged record, at the next one whose hash holds.
//!
//! A valid hash is not enough: its key is no secret, and a payload can contain records. Those are followed by the rest of the
//! payload and the hash of the real record, and their sequences do not fit between their neighbours.

use std::borrow::Cow;

use super::super::cursor::Cursor;
use super::super::defect::{Defect, DefectKind};
use super::super::message::{Message, RECORD_BYTES};
use super::super::resync::{Stamp, is_plausible_time};
use super::compressed;
use super::hash::HashKey;
use super::record::{ERASED, HAS_HEADERS, HASH_BYTES, MAX_RECORD_BYTES, Record, TOMBSTONE, decode};

/// The bytes that the searches in one block may hash in vain. It keeps the time linear.
const SEARCH_BUDGET: usize = 512 << 20;
/// Higher sequences are rare in streams and common in random bytes, so they have a budget of their own.
const USUAL_SEQUENCES: u64 = 1 << 48;
/// This many records before unrecognizable bytes at the end of a block are taken to be real.
const CONVINCING_RECORDS: usize = 4;
/// How far the number of a block without a header may be from the previous one.
const MAX_BLOCK_DISTANCE: u64 = 1 << 20;

/// The fields of a record before its subject.
#[derive(Clone, Copy)]
struct Head {
    length: usize,
    has_headers: bool,
    /// With the bits for erased records and tombstones.
    stamp: Stamp,
}

impl Head {
    fn at(bytes: &[u8]) -> Option<Self> {
        let mut cursor = Cursor::new(bytes);
        let length = cursor.u32()?;
        Some(Self {
            length: usize::try_from(length & !HAS_HEADERS).ok()?,
            has_headers: length & HAS_HEADERS != 0,
            stamp: Stamp {
                sequence: cursor.u64()?,
                time_ns: cursor.i64()?,
            },
        })
    }

    fn has_valid_length(self) -> bool {
        (RECORD_BYTES..=MAX_RECORD_BYTES).contains(&self.length)
    }

    /// Whether it is likely the head of the next record, although no hash confirms that. Damage in an encrypted block
    /// gives random bytes, which can have a valid length and a plausible time.
    fn likely_follows(self, last: Stamp) -> bool {
        let sequence = self.stamp.sequence & !(ERASED | TOMBSTONE);
        self.can_follow(last) && sequence.saturating_sub(last.sequence) < USUAL_SEQUENCES
    }

    /// Whether a server can have written it after the message `last`.
    fn can_follow(self, last: Stamp) -> bool {
        let Stamp { sequence, time_ns } = self.stamp;
        let has_time = time_ns == 0 || is_plausible_time(time_ns);
        match (sequence & TOMBSTONE != 0, sequence & ERASED != 0) {
            (true, _) => self.length == RECORD_BYTES && has_time,
            (false, true) => sequence & !ERASED > last.sequence && has_time,
            (false, false) => self.stamp.can_follow(last),
        }
    }
}

/// Intact records that follow each other.
struct Run {
    end: usize,
    records: usize,
    /// The first and the last sequence, without those of tombstones.
    sequences: Option<(u64, u64)>,
}

/// Reads the intact records of a block in order, with a defect for each part between them.
pub(super) struct IntactRecords<'a, 'p> {
    block: &'a [u8],
    place: &'p str,
    key: HashKey,
    position: usize,
    intact_end: usize,
    last: Stamp,
    /// The length of the next record, if its own is damaged.
    length: Option<(usize, bool)>,
    budgets: [usize; 2],
}

impl<'a, 'p> IntactRecords<'a, 'p> {
    /// `last` is the last message of the previous blocks.
    pub(super) fn new(block: &'a [u8], place: &'p str, key: HashKey, last: Stamp) -> Self {
        let budgets = [SEARCH_BUDGET / 8, SEARCH_BUDGET];
        Self {
            block,
            place,
            key,
            position: 0,
            intact_end: 0,
            last,
            length: None,
            budgets,
        }
    }

    /// Returns the position after the last intact record.
    pub(super) fn intact_end(&self) -> usize {
        self.intact_end
    }

    fn head(&self, at: usize) -> Option<Head> {
        Head::at(self.block.get(at..)?)
    }

    fn decode(
        &self,
        at: usize,
        (length, has_headers): (usize, bool),
    ) -> Result<Record<'a>, Defect> {
        let problem = |kind: DefectKind, detail| {
            kind.at(self.place, format!("the record at byte {at} {detail}"))
        };
        if !(RECORD_BYTES..=MAX_RECORD_BYTES).contains(&length) {
            return Err(problem(DefectKind::Record, "has an invalid length"));
        }
        let bytes = self.block.get(at..at + length);
        let bytes = bytes.ok_or_else(|| problem(DefectKind::Truncated, "is truncated"))?;
        Ok(
            match decode(bytes, has_headers, Some(self.key), self.place)? {
                Record::Message(message) => Record::Message(with_original_headers(bytes, message)),
                other @ (Record::Erased(_) | Record::Tombstone(_)) => other,
            },
        )
    }

    /// Whether a record is intact. A failure counts against a budget.
    fn holds(&mut self, at: usize, length: (usize, bool), is_usual: bool) -> bool {
        let Some(rest) = self.budgets[usize::from(is_usual)].checked_sub(length.0) else {
            return false;
        };
        let holds = self.decode(at, length).is_ok();
        if !holds {
            self.budgets[usize::from(is_usual)] = rest;
        }
        holds
    }

    /// Returns the head of an intact record that can follow the last message.
    fn intact_at(&mut self, at: usize) -> Option<Head> {
        let head = self.head(at)?;
        let is_usual = head.stamp.sequence & !(ERASED | TOMBSTONE) < USUAL_SEQUENCES;
        let fits = head.has_valid_length() && head.length <= self.block.len() - at;
        (fits
            && head.can_follow(self.last)
            && self.holds(at, (head.length, head.has_headers), is_usual))
        .then_some(head)
    }

    fn next_run(&mut self, from: usize) -> Option<(usize, Run)> {
        let start = (from..self.block.len()).find(|at| self.intact_at(*at).is_some())?;
        let mut run = Run {
            end: start,
            records: 0,
            sequences: None,
        };
        while let Some(head) = self.intact_at(run.end) {
            if head.stamp.sequence & TOMBSTONE == 0 {
                let sequence = head.stamp.sequence & !ERASED;
                run.sequences =
                    Some((run.sequences.map_or(sequence, |(first, _)| first), sequence));
            }
            (run.end, run.records) = (run.end + head.length, run.records + 1);
        }
        Some((start, run))
    }

    /// Returns the right length field if the bytes between two positions are a record in which only that is damaged.
    fn repaired_length(&mut self, start: usize, end: usize) -> Option<(usize, bool)> {
        let lengths = [(end - start, false), (end - start, true)];
        lengths
            .into_iter()
            .find(|length| self.holds(start, *length, true))
    }

    /// Returns the right length field of a record if one of its bits has flipped. That needs no search, which could end in the
    /// payload.
    fn unflipped_length(&mut self, start: usize) -> Option<(usize, bool)> {
        let length = self.head(start)?.length;
        (0..=MAX_RECORD_BYTES.ilog2()).find_map(|bit| {
            let end = start + (length ^ (1 << bit));
            let next = self.head(end).filter(|next| next.has_valid_length());
            let is_boundary =
                end == self.block.len() || next.is_some_and(|next| next.can_follow(self.last));
            is_boundary.then(|| self.repaired_length(start, end))?
        })
    }

    /// Moves past the damaged record at the position, or finds its real length.
    fn resync(&mut self) {
        let start = self.position;
        self.length = self.unflipped_length(start);
        if self.length.is_some() {
            return;
        }
        let head = self.head(start).filter(|head| head.has_valid_length());
        // A flipped bit in the sequence or the time leaves the length as it was.
        let declared = head.map(|head| start + head.length);
        let is_boundary =
            declared.is_some_and(|end| end == self.block.len() || self.intact_at(end).is_some());
        let is_likely = head.is_some_and(|head| head.likely_follows(self.last));
        let covered = declared.filter(|_| is_boundary || is_likely);
        let mut next = self.next_run(start + 1);
        while let Some((at, run)) = next {
            self.length = self.repaired_length(start, at);
            if self.length.is_some() {
                return;
            }
            if covered.is_some_and(|end| at <= end && (at == end || run.end > end)) {
                self.position = at;
                return;
            }
            next = self.next_run(run.end);
            if covered.is_none_or(|end| at > end) && self.fits(at - start, &run, next.as_ref()) {
                self.position = at;
                return;
            }
        }
        self.length = self.repaired_length(start, self.block.len());
        if self.length.is_none() {
            self.position = self.block.len();
        }
    }

    /// Whether the damaged bytes before and after a run can be the records that its sequences leave out.
    fn fits(&self, skipped: usize, run: &Run, next: Option<&(usize, Run)>) -> bool {
        if run.end == self.block.len() {
            return true;
        }
        let Some((first, last)) = run.sequences else {
            return false;
        };
        let separates = |bytes: usize, before: u64, after: u64| match after.saturating_sub(before) {
            0 => false,
            1 => bytes.is_multiple_of(RECORD_BYTES),
            _ => bytes >= RECORD_BYTES,
        };
        let rest = &self.block[run.end..];
        let next = next.and_then(|(at, next)| Some((*at, next.sequences?.0)));
        let ends = match (next, Head::at(rest)) {
            (Some((at, following)), _) => separates(at - run.end, last, following),
            (None, Some(head)) if head.length == rest.len() || head.stamp.sequence == last + 1 => {
                true
            }
            (None, _) => run.records >= CONVINCING_RECORDS || rest.iter().all(|byte| *byte == 0),
        };
        // The damaged bytes can also precede the block: a header of a tar, or of compression.
        ends && (self.position == 0
            || separates(skipped, self.last.sequence, first)
            || run.records >= CONVINCING_RECORDS)
    }
}

impl<'a> Iterator for IntactRecords<'a, '_> {
    type Item = Result<Record<'a>, Defect>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.position == self.block.len() {
            return None;
        }
        let own = self
            .head(self.position)
            .map(|head| (head.length, head.has_headers));
        let length = self.length.take().or(own).unwrap_or((RECORD_BYTES, false));
        let record = self.decode(self.position, length);
        match record {
            Ok(record) => {
                self.position += length.0;
                self.intact_end = self.position;
                match record {
                    Record::Message(message) => self.last = Stamp::of(&message),
                    Record::Erased(sequence) => {
                        self.last.sequence = self.last.sequence.max(sequence)
                    }
                    Record::Tombstone(_) => {}
                }
            }
            Err(_) => self.resync(),
        }
        Some(record)
    }
}

/// Undoes a flipped bit in the length of the headers, which no hash covers.
fn with_original_headers<'a>(record: &'a [u8], message: Message<'a>) -> Message<'a> {
    let (length, end) = (message.headers.len(), record.len() - HASH_BYTES);
    let has_headers = Head::at(record).is_some_and(|head| head.has_headers);
    if !has_headers || (length > 0 && !message.has_odd_headers()) {
        return message;
    }
    let content = &record[end - length - message.payload.len()..end];
    let parts = (0..u32::BITS).filter_map(|bit| content.split_at_checked(length ^ (1 << bit)));
    let mut originals = parts.map(|(headers, payload)| Message {
        headers,
        payload,
        ..message
    });
    let original = originals.find(|one| !one.headers.is_empty() && !one.has_odd_headers());
    original.unwrap_or(message)
}

/// Returns the records of a block that may be damaged and compressed, and the defect of its compression.
pub(super) fn intact_content<'a>(
    content: &'a [u8],
    place: &str,
    key: HashKey,
) -> (Cow<'a, [u8]>, Option<Defect>) {
    let first = Head::at(content).and_then(|head| {
        let record = content
            .get(..head.length)
            .filter(|_| head.has_valid_length())?;
        decode(record, head.has_headers, Some(key), place).ok()
    });
    let defect = match compressed::decompress(content, place) {
        _ if first.is_some() => return (Cow::Borrowed(content), None),
        Ok(Cow::Owned(records)) => return (Cow::Owned(records), None),
        Ok(Cow::Borrowed(_)) => {
            DefectKind::Frame.at(place, "the header of its compression is damaged")
        }
        Err(defect) => defect,
    };
    // Only the hashes show whether a block with a damaged beginning is compressed.
    let count = |bytes| {
        IntactRecords::new(bytes, place, key, Stamp::default())
            .flatten()
            .count()
    };
    match compressed::decompress_intact(content) {
        Some(records) if count(&records) >= count(content) => (Cow::Owned(records), Some(defect)),
        Some(_) | None => (Cow::Borrowed(content), None),
    }
}

/// Returns the number of the first block of which the bytes have a record. It is `previous` or a later one.
pub(super) fn find_block(bytes: &[u8], stream: &str, previous: Option<u64>) -> Option<u64> {
    /// Some of them are damaged, or part of a payload.
    const CANDIDATES: usize = 8;
    let candidates = (0..bytes.len()).filter_map(|at| {
        let head = Head::at(&bytes[at..]).filter(|head| head.has_valid_length())?;
        let is_message = head.stamp.sequence < USUAL_SEQUENCES && head.can_follow(Stamp::default());
        Some((
            bytes.get(at..at + head.length).filter(|_| is_message)?,
            head.has_headers,
        ))
    });
    let candidates: Vec<_> = candidates.take(CANDIDATES).collect();
    let cost: usize = candidates
        .iter()
        .map(|(record, _)| record.len() + 1000)
        .sum();
    let budget = bytes.len().saturating_mul(256).min(SEARCH_BUDGET / 4);
    let attempts = budget.checked_div(cost)?.max(16);
    let first = previous.unwrap_or(0);
    (first..first + MAX_BLOCK_DISTANCE)
        .take(attempts)
        .find(|number| {
            let key = Some(HashKey::of_block(stream, *number));
            (candidates.iter())
                .any(|(record, has_headers)| decode(record, *has_headers, key, "").is_ok())
        })
}

#[cfg(test)]
mod tests {
    use super::super::record::put_message;
    use super::*;

    fn put(block: &mut Vec<u8>, sequence: u64, payload: &[u8]) {
        let headers: &[u8] = b"NATS/1.0\r\nA: b\r\n\r\n";
        let message = Message {
            sequence,
            subject: b"a.b",
            headers,
            payload,
            time_ns: 1_700_000_000_000_000_000,
        };
        put_message(block, &message, HashKey::of_block("S", 1));
    }

    /// Returns the messages as they are encoded.
    fn read(block: &[u8]) -> Vec<(u64, Vec<u8>, Vec<u8>)> {
        let records = IntactRecords::new(block, "", HashKey::of_block("S", 1), Stamp::default());
        let messages = records.flatten().filter_map(|record| match record {
            Record::Message(one) => {
                Some((one.sequence, one.headers.to_vec(), one.payload.to_vec()))
            }
            Record::Erased(_) | Record::Tombstone(_) => None,
        });
        messages.collect()
    }

    /// A block of five messages. The payload of one is a valid record with this sequence.
    fn block(outer: u64, forged: u64) -> (Vec<u8>, Vec<usize>) {
        let (mut block, mut starts, mut payload) = (Vec::new(), Vec::new(), Vec::new());
        put(&mut payload, forged, b"forged");
        for sequence in 1..=5 {
            starts.push(block.len());
            put(
                &mut block,
                sequence,
                if sequence == outer {
                    &payload
                } else {
                    b"original"
                },
            );
        }
        starts.push(block.len());
        (block, starts)
    }

    #[test]
    fn random_bytes_that_look_like_a_long_record_do_not_hide_the_rest() {
        let (mut block, _) = block(0, 0);
        block[..4].copy_from_slice(&0x0123_4567_u32.to_le_bytes());
        block[4..12].copy_from_slice(&0x2b7e_1516_28ae_d2a6_u64.to_le_bytes());
        let sequences = read(&block).into_iter().map(|(sequence, ..)| sequence);
        assert_eq!(Vec::from_iter(sequences), [2, 3, 4, 5]);
    }

    #[test]
    fn damage_costs_only_its_record_and_reveals_no_payload() {
        for (outer, forged) in [1, 3, 5]
            .into_iter()
            .flat_map(|outer| (1..=7).map(move |forged| (outer, forged)))
        {
            let (block, starts) = block(outer, forged);
            let originals = read(&block);
            assert_eq!(originals.len(), 5);
            let check = |damaged: &[u8], lost: usize, what: &str| {
                let found = read(damaged);
                let is_original = found.iter().all(|one| originals.contains(one));
                assert!(
                    is_original && found.len() + lost >= 5,
                    "{what}, {forged} in {outer}: {found:?}"
                );
            };
            for bit in 0..block.len() * 8 {
                let mut flipped = block.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                check(&flipped, 1, &format!("bit {bit}"));
            }
            for length in 0..block.len() {
                let lost = starts[1..].iter().filter(|end| **end > length).count();
                check(&block[..length], lost, &format!("cut at {length}"));
            }
            for start in &starts[..5] {
                let mut zeroed = block.clone();
                zeroed[*start..start + 24].fill(0);
                check(&zeroed, 1, &format!("zeros at {start}"));
            }
        }
    }
}
