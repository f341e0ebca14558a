//! Decides whether `max_bytes` can have evicted messages. Real streams have limits that a drill never reaches, which must not
//! explain a loss.
//!
//! The limit explains an absence if the stream ends at least half full, such as 6 MiB of 10. A stream that also removes
//! messages for other reasons can end emptier, but must then have been able to receive the whole 10 MiB.

use super::stream::StreamCheck;
use crate::history::Inventory;
use lifeboat_model::internal::RetentionPolicy;

/// The record of a message, and the subject and headers that the workload or a server adds.
const OVERHEAD: u64 = 1 << 10;
/// The size of a message that nothing has recorded: the default `max_payload` of servers.
const UNKNOWN_BYTES: u64 = 1 << 20;

impl StreamCheck<'_> {
    /// Whether the stream can have reached `max_bytes`. It stays nearly full then, unless it also deletes messages for other
    /// reasons.
    pub(crate) fn has_reached_size(&self) -> bool {
        self.stream_rules.retention.bytes.is_some_and(|limit| {
            self.stream.bytes.is_none_or(|bytes| bytes >= limit / 2)
                || self.removes_for_other_reasons()
                    && self
                        .most_received_bytes()
                        .is_none_or(|bytes| bytes >= limit)
        })
    }

    /// Whether an inventory has no room for an evicted message, if it also had those up to the sequence `last`.
    pub(super) fn is_full(&self, inventory: &Inventory, last: u64) -> bool {
        let (stream, limit) = (self.stream, self.stream_rules.retention.bytes.unwrap_or(0));
        let largest = stream
            .sizes
            .largest
            .max(stream.settings.payload_bytes.unwrap_or(0));
        let room = match self.state.unrecorded == 0 && largest > 0 {
            true => largest.saturating_add(OVERHEAD).min(limit / 2),
            false => limit / 2,
        };
        let average = inventory.bytes.checked_div(inventory.messages).unwrap_or(0);
        let later = average.saturating_mul(last - inventory.last_sequence);
        self.removes_for_other_reasons()
            || inventory.bytes.saturating_add(later).saturating_add(room) >= limit
    }

    fn most_received_bytes(&self) -> Option<u64> {
        let payload = self.stream.settings.payload_bytes;
        let (mut bytes, mut sequences) = (0_u64, 0_u64);
        for origin in self.upstreams().chain([*self]) {
            let (sent, sizes) = (origin.stream.sent.len() as u64, origin.stream.sizes);
            let payloads = if sent == 0 {
                0
            } else {
                sent.saturating_mul(payload?)
            };
            let overhead = (sent + sizes.messages).saturating_mul(OVERHEAD);
            bytes = [payloads, overhead, sizes.bytes]
                .into_iter()
                .fold(bytes, u64::saturating_add);
            sequences = sequences
                .saturating_add(sent)
                .saturating_add(sizes.sequences);
        }
        let others = (self.bounds()?.1.saturating_sub(sequences)).max(self.state.unrecorded);
        Some(bytes.saturating_add(others.saturating_mul(UNKNOWN_BYTES.max(payload.unwrap_or(0)))))
    }

    /// Whether the stream removes messages although it is not full.
    pub(crate) fn removes_for_other_reasons(&self) -> bool {
        let retention = &self.stream_rules.retention;
        retention.policy != RetentionPolicy::Limits
            || retention.per_subject.is_some()
            || retention.age_ns.is_some()
            || self.stream.has_deletions()
    }
}
