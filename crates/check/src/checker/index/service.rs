//! What a history states about the work of all applications together.

use std::collections::BTreeMap;

use super::events::EventNumber;
use crate::history::{
    AppConsumer, AppPublish, DeliveryGuarantee, FaultKind, PullState, ServiceFact,
};
use lifeboat_model::internal::Digest;

#[derive(Debug, Default)]
pub(crate) struct ServiceIndex<'a> {
    pub(crate) expected: Option<DeliveryGuarantee>,
    pub(crate) may_be_idle: bool,
    pub(crate) attempts: Vec<Attempt<'a>>,
    pub(crate) accepted: Option<Vec<Digest>>,
    /// By the consumer, if the test has named one.
    pub(crate) processed: BTreeMap<Option<&'a str>, WorkReport>,
    pub(crate) disconnections: Vec<EventNumber>,
    pub(crate) missed_faults: Vec<&'a str>,
    pub(crate) stall: Option<Stall<'a>>,
    pub(crate) steps_ended_us: Option<u64>,
    pub(crate) expects_order: bool,
    /// See [`ServiceFact::OrdersPlaced`].
    pub(crate) has_orders: bool,
    /// The items that are IDs, by their digest.
    pub(crate) ids: BTreeMap<Digest, OrderId<'a>>,
    pub(crate) standard_faults: BTreeMap<EventNumber, FaultKind>,
    /// The streams and sequences of the messages whose work always fails.
    pub(crate) poisoned: Vec<(&'a str, u64)>,
    pub(crate) last_pulls: BTreeMap<&'a AppConsumer, PullState>,
}

/// See [`ServiceFact::Identified`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct OrderId<'a> {
    pub(crate) text: &'a str,
    pub(crate) messages: &'a [Digest],
}

/// One publish of an application, whatever its outcome.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempt<'a> {
    pub(crate) app: &'a str,
    pub(crate) publish: &'a AppPublish,
    /// The event of its outcome, and the time of that event.
    pub(crate) event: EventNumber,
    pub(crate) ended_us: u64,
    pub(crate) asks_for_ack: bool,
}

#[derive(Debug, Default)]
pub(crate) struct WorkReport {
    pub(crate) items: Vec<Digest>,
    /// The event with the last items. The report lacks later work.
    pub(crate) event: EventNumber,
}

/// See [`ServiceFact::WorkStalled`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stall<'a> {
    pub(crate) event: EventNumber,
    pub(crate) missing: &'a [AppConsumer],
}

impl<'a> ServiceIndex<'a> {
    pub(super) fn add(&mut self, event: EventNumber, at_us: u64, fact: &'a ServiceFact) {
        match fact {
            ServiceFact::Expected(guarantee) => self.expected = Some(*guarantee),
            ServiceFact::IdleAllowed => self.may_be_idle = true,
            ServiceFact::Accepted { items } => self.accepted.get_or_insert_default().extend(items),
            ServiceFact::Processed { consumer, items } => {
                let report = self.processed.entry(consumer.as_deref()).or_default();
                report.items.extend(items);
                report.event = event;
            }
            ServiceFact::Disconnected => self.disconnections.push(event),
            ServiceFact::FaultMissed { reason } => self.missed_faults.push(reason),
            ServiceFact::WorkStalled { missing } => self.stall = Some(Stall { event, missing }),
            ServiceFact::StepsEnded => self.steps_ended_us = Some(at_us),
            ServiceFact::OrderExpected => self.expects_order = true,
            ServiceFact::OrdersPlaced => self.has_orders = true,
            ServiceFact::Identified(ids) => {
                for (text, messages) in ids {
                    let id = OrderId { text, messages };
                    self.ids.insert(Digest::of(text.as_bytes()), id);
                }
            }
            ServiceFact::FaultBegan(kind) => drop(self.standard_faults.insert(event, *kind)),
            ServiceFact::Poisoned { consumer, sequence } => {
                self.poisoned.push((&consumer.stream, *sequence));
            }
            ServiceFact::LastPull { consumer, state } => {
                self.last_pulls.insert(consumer, *state);
            }
            ServiceFact::CallReached(_)
            | ServiceFact::DependencyUsed { .. }
            | ServiceFact::DependencyLeft(_)
            | ServiceFact::DependencyReturned(_) => {}
        }
    }

    pub(crate) fn has_fault(&self, kind: FaultKind) -> bool {
        self.standard_faults.values().any(|fault| *fault == kind)
    }

    pub(crate) fn first_fault(&self) -> Option<EventNumber> {
        self.standard_faults.keys().next().copied()
    }

    /// Until when faults concern the message of an event: the next fault has its own messages. The first one has the earlier ones.
    pub(crate) fn end_of_fault(&self, event: EventNumber) -> EventNumber {
        let start = self
            .first_fault()
            .map_or(event, |first| event.max(first + 1));
        let next = self.standard_faults.range(start..).next();
        next.map_or(EventNumber::MAX, |(next, _)| *next)
    }

    /// The standard fault that began last before an event.
    pub(crate) fn fault_before(&self, event: EventNumber) -> Option<FaultKind> {
        let (_, kind) = self.standard_faults.range(..event).next_back()?;
        Some(*kind)
    }
}
