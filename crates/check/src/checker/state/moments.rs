//! The moments at which a message is known to be gone. Its reason has to be older, so later writes and limits hide no loss.

use super::lives::{ExpectedState, Restart, Write};
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber, Listing, Occasion, Report, Response};
use crate::history::Inventory;

pub(crate) const END: EventNumber = EventNumber::MAX;

/// What is known of a stream at a moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment<'a> {
    /// What clients did from this event on came later.
    pub(super) until: EventNumber,
    /// The stream can have evicted the messages before the first of these sequences, for those up to the second.
    pub(super) bounds: Option<(u64, u64)>,
    /// What its leader reported.
    pub(super) inventory: Option<&'a Inventory>,
    /// Whether requests can have had their effect before they were recorded.
    pub(super) has_open_requests: bool,
}

/// A report that lacks a message.
pub(super) struct Disappearance<'a> {
    pub(super) moment: Moment<'a>,
    /// The steps that recorded their deletions before this event can have caused it.
    pub(super) steps_until: EventNumber,
    /// Otherwise, the report can have come from a new leader that was still behind.
    pub(super) is_certain: bool,
}

/// What a report says about a message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Testimony {
    Listed,
    Absent,
    /// A new leader can lack the stream or its end for a moment.
    Doubtful,
    Silent,
}

impl From<Restart> for Moment<'_> {
    fn from(restart: Restart) -> Self {
        Self {
            until: restart.event,
            bounds: Some((restart.highest, restart.highest)),
            inventory: None,
            has_open_requests: false,
        }
    }
}

impl<'a> StreamCheck<'a> {
    pub(crate) fn end(&self) -> Moment<'a> {
        Moment {
            until: END,
            bounds: self.bounds(),
            inventory: None,
            has_open_requests: false,
        }
    }

    /// Whether the scenario allows nothing to undo a change.
    pub(crate) fn must_keep(&self, change: EventNumber) -> bool {
        self.state.lives.state_at(Write::at(change), END) == ExpectedState::Stored
    }

    /// Whether an event belongs to the last life.
    pub(super) fn is_in_last_life(&self, event: EventNumber) -> bool {
        !self.state.lives.is_renumbered(event, END) && self.must_keep(event)
    }

    /// The first listing of the last life.
    pub(super) fn first_current_listing(&self) -> Option<Listing<'a>> {
        let mut listings = self.stream.timeline.listings();
        listings.find(|listing| self.is_in_last_life(listing.requested))
    }

    /// The highest sequence that the stream had during the backup of its last life. While a backup runs, the stream evicts
    /// messages for newer ones that the backup can lack.
    pub(super) fn highest_saved_sequence(&self) -> u64 {
        let Some(restore) = self.stream.restores.last() else {
            return 0;
        };
        let end = self.stream.restored_backup().and_then(|backup| backup.end);
        let messages = self.stream.acknowledged.iter();
        let sent = messages.filter(|message| message.sent_event < end.unwrap_or(restore.start));
        sent.map(|message| message.sequence).max().unwrap_or(0)
    }

    /// Follows a message through the timeline. Returns the first report that certainly lacks it, and then an earlier one that
    /// may.
    pub(super) fn disappearances_of(&self, message: &AckedMessage<'_>) -> Vec<Disappearance<'a>> {
        let stream = self.stream;
        if !message.has_new_sequence()
            || stream.has_tail
            || stream.is_after_promotion(message.sequence)
        {
            return Vec::new();
        }
        let reports = stream.timeline.reports.iter();
        let mut certain = None;
        let mut doubtful = None;
        for report in reports.filter(|report| self.is_binding(report, message)) {
            match self.testimony(report, message) {
                Testimony::Absent => {
                    certain = Some(self.disappearance(report, true));
                    break;
                }
                Testimony::Doubtful => doubtful = doubtful.or(Some(report)),
                Testimony::Listed => doubtful = None,
                Testimony::Silent => {}
            }
        }
        let doubtful = doubtful.map(|report| self.disappearance(report, false));
        certain.into_iter().chain(doubtful).collect()
    }

    /// Whether a report had to list a message, and nothing can have brought the message back afterwards.
    fn is_binding(&self, report: &Report<'_>, message: &AckedMessage<'_>) -> bool {
        let (stream, lives) = (self.stream, &self.state.lives);
        if report.requested <= message.acked_event {
            return false;
        }
        match report.occasion {
            Occasion::Command => self.is_in_last_life(report.requested) && !stream.is_deleted(),
            // Tests clean up at their end, so the life before a deletion counts too.
            Occasion::Pause => {
                let mut ends = stream
                    .restores
                    .iter()
                    .map(|restore| restore.end.unwrap_or(END));
                // Without its configuration, any limit can have removed a message.
                stream.config().is_some()
                    && stream.outside_deletion.is_none()
                    && lives.state(message) == ExpectedState::Stored
                    && lives.numbering_at(Write::of(message), report.received)
                        == ExpectedState::Stored
                    && ends.all(|end| end <= report.requested)
                    && self
                        .index
                        .rollback
                        .is_none_or(|(start, _)| start <= report.requested)
            }
        }
    }

    fn testimony(&self, report: &Report<'_>, message: &AckedMessage<'_>) -> Testimony {
        match report.response {
            Response::Listed(inventory) if inventory.lacks(message.sequence) => Testimony::Absent,
            Response::Listed(inventory) if message.sequence <= inventory.last_sequence => {
                Testimony::Listed
            }
            Response::Listed(_) if self.state.lives.restart_after(message).is_some() => {
                Testimony::Absent
            }
            // A runbook can be halfway through its work.
            _ if report.occasion == Occasion::Command => Testimony::Silent,
            Response::Listed(_) if self.stream_rules.replicas == 1 => Testimony::Absent,
            Response::Listed(_) if self.reaches_later(message, report.received) => {
                Testimony::Silent
            }
            Response::Listed(_) | Response::NotFound => Testimony::Doubtful,
            Response::TimedOut => Testimony::Silent,
        }
    }

    /// Whether the stream had the sequence of a message after an event. A report with an earlier end then came from a deposed
    /// leader.
    fn reaches_later(&self, message: &AckedMessage<'_>, event: EventNumber) -> bool {
        let listings = self
            .stream
            .timeline
            .reports
            .iter()
            .filter_map(Report::listing);
        let ends = listings.map(|listing| (listing.received, listing.inventory.last_sequence));
        let mut ends = ends.chain(self.bounds().map(|(_, last)| (END, last)));
        ends.any(|(later, last)| {
            event < later
                && message.sequence <= last
                && !self.state.lives.is_renumbered(event, later)
        })
    }

    fn disappearance(&self, report: &Report<'a>, is_certain: bool) -> Disappearance<'a> {
        let inventory = report.listing().map(|listing| listing.inventory);
        let bounds = inventory.map(|inventory| {
            let first = inventory
                .ranges
                .first()
                .map_or(u64::MAX, |(first, _)| *first);
            (first, inventory.last_sequence.max(self.state.highest_saved))
        });
        Disappearance {
            moment: Moment {
                until: report.received,
                bounds,
                inventory,
                has_open_requests: true,
            },
            // A step records its deletion when it ends.
            steps_until: match report.occasion {
                Occasion::Command => self.index.next_step_after(report.received),
                Occasion::Pause => report.received,
            },
            is_certain,
        }
    }
}
