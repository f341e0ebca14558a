//! What the index of a history keeps of the events of a stream.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Map, Value};

use crate::history::{AppPublish, ConsumerState, TimedEvent};
use lifeboat_model::internal::{ConsumerPosition, Digest, Fingerprint};

/// The number of an event in its history. Checkers compare these numbers to order events.
pub(crate) type EventNumber = usize;

/// The configuration of a stream or consumer.
pub(crate) type Config = Map<String, Value>;

/// A message that a publisher sent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SentMessage<'a> {
    pub(crate) subject: &'a str,
    pub(crate) headers: Digest,
    pub(crate) payload: Digest,
    pub(crate) event: EventNumber,
    pub(crate) at_us: u64,
}

/// Identifies a message wherever it is stored or delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key<'a> {
    /// The id of a message of the workload.
    Id(&'a str),
    /// The event that recorded a message of an application or of the initial backup.
    Recorded(EventNumber),
    /// The sequence and payload of a message whose publish was not recorded.
    Foreign(u64, Digest),
}

impl Key<'_> {
    /// The id of a message of the workload, or else its subject.
    pub(crate) fn name(self, message: &Fingerprint) -> &str {
        match self {
            Self::Id(_) => &message.id,
            Self::Recorded(_) | Self::Foreign(..) => &message.subject,
        }
    }
}

/// Where a message comes from.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Client<'a> {
    Workload,
    App(&'a str, &'a AppPublish),
    /// The backup with which the stream starts.
    Initial {
        message: &'a Fingerprint,
        /// Its age when it was recorded.
        age_us: u64,
        ttl: Option<&'a str>,
    },
}

/// A message of any client that the stream acknowledged. The server stored it between `sent_event` and `acked_event`.
#[derive(Debug, Clone, Copy)]
pub struct AckedMessage<'a> {
    pub(crate) key: Key<'a>,
    pub(crate) client: Client<'a>,
    /// Empty if it has none.
    pub(crate) id: &'a str,
    pub(crate) subject: &'a str,
    pub(crate) sequence: u64,
    /// The promoted mirror that acknowledged it in place of the stream.
    pub(crate) acked_by: Option<&'a str>,
    pub(crate) domain: Option<&'a str>,
    pub(crate) sent_event: EventNumber,
    pub(crate) sent_at_us: u64,
    pub(crate) acked_event: EventNumber,
    pub acked_at_us: u64,
}

impl<'a> AckedMessage<'a> {
    /// A message of the workload that counts as sent and acknowledged at one event.
    pub(crate) fn at(
        event: EventNumber,
        at_us: u64,
        id: &'a str,
        subject: &'a str,
        sequence: u64,
    ) -> Self {
        Self {
            key: Key::Id(id),
            client: Client::Workload,
            id,
            subject,
            sequence,
            acked_by: None,
            domain: None,
            sent_event: event,
            sent_at_us: at_us,
            acked_event: event,
            acked_at_us: at_us,
        }
    }

    pub(crate) fn is_of_workload(&self) -> bool {
        matches!(self.client, Client::Workload)
    }

    pub(crate) fn is_initial(&self) -> bool {
        matches!(self.client, Client::Initial { .. })
    }

    pub(crate) fn app(&self) -> Option<(&'a str, &'a AppPublish)> {
        let Client::App(app, publish) = self.client else {
            return None;
        };
        Some((app, publish))
    }

    /// The id of a message of the workload, or else its subject.
    pub(crate) fn name(&self) -> &'a str {
        if self.is_of_workload() {
            self.id
        } else {
            self.subject
        }
    }

    /// Whether this stream assigned its sequence when it acknowledged it.
    pub(crate) fn has_new_sequence(&self) -> bool {
        self.acked_by.is_none() && self.app().is_none_or(|(_, publish)| !publish.is_duplicate)
    }

    /// The greatest age that it can have had at a time.
    pub(crate) fn age_us(&self, at_us: u64) -> u64 {
        let earlier = match self.client {
            Client::Initial { age_us, .. } => age_us,
            Client::Workload | Client::App(..) => 0,
        };
        at_us
            .saturating_sub(self.sent_at_us)
            .saturating_add(earlier)
    }
}

