//! The deliveries of each message with the responses to them, and the crashes in between.

use std::collections::BTreeMap;

use crate::checker::index::{EventNumber, HistoryIndex};
use crate::checker::state::{Journey, Worker};
use crate::history::{AppAck, AppEvent, Event, InstanceChange};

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
    ends_us: Vec<u64>,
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
            let Event::App { what, .. } = &timed.event else {
                continue;
            };
            let (consumer, sequence) = match what {
                AppEvent::Delivered(delivery) | AppEvent::DeliveryDropped(delivery) => {
                    (&delivery.consumer, delivery.sequence)
                }
                AppEvent::Acked(ack) | AppEvent::Terminated(ack) => (&ack.consumer, ack.sequence),
                AppEvent::Instance(instance) => {
                    if let InstanceChange::Killed | InstanceChange::Exited { .. } = instance.change
                    {
                        timeline.crashes.push((event, timed.at_us));
                    }
                    if instance.change != InstanceChange::Started {
                        timeline.ends_us.push(timed.at_us);
                    }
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

    /// Whether the worker began a message, did not finish it, and acknowledged a later delivery although no fault hit that.
    pub(super) fn is_acknowledged_only_as_repeat(
        &self,
        worker: &Worker<'a>,
        journey: &Journey<'a>,
    ) -> bool {
        let attempt = self
            .first_ack(worker, journey)
            .and_then(|(ack, _)| ack.attempt);
        attempt > Some(1)
            && worker.has_received_again(journey)
            && !self.has_end_soon_after_ack(worker, journey)
    }

    /// Whether an instance ended while it can still have worked on a message that it had acknowledged.
    pub(super) fn has_end_soon_after_ack(
        &self,
        worker: &Worker<'a>,
        journey: &Journey<'a>,
    ) -> bool {
        self.first_ack(worker, journey)
            .is_some_and(|(_, acked_us)| {
                let span = acked_us..acked_us.saturating_add(WORK_WITHIN_US);
                self.ends_us.iter().any(|at_us| span.contains(at_us))
            })
    }

    fn first_ack(&self, worker: &Worker<'a>, journey: &Journey<'a>) -> Option<(&'a AppAck, u64)> {
        let mut exchanges = journey
            .entries
            .iter()
            .flat_map(|entry| self.of_worker(worker, entry.sequence));
        exchanges.find_map(|exchange| {
            let AppEvent::Acked(ack) = exchange.what else {
                return None;
            };
            ack.is_final
                .then_some((ack, worker.check.index.events[exchange.event].at_us))
        })
    }

    /// Whether an instance crashed before it could learn what became of a publish.
    pub(super) fn has_crash_soon_after(&self, sent_at_us: u64) -> bool {
        let span = sent_at_us..sent_at_us.saturating_add(RESPONSE_WITHIN_US);
        self.crashes.iter().any(|(_, at_us)| span.contains(at_us))
    }
}
