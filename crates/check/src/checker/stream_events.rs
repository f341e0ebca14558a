//! What the index of a history keeps of the events of a stream.

use crate::history::PubAck;
use lifeboat_archive::model::{ConsumerPosition, Digest, Fingerprint};

/// The number of an event in its history. Checkers compare these numbers to order events.
pub(crate) type EventNumber = usize;

/// The promotion of a mirror.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Promotion {
    /// The last sequence that the mirror had received.
    pub(crate) last_sequence: u64,
}

/// A message that a publisher sent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SentMessage<'a> {
    pub(crate) subject: &'a str,
    pub(crate) headers: Digest,
    pub(crate) payload: Digest,
    pub(crate) event: EventNumber,
    pub(crate) at_us: u64,
}

/// A message that the stream acknowledged. The server stored it between `sent_event` and `acked_event`.
#[derive(Debug, Clone, Copy)]
pub struct AckedMessage<'a> {
    pub(crate) id: &'a str,
    pub(crate) ack: &'a PubAck,
    pub(crate) sequence: u64,
    pub(crate) sent_event: EventNumber,
    pub(crate) sent_at_us: u64,
    pub(crate) acked_event: EventNumber,
    pub acked_at_us: u64,
}

/// A publish by a client in a region.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RegionalPublish {
    pub(crate) sent_at_us: u64,
    pub(crate) ended_at_us: u64,
    pub(crate) is_acknowledged: bool,
}

/// A delivery of a message to a consumer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Delivery<'a> {
    pub(crate) consumer: &'a str,
    pub(crate) message: &'a Fingerprint,
    pub(crate) event: EventNumber,
}

/// A backup of a stream.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Backup<'a> {
    pub(crate) event: EventNumber,
    /// It must have what was acknowledged before this event, whatever its last sequence is.
    pub(crate) complete_before: Option<EventNumber>,
    pub(crate) last_sequence: u64,
    pub(crate) consumers: &'a [ConsumerPosition],
}

/// A restore from a backup. If the stream exists, it works until the restore replaces it.
#[derive(Debug, Clone)]
pub(crate) struct Restore<'a> {
    pub(crate) start: EventNumber,
    /// Not set if the restore did not finish.
    pub(crate) end: Option<EventNumber>,
    /// The name of the backup.
    pub(crate) backup: &'a str,
    /// Set if another program made it.
    pub(crate) outside: Option<OutsideRestore>,
}

/// What follows from a restore by another program.
#[derive(Debug, Clone)]
pub(crate) struct OutsideRestore {
    /// Restored consumers may deliver messages from this event on.
    pub(super) deliveries_from: EventNumber,
    /// The earliest correct positions of the restored consumers.
    pub(super) consumers: Vec<ConsumerPosition>,
    /// The newest sequence that it is known to have brought back.
    pub(super) last_sequence: u64,
}

/// The replica of a stream on one node.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Replica<'a> {
    pub messages: Vec<&'a Fingerprint>,
    pub defects: &'a [String],
    /// Whether all messages of the replica are in the history.
    pub is_complete: bool,
    /// Why the replica could not be read.
    pub unreadable: Option<&'a str>,
    pub read_at_us: u64,
    /// The state that the server reported, for a replica that cannot be read from disk.
    pub reported: Option<ReplicaState>,
}

/// The number of messages of a replica, and its first and last sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaState {
    pub messages: u64,
    pub first: u64,
    pub last: u64,
}

/// The position of a consumer at the end of a drill.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FinalPosition<'a> {
    pub(crate) position: &'a ConsumerPosition,
    /// Number of messages that were not delivered.
    pub(crate) undelivered: u64,
    /// Last sequence of the stream at that moment.
    pub(crate) last_sequence: u64,
}
