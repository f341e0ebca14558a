//! The lives of a stream. A restore, a wipe, a rollback, a power failure or a new creation ends one, and begins the next with
//! a part of its messages.
//!
//! Each of these states what it keeps of the previous life. A sequence that is assigned again proves that it kept less.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::checker::index::{AckedMessage, EventNumber, HistoryIndex, Key, Restore, StreamIndex};
use crate::history::LossScope;

const NEVER: EventNumber = EventNumber::MAX;
/// How far the times of a history can differ from those of a server on the same machine.
pub(super) const CLOCK_ERROR_NS: i64 = 100_000_000;

/// The state that an acknowledged message has to be in. The worst outcome of its lives counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ExpectedState {
    /// All replicas store the message.
    Stored,
    /// It was written or deleted while a life ended, or nothing has read the backup. It can be stored or not.
    Any,
    /// The message is lost, as the scenario expects.
    Lost,
    /// A step purged or deleted the message, so no replica stores it.
    Deleted,
}

/// A change that a server made between two events: a message, an object, a deletion or an acknowledgement.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Write {
    sent: EventNumber,
    confirmed: EventNumber,
    sequence: Option<u64>,
}

impl Write {
    /// A change without a sequence, which was recorded after its confirmation.
    pub(crate) fn at(event: EventNumber) -> Self {
        Self {
            sent: event,
            confirmed: event,
            sequence: None,
        }
    }

    pub(crate) fn of(message: &AckedMessage<'_>) -> Self {
        Self {
            sent: message.sent_event,
            confirmed: message.acked_event,
            sequence: Some(message.sequence),
        }
    }
}

/// How a life begins.
#[derive(Debug, Clone, Default)]
struct Life {
    /// The loss that a scenario has to expect for it. Otherwise the life has to keep everything.
    scope: Option<LossScope>,
    /// When the previous life began to end.
    start: EventNumber,
    /// What is sent from this event on belongs to this life.
    from: EventNumber,
    /// If a step numbers the messages again: the event until which it does.
    renumbers_until: Option<EventNumber>,
    /// It starts with the stream as it was at this event.
    saved_at: EventNumber,
    /// It has what was confirmed before this event.
    saved_before: EventNumber,
    /// It also has the messages up to this sequence that were confirmed before this event.
    saved_sequence: (u64, EventNumber),
    /// It lacks the rest of what was sent and confirmed between these events.
    lost: Range<EventNumber>,
    /// If nothing has read its backup: the lowest sequence that it is known to have assigned itself.
    first_own: Option<u64>,
}

impl Life {
    /// What it keeps of an earlier write.
    fn keeps(&self, write: Write) -> ExpectedState {
        let (last, until) = self.saved_sequence;
        let is_in_backup = match write.sequence {
            Some(sequence) => sequence <= last && write.confirmed < until,
            None => write.confirmed < self.saved_at.min(until),
        };
        if is_in_backup || write.confirmed < self.saved_before {
            ExpectedState::Stored
        } else if self.lost.start <= write.sent && write.confirmed < self.lost.end {
            ExpectedState::Lost
        } else {
            ExpectedState::Any
        }
    }

    /// A life that starts with nothing.
    fn empty(start: EventNumber, from: EventNumber) -> Self {
        Self {
            start,
            from,
            lost: 0..start,
            ..Self::default()
        }
    }
}

/// The proof that a stream had lost its end: it assigned a sequence again.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Restart {
    /// When the first such message was sent.
    pub(crate) event: EventNumber,
    /// The stream had no message from this sequence on.
    sequence: u64,
    /// It had to have those up to this one.
    pub(crate) highest: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Lives {
    /// All but the first one, in the order of their starts.
    later: Vec<Life>,
    scope: Option<LossScope>,
    restarts: Vec<Restart>,
}

