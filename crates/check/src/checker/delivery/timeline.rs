//! The deliveries of each message with the responses to them, and the crashes in between.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::checker::index::{EventNumber, HistoryIndex};
use crate::checker::state::{Journey, Worker};
use crate::history::{AccountFact, AppEvent, Event, InstanceChange, ServiceFact};

/// A publish that has no response this long before a crash can have failed for another reason.
const RESPONSE_WITHIN_US: u64 = 5_000_000;
/// A crash follows its message within this time, also if it has to remove a container.
const WORK_WITHIN_US: u64 = 2_000_000;

#[derive(Debug, Default)]
pub(super) struct Timeline<'a> {
    /// By stream and sequence.
    exchanges: BTreeMap<(&'a str, u64), Vec<Exchange<'a>>>,
    /// When an instance was killed, or exited and was replaced.
    crashes: Vec<(EventNumber, u64)>,
    /// The same, and when one got SIGTERM.
    ends: Vec<EventNumber>,
    failed_calls: Vec<EventNumber>,
    /// While a dependency was away.
    outages: Vec<Range<EventNumber>>,
}

/// What has happened around the acknowledgement of a message whose work is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mishap {
    /// A call failed between the delivery and its acknowledgement.
    FailureBefore,
    /// An instance ended while it can still have worked on the message.
    EndAfter,
    /// No fault hit the acknowledged delivery, but the worker had begun an earlier one.
    EarlierDelivery,
    FailureAfter,
}

/// A delivery, or a worker's response.
#[derive(Debug, Clone, Copy)]
pub(super) struct Exchange<'a> {
    pub(super) event: EventNumber,
    pub(super) consumer: &'a str,
    pub(super) what: &'a AppEvent,
}

