//! Dates a backup that was exported from a repository. It shows the stream at the time of its point, not of the export.

use super::events::{EventNumber, events_before};
use super::stream::StreamIndex;
use crate::history::{ClientEvent, TimedEvent};

impl<'a> StreamIndex<'a> {
    pub(crate) fn add_client_event(
        &mut self,
        events: &[TimedEvent],
        number: EventNumber,
        what: &'a ClientEvent,
    ) {
        self.clients.add(number, what);
        if let ClientEvent::Removed(removal) = what {
            self.removals.add(number, removal);
        }
        if let ClientEvent::PointExported {
            backup,
            began_us_ago,
            ended_us_ago,
        } = what
            && let Some(backup) = self.backups.get_mut(backup.as_str())
        {
            let first_after = |ago: u64| {
                let at_us = events[number].at_us.saturating_sub(ago);
                events_before(&events[..number], at_us)
            };
            backup.is_point = true;
            backup.event = first_after(*ended_us_ago).saturating_sub(1);
            backup.complete_before =
                began_us_ago.map(|ago| first_after(ago.saturating_add(CLOCK_ERROR_US)));
        }
    }
}

/// How late the export may have been recorded.
const CLOCK_ERROR_US: u64 = 100_000;