/// A publish without a response.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UnknownPublish<'a> {
    /// Set for a message of the workload.
    pub(crate) id: Option<&'a str>,
    /// Not set if the server changes it.
    pub(crate) payload: Option<Digest>,
    pub(crate) sent_at_us: u64,
    /// When its client stopped waiting, or had no connection left.
    pub(crate) ended_event: EventNumber,
}

/// The messages of applications and of the initial backup whose size is recorded.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sizes {
    /// The sequences that they account for.
    pub(crate) sequences: u64,
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
    /// No message is larger.
    pub(crate) largest: u64,
}

impl Sizes {
    pub(super) fn add(&mut self, sequences: u64, messages: u64, bytes: u64) {
        self.sequences = self.sequences.saturating_add(sequences);
        self.messages += messages;
        self.bytes = self.bytes.saturating_add(bytes);
        self.largest = self.largest.max(bytes);
    }
}

/// A publish by a client in a region.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RegionalPublish {
    pub(crate) sent_at_us: u64,
    pub(crate) ended_at_us: u64,
    pub(crate) is_acknowledged: bool,
}

/// A delivery to the workload.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Delivery<'a> {
    pub(crate) consumer: &'a str,
    pub(crate) message: &'a Fingerprint,
    pub(crate) attempt: u64,
    pub(crate) event: EventNumber,
}

impl fmt::Display for Delivery<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Fingerprint { id, sequence, .. } = self.message;
        write!(f, "{id} at sequence {sequence} to {}", self.consumer)
    }
}

/// A backup of a stream.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Backup<'a> {
    pub(crate) event: EventNumber,
    /// It was finished at this event. Not set if only its start was announced.
    pub(crate) end: Option<EventNumber>,
    /// It must have what was acknowledged before this event, whatever its last sequence is.
    pub(crate) complete_before: Option<EventNumber>,
    /// Whether it was exported from a repository.
    pub(crate) is_point: bool,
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
    pub(crate) deliveries_from: EventNumber,
    /// The backup has the acknowledgements from before this event. Not set if no backup is known.
    pub(crate) saved: Option<EventNumber>,
    pub(crate) evidence: RestoreEvidence,
}

/// What shows that another program has restored a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RestoreEvidence {
    /// The servers announced it, or could not be heard.
    Announced,
    /// The command can have replaced files.
    Files,
    /// It only stopped or started servers, as far as the drill has seen.
    Restart,
    Nothing,
    /// It has restored other streams. This one was due too, because a step had deleted it or its messages.
    Omitted,
}

/// A declared stream between two restores.
#[derive(Debug)]
pub(crate) struct Recovered<'a> {
    pub(crate) event: EventNumber,
    /// How it and its consumers differed from the intended ones.
    pub(crate) differences: &'a [String],
    pub(crate) consumers: &'a BTreeMap<String, ConsumerState>,
}

impl Restore<'_> {
    pub(crate) fn evidence(&self) -> RestoreEvidence {
        (self.outside.as_ref()).map_or(RestoreEvidence::Announced, |one| one.evidence)
    }
}

/// The replica of a stream on one node.
#[derive(Debug, Default)]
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

impl Replica<'_> {
    /// Returns the state of the messages in the history.
    pub fn stored_state(&self) -> ReplicaState {
        let sequence =
            |message: Option<&&Fingerprint>| message.map_or(0, |message| message.sequence);
        ReplicaState {
            messages: self.messages.len() as u64,
            first: sequence(self.messages.first()),
            last: sequence(self.messages.last()),
        }
    }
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

/// Returns the number of events before a time, which is that of the first one at or after it.
pub(super) fn events_before(events: &[TimedEvent], at_us: u64) -> EventNumber {
    events.partition_point(|timed| timed.at_us < at_us)
}
