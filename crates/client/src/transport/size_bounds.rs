//! Bounds the size of a stream's responses. Servers tell no size in advance, so the bound is the bytes of the stream that are
//! not in messages of a known size.

use std::time::Instant;

use serde::Serialize;

/// The number of items in a page of a list of streams or consumers.
pub const ITEMS_PER_PAGE: usize = 256;
/// The bytes of an item in addition to its configuration: its state and its replicas.
const ITEM_OVERHEAD: u64 = 1 << 10;

/// The messages that a stream had at some time, all of which were read.
#[derive(Debug, Clone, Copy, Default)]
pub struct KnownSizes {
    pub messages: u64,
    /// Not more than their bytes in the store.
    pub bytes: u64,
    pub last_sequence: u64,
    /// The bytes of the largest one, and of the longest subject.
    pub largest: u64,
    pub longest_subject: u64,
}

/// A stream behind a leaf connection.
#[derive(Debug, Clone)]
pub(crate) struct LeafLink {
    pub(crate) created: Option<String>,
    pub(crate) known: Option<KnownSizes>,
    /// Its last response to `STREAM.INFO`, and the time of that request.
    pub(crate) report: Option<(Report, Instant)>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Report {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
    pub(crate) last_seq: u64,
    /// The number of subjects in a page of their list.
    pub(crate) page_subjects: u64,
    pub(crate) max_msg_size: Option<u64>,
}

impl Report {
    /// Returns the sizes that still apply, and the most bytes that all other messages can have.
    fn split(&self, known: Option<KnownSizes>) -> (KnownSizes, u64) {
        let known = known.filter(|known| known.last_sequence <= self.last_seq);
        let known = known.unwrap_or_default();
        let kept = (self.messages).saturating_sub(self.last_seq - known.last_sequence);
        let removed = (known.messages.saturating_sub(kept)).saturating_mul(known.largest);
        let unknown = (self.bytes).saturating_sub(known.bytes.saturating_sub(removed));
        (known, unknown)
    }

    pub(crate) fn message_bytes(&self, known: Option<KnownSizes>) -> u64 {
        let (known, unknown) = self.split(known);
        let largest = (known.largest).max(unknown.min(self.max_msg_size.unwrap_or(u64::MAX)));
        largest.div_ceil(3).saturating_mul(4)
    }

    pub(crate) fn page_bytes(&self, known: Option<KnownSizes>) -> u64 {
        let (known, unknown) = self.split(known);
        let each = known.longest_subject + r#""":,"#.len() as u64 + digits(self.messages);
        let listed = self.page_subjects.saturating_mul(each);
        listed.saturating_add(unknown).min(self.bytes)
    }
}

/// The size of a list of streams or consumers, from the responses of its items.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ListSize {
    items: usize,
    /// The bytes of its largest possible page.
    page_bytes: u64,
}

impl ListSize {
    pub(crate) fn of<C: Serialize>(configs: impl Iterator<Item = C>) -> Self {
        let bytes = |config| serde_json::to_vec(&config).map_or(0, |text| text.len() as u64);
        let mut sizes = Vec::from_iter(configs.map(|config| bytes(config) + ITEM_OVERHEAD));
        sizes.sort_unstable();
        Self {
            items: sizes.len(),
            page_bytes: sizes.iter().rev().take(ITEMS_PER_PAGE).sum(),
        }
    }

    /// Whether the list still fits with this many items. Updates may have doubled their size, but a new one can have any.
    pub(crate) fn fits(self, items: usize, max_payload: usize) -> bool {
        items <= self.items && self.page_bytes.saturating_mul(2) <= max_payload as u64
    }
}

pub(crate) fn digits(number: u64) -> u64 {
    u64::from(number.checked_ilog10().unwrap_or(0)) + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A stream gains and loses messages of random sizes. The bound has to cover each one that it still has.
    #[test]
    fn no_message_exceeds_the_bound() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2000 {
            let (known_count, added) = (random.usize(..20), random.usize(..20));
            let size = |_| 30 + (random.u64(..100) << random.u32(..14));
            let sizes: Vec<u64> = (0..known_count + added).map(size).collect();
            let known = KnownSizes {
                messages: known_count as u64,
                bytes: sizes[..known_count].iter().sum(),
                last_sequence: known_count as u64,
                largest: sizes[..known_count].iter().max().copied().unwrap_or(0),
                longest_subject: 1,
            };
            let stored: Vec<u64> = sizes.iter().copied().filter(|_| random.bool()).collect();
            let report = Report {
                messages: stored.len() as u64,
                bytes: stored.iter().sum(),
                last_seq: sizes.len() as u64,
                page_subjects: 1,
                max_msg_size: None,
            };
            let largest = stored.iter().max().copied().unwrap_or(0);
            assert!(
                report.message_bytes(Some(known)) >= largest * 4 / 3,
                "{sizes:?} {stored:?}"
            );
        }
    }
}
