//! What a power failure may lose: whatever was written since the servers last had to sync.
//!
//! The history has the `sync_interval` that the servers report, and the syncs of steps. Without root, the steps `copy_disk`
//! and `roll_back` emulate lost writes.

use std::collections::BTreeMap;

use super::events::{EventNumber, events_before};
use crate::history::{DiskEvent, Event, TimedEvent};

/// The default `sync_interval` of servers.
const DEFAULT_INTERVAL_US: u64 = 120_000_000;
/// How long a sync may take. The next interval begins after it.
const SYNC_TAKES_US: u64 = 5_000_000;

#[derive(Debug, Default)]
pub(crate) struct PowerIndex<'a> {
    /// The `sync_interval` of each node.
    intervals: BTreeMap<&'a str, u64>,
    /// When the disk of each node was last synced.
    synced_us: BTreeMap<&'a str, u64>,
    pub(crate) failures: Vec<PowerFailure>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct PowerFailure {
    /// The first event whose writes may be unsynced. Not set if the servers sync every write.
    pub(crate) unsynced_from: Option<EventNumber>,
    pub(crate) start: EventNumber,
    /// When the servers had stopped.
    pub(crate) end: EventNumber,
}

impl<'a> PowerIndex<'a> {
    pub(crate) fn add(
        &mut self,
        events: &[TimedEvent],
        number: EventNumber,
        nodes: &'a [String],
        what: DiskEvent,
    ) {
        let with = |time: u64| nodes.iter().map(move |node| (node.as_str(), time));
        match what {
            DiskEvent::SyncInterval(interval) => self.intervals.extend(with(interval)),
            DiskEvent::Synced(at_us) => self.synced_us.extend(with(at_us)),
            DiskEvent::PowerOff => {
                let now = events[number].at_us;
                let since = nodes.iter();
                let since = since.filter_map(|node| self.unsynced_since(node, now));
                let mut later = events[number..].iter();
                let end = later.position(|timed| {
                    matches!(
                        timed.event,
                        Event::FaultInjected { .. } | Event::StepFinished { .. }
                    )
                });
                self.failures.push(PowerFailure {
                    unsynced_from: since.min().map(|at_us| events_before(events, at_us)),
                    start: number,
                    end: end.map_or(EventNumber::MAX, |end| number + end),
                });
            }
        }
    }

    /// Returns the start of the first power failure that can have lost a message.
    pub(crate) fn first_after(&self, sent: EventNumber) -> Option<EventNumber> {
        Some(self.failures.iter().find(|one| sent < one.end)?.start)
    }

    /// Returns the time from which on the writes of a node may be unsynced.
    fn unsynced_since(&self, node: &str, now_us: u64) -> Option<u64> {
        // A node that was added later has the configuration of the others.
        let interval = (self.intervals.get(node)).or_else(|| self.intervals.values().max());
        let interval = interval.copied().unwrap_or(DEFAULT_INTERVAL_US);
        let due = now_us.saturating_sub(interval.saturating_add(SYNC_TAKES_US));
        (interval > 0).then(|| due.max(self.synced_us.get(node).copied().unwrap_or(0)))
    }
}