impl<'a> Timeline<'a> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events concern no delivery"
    )]
    pub(super) fn of(index: &HistoryIndex<'a>) -> Self {
        let mut timeline = Self::default();
        for (event, timed) in index.events.iter().enumerate() {
            if let Event::Account {
                fact: AccountFact::Service(fact),
            } = &timed.event
            {
                timeline.follow_outages(event, fact);
            }
            let Event::App { what, .. } = &timed.event else {
                continue;
            };
            let (consumer, sequence) = match what {
                AppEvent::Delivered(delivery)
                | AppEvent::DeliveryDropped(delivery)
                | AppEvent::Hastened(delivery) => (&delivery.consumer, delivery.sequence),
                AppEvent::Acked(ack) | AppEvent::Terminated(ack) => (&ack.consumer, ack.sequence),
                AppEvent::Instance(instance) => {
                    if let InstanceChange::Killed | InstanceChange::Exited { .. } = instance.change
                    {
                        timeline.crashes.push((event, timed.at_us));
                    }
                    if instance.change != InstanceChange::Started {
                        timeline.ends.push(event);
                    }
                    continue;
                }
                AppEvent::Called(call) if call.fate.is_failure() => {
                    timeline.failed_calls.push(event);
                    continue;
                }
                _ => continue,
            };
            let exchanges = timeline.exchanges.entry((&consumer.stream, sequence));
            exchanges.or_default().push(Exchange {
                event,
                consumer: &consumer.name,
                what,
            });
        }
        timeline
    }

    fn follow_outages(&mut self, event: EventNumber, fact: &ServiceFact) {
        if let ServiceFact::DependencyLeft(_) = fact {
            self.outages.push(event..EventNumber::MAX);
        } else if let ServiceFact::DependencyReturned(_) = fact
            && let Some(outage) = self.outages.last_mut()
        {
            outage.end = event;
        }
    }

    pub(super) fn exchanges(&self, stream: &'a str, sequence: u64) -> &[Exchange<'a>] {
        self.exchanges
            .get(&(stream, sequence))
            .map_or(&[], Vec::as_slice)
    }

    fn of_worker(&self, worker: &Worker<'a>, sequence: u64) -> impl Iterator<Item = &Exchange<'a>> {
        let name = worker.consumer().name;
        let exchanges = self.exchanges(worker.check.stream.name, sequence).iter();
        exchanges.filter(move |exchange| exchange.consumer == name)
    }

    /// The exchanges of a worker about all entries of a message.
    pub(super) fn of_journey(
        &self,
        worker: &Worker<'a>,
        journey: &Journey<'a>,
    ) -> impl Iterator<Item = &Exchange<'a>> {
        let entries = journey.entries.iter();
        entries.flat_map(|entry| self.of_worker(worker, entry.sequence))
    }

    /// Returns a delivery that arrived while the worker still had the message: it responded to the earlier delivery afterwards.
    pub(super) fn find_overlap(
        &self,
        worker: &Worker<'a>,
        journey: &Journey<'a>,
    ) -> Option<EventNumber> {
        journey.entries.iter().find_map(|entry| {
            let mut newest = None;
            self.of_worker(worker, entry.sequence).find_map(|exchange| {
                if let AppEvent::Delivered(delivery) = exchange.what {
                    newest = Some((delivery.attempt, exchange.event));
                }
                let AppEvent::Acked(ack) = exchange.what else {
                    return None;
                };
                let (attempt, event) = newest?;
                (ack.attempt? < attempt).then_some(event)
            })
        })
    }

    /// Whether a message was delivered again, but only while one dependency was away.
    pub(super) fn is_retried_within_outage(
        &self,
        worker: &Worker<'a>,
        journey: &Journey<'a>,
    ) -> bool {
        let repeats: Vec<_> = self
            .of_journey(worker, journey)
            .filter(|exchange| matches!(exchange.what, AppEvent::Delivered(_)))
            .skip(1)
            .collect();
        let has_all =
            |outage: &Range<_>| repeats.iter().all(|repeat| outage.contains(&repeat.event));
        !repeats.is_empty() && self.outages.iter().any(has_all)
    }

    /// Whether an instance crashed between two deliveries of a message.
    pub(super) fn is_repeated_after_crash(
        &self,
        worker: &Worker<'a>,
        journey: &Journey<'a>,
    ) -> bool {
        journey.entries.iter().any(|entry| {
            let deliveries = self.of_worker(worker, entry.sequence);
            let deliveries =
                deliveries.filter(|exchange| matches!(exchange.what, AppEvent::Delivered(_)));
            let events = Vec::from_iter(deliveries.map(|exchange| exchange.event));
            let span = events.first().zip(events.last());
            span.is_some_and(|(first, last)| {
                let mut crashes = self.crashes.iter();
                crashes.any(|(event, _)| (first..last).contains(&event))
            })
        })
    }

    /// Looks at the first acknowledgement of a message. Later faults have their own messages, so they do not count.
    pub(super) fn mishap_of_ack(
        &self,
        worker: &Worker<'a>,
        journey: &Journey<'a>,
    ) -> Option<Mishap> {
        let index = worker.check.index;
        let exchanges: Vec<_> = self.of_journey(worker, journey).collect();
        let position = exchanges
            .iter()
            .position(|exchange| matches!(exchange.what, AppEvent::Acked(ack) if ack.is_final))?;
        let acked = exchanges[position].event;
        let deliveries: Vec<_> = exchanges[..position]
            .iter()
            .filter(|exchange| matches!(exchange.what, AppEvent::Delivered(_)))
            .collect();
        let delivered = deliveries.last()?.event;
        let next_fault = index.service.end_of_fault(acked);
        let latest_us = index.events[acked].at_us.saturating_add(WORK_WITHIN_US);
        let follows = |event: &EventNumber| {
            (acked..next_fault).contains(event) && index.events[*event].at_us < latest_us
        };
        let precedes = |event| (delivered..acked).contains(event);
        if self.failed_calls.iter().any(precedes) {
            Some(Mishap::FailureBefore)
        } else if self.ends.iter().any(follows) {
            Some(Mishap::EndAfter)
        } else if deliveries.len() > 1 {
            Some(Mishap::EarlierDelivery)
        } else {
            let has_failure = self.failed_calls.iter().any(follows);
            has_failure.then_some(Mishap::FailureAfter)
        }
    }

    /// Whether an instance crashed before it could learn what became of a publish.
    pub(super) fn has_crash_soon_after(&self, sent_at_us: u64) -> bool {
        let span = sent_at_us..sent_at_us.saturating_add(RESPONSE_WITHIN_US);
        self.crashes.iter().any(|(_, at_us)| span.contains(at_us))
    }
}
