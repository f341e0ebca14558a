//! What the servers reported of one stream while the drill ran, in the order of their responses.

use super::events::EventNumber;
use crate::history::Inventory;

/// Why the drill asked for the messages of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// Another program was about to run, or had changed the stream.
    Command,
    /// A lab was between two steps.
    Pause,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Response<'a> {
    Listed(&'a Inventory),
    NotFound,
    TimedOut,
}

/// The state of a stream at an instant between two events.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Report<'a> {
    pub(crate) requested: EventNumber,
    pub(crate) received: EventNumber,
    pub(crate) occasion: Occasion,
    pub(crate) response: Response<'a>,
}

/// A report that lists the messages.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Listing<'a> {
    pub(crate) requested: EventNumber,
    pub(crate) received: EventNumber,
    pub(crate) inventory: &'a Inventory,
}

impl<'a> Report<'a> {
    pub(crate) fn listing(&self) -> Option<Listing<'a>> {
        let Response::Listed(inventory) = self.response else {
            return None;
        };
        Some(Listing {
            requested: self.requested,
            received: self.received,
            inventory,
        })
    }
}

#[derive(Debug, Default)]
pub(crate) struct Timeline<'a> {
    pub(crate) reports: Vec<Report<'a>>,
}

impl<'a> Timeline<'a> {
    fn around_commands(&self) -> impl DoubleEndedIterator<Item = &Report<'a>> + Clone {
        let reports = self.reports.iter();
        reports.filter(|report| report.occasion == Occasion::Command)
    }

    /// What the stream had before and after other programs ran.
    pub(crate) fn listings(&self) -> impl DoubleEndedIterator<Item = Listing<'a>> + Clone {
        self.around_commands().filter_map(Report::listing)
    }

    /// When a command found the stream on no server.
    pub(crate) fn absences(&self) -> impl DoubleEndedIterator<Item = EventNumber> {
        self.around_commands()
            .filter(|report| matches!(report.response, Response::NotFound))
            .map(|report| report.received)
    }

    /// The ends of the commands after which the stream did not respond at once.
    pub(crate) fn timeouts(&self) -> impl Iterator<Item = EventNumber> {
        self.around_commands()
            .filter(|report| matches!(report.response, Response::TimedOut))
            .map(|report| report.received)
    }
}
