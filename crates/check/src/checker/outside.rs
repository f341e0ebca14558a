//! Derives from a history what the backups and restores of other programs must contain.
//!
//! Nothing has read such a backup. It must have what was acknowledged before it began, and every message before the newest
//! one that it brought back. It may have more.

use std::collections::{BTreeMap, BTreeSet};

use super::index::{Backup, EventNumber, Fault, HistoryIndex, Restore, StreamIndex};
use super::stream_events::OutsideRestore;
use crate::history::{OBSERVED, OutsideOperation};
use lifeboat_archive::model::ConsumerPosition;

/// How late the state of a consumer may reach the replica that is backed up, and an advisory the history.
const LAG_US: u64 = 2_000_000;

impl<'a> HistoryIndex<'a> {
    /// Returns the first event at or after a time.
    fn event_at(&self, at_us: u64) -> EventNumber {
        let later = self.events.partition_point(|timed| timed.at_us < at_us);
        later.min(self.events.len().saturating_sub(1))
    }

    fn shortly_before(&self, event: EventNumber) -> EventNumber {
        self.event_at(self.events[event].at_us.saturating_sub(LAG_US))
    }

    /// Without a fault, the deletion of a stream is the disaster.
    fn add_first_disaster(&mut self, event: EventNumber) {
        if self.faults.is_empty() {
            self.faults.push(Fault {
                start_event: event,
                start_us: self.events[event].at_us,
                end_event: Some(event),
            });
        }
    }

    pub(super) fn add_outside(
        &mut self,
        number: EventNumber,
        name: &'a str,
        operation: &'a OutsideOperation,
    ) {
        match operation {
            OutsideOperation::Backup {
                backup,
                began_us,
                last_sequence,
            } => {
                let event = self.event_at(*began_us);
                let stream = self.stream(name);
                let last = (stream.acknowledged.iter()).rfind(|one| one.acked_event < event);
                let saved = Backup {
                    complete_before: None,
                    event,
                    last_sequence: last_sequence.unwrap_or(last.map_or(0, |one| one.sequence)),
                    consumers: &[],
                };
                stream.backups.insert(backup, saved);
            }
            OutsideOperation::Deletion => {
                self.stream(name).outside_deletion = Some(number);
                self.add_first_disaster(number);
            }
            OutsideOperation::Restore {
                backup,
                began_us,
                ended_us,
            } => {
                let start = self.event_at(*began_us);
                // A server can stop the stream before it has sent the advisory of its deletion.
                self.add_first_disaster(start);
                // The backup of an account can save consumers before its first stream.
                let backups = (self.streams.values()).filter_map(|one| one.backups.get(&**backup));
                let saved = backups.map(|backup| backup.event).min();
                let saved = saved.map(|event| self.shortly_before(event));
                let (deliveries_from, end) = (self.shortly_before(start), self.event_at(*ended_us));
                let stream = self.stream(name);
                let outside = OutsideRestore {
                    deliveries_from,
                    consumers: saved.map_or_else(Vec::new, |event| stream.ack_floors_at(event)),
                    last_sequence: 0,
                };
                stream.restores.push(Restore {
                    start,
                    end: Some(end),
                    backup,
                    outside: Some(outside),
                });
            }
        }
    }
}

impl StreamIndex<'_> {
    /// Returns for each consumer the sequence up to which it had acknowledged all messages before an event.
    fn ack_floors_at(&self, event: EventNumber) -> Vec<ConsumerPosition> {
        // An earlier restore has numbered the messages again.
        let starts = self.restores.iter().map(|restore| restore.start);
        let from = starts.filter(|start| *start < event).max().unwrap_or(0);
        // The highest acknowledged sequence, and the lowest other one.
        let mut bounds: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
        for delivery in &self.deliveries {
            let (highest, open) = bounds.entry(delivery.consumer).or_insert((0, u64::MAX));
            if !(from..event).contains(&delivery.event) {
                continue;
            }
            let (id, sequence) = (delivery.message.id.as_str(), delivery.message.sequence);
            let mut acks = self
                .acks
                .get(&(delivery.consumer, id))
                .into_iter()
                .flatten();
            match acks.any(|acked| (delivery.event..event).contains(acked)) {
                true => *highest = sequence.max(*highest),
                false => *open = sequence.min(*open),
            }
        }
        let floor = |(highest, open): (u64, u64)| highest.min(open.saturating_sub(1));
        let floors = bounds.into_iter();
        (floors.map(|(name, bounds)| ConsumerPosition::after(name, floor(bounds)))).collect()
    }

    /// Describes the backup from which another program restored the stream last.
    pub(super) fn outside_backup(&self) -> Option<String> {
        let last = self.restores.last().filter(|last| last.outside.is_some())?;
        Some(match last.backup {
            OBSERVED => String::from("its backup"),
            name => format!("backup `{name}`"),
        })
    }

    /// Finds the newest message that the last restore has brought back, if another program made it.
    pub(super) fn measure_outside_restore(&mut self) {
        let last = self.restores.last().filter(|last| last.outside.is_some());
        let Some(start) = last.map(|restore| restore.start) else {
            return;
        };
        let stored = self.replicas.values().flat_map(|replica| &replica.messages);
        let stored: BTreeSet<_> = stored.map(|one| (one.id.as_str(), one.sequence)).collect();
        // A sequence that is acknowledged again belongs to a new stream.
        let mut used = BTreeSet::new();
        let restored = self.acknowledged.iter().filter(|one| {
            used.insert(one.sequence)
                && one.acked_event < start
                && stored.contains(&(one.id, one.sequence))
        });
        let newest = restored.map(|one| one.sequence).max().unwrap_or(0);
        let last = self.restores.last_mut();
        if let Some(outside) = last.and_then(|restore| restore.outside.as_mut()) {
            outside.last_sequence = newest;
        }
    }
}