impl Lives {
    /// `stored` has the messages that the stream stores at their acknowledged sequences.
    pub(crate) fn new(
        lost: LossScope,
        index: &HistoryIndex<'_>,
        stream: &StreamIndex<'_>,
        stored: &dyn Fn(&AckedMessage<'_>) -> bool,
    ) -> Self {
        let restores = stream.restores.iter();
        let mut later: Vec<_> = restores
            .map(|restore| restored(index, stream, restore, stored))
            .collect();
        later.extend(stream.delete_events.iter().map(|&event| Life {
            renumbers_until: Some(event + 1),
            ..Life::empty(event, event)
        }));
        later.extend(stream.failed_back.map(|event| Life {
            renumbers_until: Some(event + 1),
            saved_at: event,
            saved_before: NEVER,
            ..Life::empty(event, event)
        }));
        later.extend(index.faults.last().map(|fault| Life {
            scope: Some(LossScope::BeforeFault),
            ..Life::empty(fault.start_event, fault.end_event.unwrap_or(NEVER))
        }));
        later.extend(index.last_rollback().map(|(snapshot, start)| Life {
            scope: Some(LossScope::AfterCopy),
            saved_at: snapshot.start,
            saved_before: snapshot.start,
            lost: snapshot.end..start,
            ..Life::empty(start, start + 1)
        }));
        later.extend(index.power.failures.iter().map(|failure| Life {
            scope: Some(LossScope::Unsynced),
            saved_at: failure.start,
            saved_before: failure.unsynced_from.unwrap_or(NEVER),
            lost: 0..0,
            ..Life::empty(failure.start, failure.end)
        }));
        later.sort_by_key(|life| life.start);
        let mut lives = Self {
            later,
            scope: Some(lost),
            restarts: Vec::new(),
        };
        // A mirror or standby that replaces a stream gives its messages other sequences.
        if !stream.has_tail && stream.copied_after.is_none() {
            lives.find_restarts(stream, stored);
        }
        lives
    }

    /// Follows a write backwards through the lives that began before `until`, each from the backup or disk of the previous.
    fn follow(
        &self,
        write: Write,
        mut until: EventNumber,
        counts: impl Fn(&Life) -> bool,
    ) -> ExpectedState {
        let mut state = ExpectedState::Stored;
        for life in self.later.iter().rev().filter(|life| counts(life)) {
            if life.start >= until {
                continue;
            } else if write.sent >= life.from {
                break;
            }
            (state, until) = (state.max(life.keeps(write)), life.saved_at);
        }
        state
    }

    /// The state of a write at an event, after the losses that the scenario expects.
    pub(crate) fn state_at(&self, write: Write, event: EventNumber) -> ExpectedState {
        self.follow(write, event, |life| life.scope == self.scope)
    }

    /// The same for a message at the end of the drill.
    pub(crate) fn state(&self, message: &AckedMessage<'_>) -> ExpectedState {
        self.state_at(Write::of(message), NEVER)
    }

    /// Whether a message still had its sequence at an event, whatever the scenario expects.
    pub(crate) fn numbering_at(&self, write: Write, event: EventNumber) -> ExpectedState {
        self.follow(write, event, |life| life.renumbers_until.is_some())
    }

    /// Whether a disk that the scenario lets lose writes may have undone a change before `until`.
    pub(crate) fn is_rolled_back(&self, change: EventNumber, until: EventNumber) -> bool {
        matches!(self.scope, Some(LossScope::AfterCopy | LossScope::Unsynced))
            && self.state_at(Write::at(change), until) != ExpectedState::Stored
    }

    /// Whether the sequences show that the backup of another program lacked a message.
    pub(crate) fn is_left_out(&self, message: &AckedMessage<'_>) -> bool {
        self.later.iter().any(|life| {
            let (saved, original_end) = life.saved_sequence;
            let is_of_other_life = original_end < message.sent_event && message.sequence <= saved;
            message.acked_event < life.from
                && life
                    .first_own
                    .is_some_and(|own| own <= message.sequence || is_of_other_life)
        })
    }

    /// Whether a step restored the stream or created it again between two events.
    pub(crate) fn is_renumbered(&self, from: EventNumber, to: EventNumber) -> bool {
        let mut lives = self.later.iter();
        lives.any(|life| life.start < to && life.renumbers_until.is_some_and(|end| from < end))
    }

    /// Whether the stream has assigned a sequence again whose message it had to keep.
    pub(crate) fn has_restarted(&self) -> bool {
        !self.restarts.is_empty()
    }

    /// Returns the proof that the stream no longer had a message. What happened afterwards does not explain its absence.
    pub(crate) fn restart_after(&self, message: &AckedMessage<'_>) -> Option<Restart> {
        let mut restarts = self.restarts.iter().copied();
        restarts.find(|one| message.acked_event < one.event && one.sequence <= message.sequence)
    }

    /// Compares the sequence of each new message with those that the stream had to have when it was sent.
    fn find_restarts(
        &mut self,
        stream: &StreamIndex<'_>,
        stored: &dyn Fn(&AckedMessage<'_>) -> bool,
    ) {
        let mut known: BTreeSet<Key<'_>> = BTreeSet::new();
        let acked: Vec<_> = (stream.acknowledged.iter())
            .filter(|one| known.insert(one.key) && one.has_new_sequence())
            .filter(|one| self.state(one) == ExpectedState::Stored || stored(one))
            .collect();
        let sent = acked.iter().map(|one| (one.sent_event, one.sequence));
        let next = stream
            .bounds
            .map(|(_, last)| (NEVER, last.saturating_add(1)));
        let mut sent: Vec<_> = sent.chain(next).collect();
        sent.sort_unstable();
        let (mut earlier, mut highest, mut since) = (acked.iter().peekable(), 0, 0);
        for (event, sequence) in sent {
            while let Some(one) = earlier.next_if(|one| one.acked_event < event) {
                highest = highest.max(if one.sent_event >= since {
                    one.sequence
                } else {
                    0
                });
            }
            if sequence <= highest {
                self.restarts.push(Restart {
                    event,
                    sequence,
                    highest,
                });
                (highest, since) = (0, event);
            } else if let Some(last) = self.restarts.last_mut() {
                // Concurrent messages arrive in any order.
                last.sequence = last.sequence.min(sequence);
            }
        }
    }
}

/// Returns the life that a restore begins.
fn restored(
    index: &HistoryIndex<'_>,
    stream: &StreamIndex<'_>,
    restore: &Restore<'_>,
    stored: &dyn Fn(&AckedMessage<'_>) -> bool,
) -> Life {
    let (start, finished) = (restore.start, restore.end.unwrap_or(NEVER));
    let unknown = Life {
        renumbers_until: Some(finished),
        lost: 0..0,
        ..Life::empty(start, finished)
    };
    let Some(backup) = stream.backups.get(restore.backup) else {
        return unknown;
    };
    let starts = || stream.restores.iter().map(|one| one.start);
    let is_last = starts().all(|other| other <= start);
    let previous = starts().filter(|other| *other < start).max().unwrap_or(0);
    let deletions = || stream.delete_events.iter().copied();
    let deletion =
        deletions().rfind(|event| (previous.max(backup.event)..finished).contains(event));
    // A fault can end the stream that was backed up. Until it is deleted, an empty stream of the same name can accept
    // messages. Their sequences must not be compared with those of the backup.
    let fault = (index.faults.iter()).find(|fault| fault.start_event > backup.event);
    let ends = deletions()
        .chain(starts())
        .filter(|event| *event > backup.event);
    let original_end = ends.chain(fault.and_then(|fault| fault.end_event)).min();
    let original_end = original_end.unwrap_or(start);
    let mut life = Life {
        scope: Some(LossScope::AfterBackup),
        // A later backup can have taken its name.
        saved_at: if backup.event <= start {
            backup.event
        } else {
            0
        },
        saved_before: backup.complete_before.unwrap_or(0).min(original_end),
        saved_sequence: (backup.last_sequence, original_end),
        ..unknown
    };
    if restore.outside.is_some() {
        // Nothing has read the backup. It has every message before the newest one that came back, and may have more.
        let listings = stream.timeline.listings();
        let listed = listings
            .filter(|listing| finished <= listing.requested)
            .map(|listing| listing.inventory);
        // Servers up to 2.14 save their index last, so it can end with a message that the backup lacks.
        let ends: BTreeMap<_, _> = (listed.clone())
            .filter(|inventory| !inventory.lacks(inventory.last_sequence))
            .filter_map(|inventory| Some((inventory.last_sequence, inventory.last_time_ns?)))
            .collect();
        let was_last = |one: &AckedMessage<'_>| {
            let times = index
                .wall_time_ns(one.sent_at_us)
                .zip(index.wall_time_ns(one.acked_at_us));
            (ends.get(&one.sequence).zip(times)).is_some_and(|(own, (sent, acked))| {
                one.has_new_sequence()
                    && (sent.saturating_sub(CLOCK_ERROR_NS)..=acked.saturating_add(CLOCK_ERROR_NS))
                        .contains(own)
            })
        };
        let mut used = BTreeSet::new();
        let restored = (stream.acknowledged.iter()).filter(|one| {
            is_last
                && one.acked_event < start
                && used.insert(one.sequence)
                && (stored(one) || was_last(one))
        });
        let newest = restored.map(|one| one.sequence).max().unwrap_or(0);
        life.saved_sequence.0 = backup.last_sequence.max(newest);
        let own = (stream.acknowledged.iter())
            .filter(|one| finished <= one.sent_event && one.has_new_sequence());
        let listed = listed.map(|inventory| inventory.last_sequence.saturating_add(1));
        life.first_own = (own.map(|one| one.sequence).chain(listed).min()).filter(|_| is_last);
    } else if is_last || restore.end.is_some() {
        // Without a deletion, the old stream accepts messages until the restore has replaced it.
        life.lost = 0..deletion.unwrap_or(start);
        life.from = deletion.map_or(finished, |_| start);
    }
    life
}
