//! Finds the messages that a copy has taken between the backup of its upstream and the accident.
//!
//! Suppose that the backup of ORDERS ends at 250, and ORDERS is deleted at 300 and created again. Its mirror has 251 to 300. Once the
//! new ORDERS has passed 300, the mirror goes on with messages of the new history, which are no part of the tail.

use super::entries::{CopiedEntry, CopyKind, UpstreamEntries};

/// Where the backup of an upstream ends.
#[derive(Debug, Clone, Copy)]
pub struct BackupEnd {
    pub sequence: u64,
    pub time_ns: Option<i64>,
    /// A later backup answers for what the copy has taken after this time.
    pub until_ns: i64,
    /// Whether the running upstream has another history than the backup.
    pub has_parted: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Tail {
    /// The messages that the running upstream lacks, in the order of both sequences.
    pub messages: Vec<TailMessage>,
    /// The first sequence at which the running upstream has another history than the copy.
    pub fork: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TailMessage {
    /// Its sequence in the copy.
    pub sequence: u64,
    /// Its sequence in the upstream.
    pub origin: u64,
}

impl Tail {
    /// The `running` upstream has to be read after the copy, so that only an accident puts the copy ahead.
    pub fn find(
        copied: &[CopiedEntry],
        kind: CopyKind,
        end: BackupEnd,
        running: &UpstreamEntries,
    ) -> Self {
        let mut tail = Self {
            messages: Vec::new(),
            fork: end.has_parted.then_some(0),
        };
        let mut position = end.sequence;
        for copy in copied
            .iter()
            .take_while(|copy| copy.time_ns <= end.until_ns)
        {
            // A source can have begun again, or have messages of a history from before the backup.
            if copy.origin <= position
                || !end.time_ns.is_none_or(|end_ns| copy.is_not_before(end_ns))
            {
                continue;
            }
            position = copy.origin;
            let current = running.at(copy.origin);
            if current.is_some_and(|current| copy.can_be_copy_of(current, kind)) {
                if tail.fork.is_some() {
                    break;
                }
                continue;
            }
            if current.is_some() || copy.origin > running.last_sequence {
                tail.fork.get_or_insert(copy.origin);
            }
            tail.messages.push(TailMessage {
                sequence: copy.sequence,
                origin: copy.origin,
            });
        }
        tail
    }
}
