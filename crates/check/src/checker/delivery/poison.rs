//! Checks what becomes of a message that can never be done. The service may give it up, but has to survive it.

use super::items::Items;
use super::problem::{Cause, Harm, Problems};
use super::service::{Service, ServiceStream};
use crate::checker::state::{Journey, Sending, Work, Worker};
use crate::history::{AppEvent, Event, FaultKind, InstanceChange};

/// A service may exit after an error, and let its supervisor start it again. From this many exits on, that is a loop.
const CRASH_LOOP: usize = 3;
/// The words in the name of a stream for dead letters.
const DEAD_LETTER_WORDS: [&str; 6] = ["dead", "deadletter", "deadletters", "dlq", "dlx", "parked"];

pub(super) fn check<'a>(service: &Service<'a>, problems: &mut Problems<'a>) {
    let exits = count_exits(service);
    let unused_stream = find_unused_dead_letter_stream(service);
    for stream in &service.streams {
        let poisoned = stream.journeys.iter();
        for journey in poisoned.filter(|journey| service.is_poisoned(stream, journey)) {
            for worker in &stream.workers {
                let part = stream.part_of(worker);
                if exits >= CRASH_LOOP && worker.has_received_again(journey) {
                    return problems.add(&part, journey, Harm::Fatal, Cause::CrashLoop(exits));
                }
                if has_late_dead_letter(service, stream, worker, journey) {
                    return problems.add(&part, journey, Harm::Endangered, Cause::LateDeadLetter);
                }
                if let Some(name) = unused_stream
                    && is_given_up(service, stream, worker, journey)
                {
                    return problems.add(&part, journey, Harm::Dropped, Cause::NoDeadLetter(name));
                }
            }
        }
    }
}

/// Counts the instances that have exited during such a fault.
fn count_exits(service: &Service<'_>) -> usize {
    let index = service.index;
    let exits = index.events.iter().enumerate().filter(|(event, timed)| {
        let Event::App {
            what: AppEvent::Instance(instance),
            ..
        } = &timed.event
        else {
            return false;
        };
        matches!(instance.change, InstanceChange::Exited { .. })
            && matches!(
                index.service.fault_before(*event),
                Some(FaultKind::PoisonMessage | FaultKind::MalformedMessage)
            )
    });
    exits.count()
}

/// Only a stream that the service has created itself is surely meant for its own dead letters. A malformed message needs none.
fn find_unused_dead_letter_stream<'a>(service: &Service<'a>) -> Option<&'a str> {
    let index = service.index;
    let is_own = |name: &str| {
        let mut events = index.apps.events.values().flatten();
        events.any(
            |(_, what)| matches!(what, AppEvent::StreamConfigured { stream, .. } if stream == name),
        )
    };
    let streams: Vec<_> = service
        .streams
        .iter()
        .filter(|stream| is_for_dead_letters(stream.name) && is_own(stream.name))
        .collect();
    let is_unused = index.service.has_fault(FaultKind::PoisonMessage)
        && streams.iter().all(|stream| stream.journeys.is_empty());
    streams
        .first()
        .filter(|_| is_unused)
        .map(|stream| stream.name)
}

/// No fault hits a dead letter, because a worker can have no delivery left for it. The order of the two messages shows enough.
fn has_late_dead_letter<'a>(
    service: &Service<'a>,
    stream: &ServiceStream<'a>,
    worker: &Worker<'a>,
    journey: &Journey<'a>,
) -> bool {
    let finish = service.timeline.of_journey(worker, journey).find(|exchange| {
        matches!(exchange.what, AppEvent::Acked(ack) if ack.is_final && ack.attempt.is_some())
    });
    // An earlier stage of a pipeline has passed the message on before it failed.
    let Some(finish) = finish.filter(|_| {
        worker.has_received_again(journey) || worker.work(journey) == Some(Work::Terminated)
    }) else {
        return false;
    };
    let streams = service.streams.iter();
    let letters = streams
        .filter(|other| is_for_dead_letters(other.name) && other.name != stream.name)
        .flat_map(|other| &other.journeys)
        .filter(|letter| letter.ids.iter().any(|id| journey.ids.contains(id)));
    let attempts: Vec<_> = letters
        .flat_map(|letter| &letter.sending)
        .flat_map(Sending::attempts)
        .collect();
    !attempts.is_empty()
        && !attempts
            .iter()
            .any(|attempt| attempt.asks_for_ack && attempt.event < finish.event)
}

fn is_for_dead_letters(stream: &str) -> bool {
    let name = stream.to_lowercase();
    let mut words = name.split(|character: char| !character.is_alphanumeric());
    words.any(|word| DEAD_LETTER_WORDS.contains(&word))
}

/// The drill terminates a message that the worker keeps trying. That response belongs to no delivery.
fn is_given_up<'a>(
    service: &Service<'a>,
    stream: &ServiceStream<'a>,
    worker: &Worker<'a>,
    journey: &Journey<'a>,
) -> bool {
    let reports = service.index.service.processed.values();
    let processed = Items::new(reports.flat_map(|report| &report.items));
    let entries = journey.entries.iter();
    let mut exchanges =
        entries.flat_map(|entry| service.timeline.exchanges(stream.name, entry.sequence));
    let is_ended_by_drill = exchanges.any(
        |exchange| matches!(exchange.what, AppEvent::Terminated(ack) if ack.attempt.is_none()),
    );
    matches!(
        worker.work(journey),
        Some(Work::Terminated | Work::Exhausted)
    ) && !is_ended_by_drill
        && !processed.contains(journey)
}
