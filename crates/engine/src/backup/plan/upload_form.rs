//! The forms in which a stream can be sent, and the room that each needs.
//!
//! While a server loads a block archive, it adds the size of the archive to the `max_bytes` of the stream. The sum has
//! to fit beside the reservations of all other streams, both in the store and in the account. So a stream that reserves
//! 12 of 20 MiB and holds 10 needs 22 MiB. Without `max_bytes` it needs 10, and can get its limit afterwards. For a
//! message archive, the server counts only the larger of the two sizes.

use lifeboat_archive::internal::Consumer;
use lifeboat_model::internal::config::StreamConfig;
use serde_json::{Map, Value};

use crate::backup::stream_backup::StreamBackup;

/// What a block archive adds to each configuration, at most: a checksum, the creation time, and the restore marker.
const FILE_BYTES: u64 = 512;
/// The state of a consumer has at most this size for each pending or redelivered message.
const DELIVERY_BYTES: u64 = 32;
/// An index has at most this size for each subject, unless subjects are unusually long.
const SUBJECT_BYTES: u64 = 256;
/// How much less a message counts in memory than in a file, at most.
const FILE_OVERHEAD: u64 = 18;

/// The archive that is sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ArchiveChoice {
    /// Whatever suits the stream and the servers.
    #[default]
    Usual,
    /// A block archive without an index and without deleted messages.
    Compact,
    /// A message archive, which servers restore from 2.15 on.
    Messages,
}

/// The `max_bytes` of a stream while it is sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum SizeLimit {
    #[default]
    Planned,
    /// None, or the size of its messages if the account requires a limit.
    Lifted,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct UploadForm {
    pub(crate) archive: ArchiveChoice,
    pub(crate) limit: SizeLimit,
}

impl UploadForm {
    pub(super) const fn new(archive: ArchiveChoice, limit: SizeLimit) -> Self {
        Self { archive, limit }
    }
}

/// When a stream is sent among the others of its account. A lower number is earlier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum UploadOrder {
    #[default]
    Any,
    /// Each stream keeps some room, so the large ones come first.
    BySize(usize),
    /// The cluster puts each stream on its emptiest servers, so the order decides where it goes.
    ByPlacement(usize),
}

/// How a stream gets past the storage limits of its target.
#[derive(Debug, Clone, Copy, Default)]
pub struct UploadPlan {
    pub(crate) form: UploadForm,
    pub order: UploadOrder,
    /// Whether the account rejects streams without `max_bytes`.
    pub(crate) requires_max_bytes: bool,
    /// The room that its smallest form needs, if the target lacks even that.
    pub(crate) shortage: Option<u64>,
}

/// What a message archive is to a stream that lacks room for its usual form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MessageArchive {
    Unsupported,
    /// Servers load a block archive several times faster.
    LastResort,
    /// The stream should keep its `max_bytes`: its account requires one, or the cluster chooses its servers by it.
    Preferred,
}

/// Returns the `max_bytes` of a configuration, or 0 without one.
pub(crate) fn reservation_of(config: StreamConfig<'_>) -> u64 {
    config.max_bytes().unwrap_or(0)
}

/// Returns what the storage of a stream counts for messages that take `bytes` in files.
pub(super) fn stored_bytes(config: StreamConfig<'_>, bytes: u64, messages: u64) -> u64 {
    match config.is_in_memory() {
        true => bytes.saturating_sub(messages.saturating_mul(FILE_OVERHEAD)),
        false => bytes,
    }
}

/// Returns the lowest `max_bytes` for a stream with `stored` bytes. With `discard: new`, the followers of 2.12 reject a message
/// that reaches the limit exactly, and never catch up (measured).
fn lowest_limit(stored: u64) -> u64 {
    stored.saturating_add(1)
}

/// Makes a stream with `stored` bytes reserve as little as its account allows.
pub(crate) fn lift_size_limit(config: &mut Map<String, Value>, stored: u64, is_required: bool) {
    let reserved = reservation_of(StreamConfig::of(config));
    if !is_required {
        config.insert(String::from("max_bytes"), Value::from(-1));
    } else if stored < reserved {
        config.insert(String::from("max_bytes"), Value::from(lowest_limit(stored)));
        // Otherwise each new message would evict a restored one.
        config.insert(String::from("discard"), Value::from("new"));
    }
}

/// The sizes of one replica of a stream, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct StreamSize {
    /// Its `max_bytes`, or 0.
    pub(super) reserved: u64,
    /// Its messages, as its storage counts them.
    pub(super) stored: u64,
    /// What a block archive has besides the messages and the index.
    metadata: u64,
    /// An upper bound for the block archive of [`ArchiveChoice::Usual`].
    pub(super) usual_archive: u64,
    is_in_memory: bool,
    pub(super) requires_max_bytes: bool,
}

impl StreamSize {
    /// Measures a stream without a backup. Only its compact forms are known.
    pub(super) fn of_stream(
        config: &Map<String, Value>,
        consumers: &[Consumer],
        stored: u64,
        requires_max_bytes: bool,
    ) -> Self {
        let consumers = consumers.iter().map(|consumer| {
            let deliveries = consumer.state.pending.len() + consumer.state.redelivered.len();
            file_size(&consumer.config) + deliveries as u64 * DELIVERY_BYTES
        });
        Self {
            reserved: reservation_of(StreamConfig::of(config)),
            stored,
            metadata: file_size(config) + consumers.sum::<u64>(),
            usual_archive: u64::MAX,
            is_in_memory: StreamConfig::of(config).is_in_memory(),
            requires_max_bytes,
        }
    }

    /// Measures a backup that is restored with this configuration.
    pub(super) fn of_backup(
        config: &Map<String, Value>,
        backup: &StreamBackup,
        requires_max_bytes: bool,
    ) -> Self {
        let (bytes, messages) = (backup.bytes(), backup.scan.live.len());
        let stored = stored_bytes(StreamConfig::of(config), bytes, messages);
        let mut size = Self::of_stream(config, &backup.consumers, stored, requires_max_bytes);
        let subjects = backup.files.state().and_then(|state| state.num_subjects);
        let index = subjects.unwrap_or(messages).saturating_mul(SUBJECT_BYTES);
        let rewritten = size.compact_archive().saturating_add(index.min(bytes));
        size.usual_archive = rewritten.max(backup.scan.stats.bytes);
        size
    }

    fn compact_archive(&self) -> u64 {
        self.stored.saturating_add(self.metadata)
    }

    /// Returns what the stream reserves in this form.
    pub(super) fn reservation(&self, form: UploadForm) -> u64 {
        match form.limit {
            SizeLimit::Planned => self.reserved,
            SizeLimit::Lifted if self.requires_max_bytes => {
                self.reserved.min(lowest_limit(self.stored))
            }
            SizeLimit::Lifted => 0,
        }
    }

    /// Returns the room that a server needs to load the stream in this form.
    pub(super) fn room(&self, form: UploadForm) -> u64 {
        // Servers count one byte for a stream without a limit.
        let reservation = self.reservation(form).max(1);
        match form.archive {
            _ if self.is_in_memory => reservation.max(self.stored),
            ArchiveChoice::Messages => reservation.max(self.stored),
            ArchiveChoice::Compact => reservation.saturating_add(self.compact_archive()),
            ArchiveChoice::Usual => reservation.saturating_add(self.usual_archive),
        }
    }

    /// Returns the forms to try if the usual one lacks room, best first. `limit` is [`SizeLimit::Lifted`] if other streams
    /// need the room that this one would reserve.
    pub(super) fn smaller_forms(
        &self,
        limit: SizeLimit,
        messages: MessageArchive,
    ) -> Vec<UploadForm> {
        use ArchiveChoice::{Compact, Messages, Usual};
        use SizeLimit::{Lifted, Planned};
        // If every stream has a reservation, a message archive needs no more than that.
        let limit = if self.requires_max_bytes {
            Planned
        } else {
            limit
        };
        if self.is_in_memory {
            return vec![UploadForm::new(Usual, limit)];
        }
        let blocks = [Usual, Compact].map(|archive| UploadForm::new(archive, Lifted));
        let message_form = [UploadForm::new(Messages, limit)];
        match messages {
            MessageArchive::Unsupported => blocks.to_vec(),
            MessageArchive::LastResort => [&blocks[..], &message_form].concat(),
            MessageArchive::Preferred => [&message_form[..], &blocks].concat(),
        }
    }
}

fn file_size(config: &Map<String, Value>) -> u64 {
    let text = serde_json::to_string(config).unwrap_or_default();
    text.len() as u64 + FILE_BYTES
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::MessageArchive::{LastResort, Preferred, Unsupported};
    use super::*;

    fn rooms(requires_max_bytes: bool, messages: MessageArchive) -> Vec<u64> {
        let size = StreamSize {
            reserved: 1200,
            stored: 1000,
            metadata: 10,
            usual_archive: 1100,
            is_in_memory: false,
            requires_max_bytes,
        };
        let smaller = size.smaller_forms(SizeLimit::Planned, messages);
        let forms = [UploadForm::default()].into_iter().chain(smaller);
        forms.map(|form| size.room(form)).collect()
    }

    #[test]
    fn a_block_archive_needs_room_beside_the_reservation() {
        assert_eq!(rooms(false, Unsupported), [2300, 1101, 1011]);
        assert_eq!(rooms(false, LastResort), [2300, 1101, 1011, 1200]);
        assert_eq!(rooms(true, Unsupported), [2300, 2101, 2011]);
        assert_eq!(rooms(true, Preferred), [2300, 1200, 2101, 2011]);
    }

    #[test]
    fn a_required_limit_is_lowered_without_evicting_messages() {
        let lifted = |is_required| {
            let mut config = json!({ "max_bytes": 1200, "discard": "old" });
            lift_size_limit(config.as_object_mut().unwrap(), 1000, is_required);
            config
        };
        assert_eq!(lifted(false), json!({ "max_bytes": -1, "discard": "old" }));
        assert_eq!(lifted(true), json!({ "max_bytes": 1001, "discard": "new" }));
    }
}
