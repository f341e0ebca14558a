//! The faults around the message of a story.

use super::moment::{Entry, Moment, Party};
use super::problem::Harm;
use super::service::Service;
use crate::history::{
    AccountFact, AppEvent, CallFate, DependencyCall, Event, InstanceChange, InstanceEvent,
    ServiceFact,
};

/// Returns the faults between the events of a message. If there are none, those next to them can explain its missing work.
pub(super) fn describe_surroundings(
    service: &Service<'_>,
    own: &[Entry],
    harm: Harm,
) -> Vec<Entry> {
    let Some(((first_us, _), (last_us, _))) = own.first().zip(own.last()) else {
        return Vec::new();
    };
    let poisoned = service.poisoned_order();
    let events = &service.index.events;
    let last_event = events.partition_point(|timed| timed.at_us <= *last_us);
    let end = service.index.service.end_of_fault(last_event);
    let events = events[..end.min(events.len())].iter();
    let faults =
        events.filter_map(|timed| Some((timed.at_us, describe_fault(&timed.event, poisoned)?)));
    let (earlier, mut later): (Vec<_>, Vec<_>) = faults.partition(|(at_us, _)| at_us < first_us);
    let during = later.partition_point(|(at_us, _)| at_us <= last_us);
    let is_disruption =
        |(_, moment): &Entry| moment.to == Party::Worker || moment.to == Party::Servers;
    if harm == Harm::Waiting && later.is_empty() {
        return Vec::from_iter(earlier.into_iter().rev().take(2));
    }
    if harm.is_omission() && !later[..during].iter().any(is_disruption) {
        let next = later[during..].iter().position(is_disruption);
        later.truncate(during + next.map_or(0, |position| position + 1));
    } else {
        later.truncate(during);
    }
    later
}

#[expect(clippy::wildcard_enum_match_arm, reason = "most events are no faults")]
fn describe_fault(event: &Event, poisoned: Option<&str>) -> Option<Moment> {
    match event {
        Event::App {
            what: AppEvent::Instance(instance),
            ..
        } => Some(describe_instance(instance)),
        Event::App {
            what: AppEvent::Called(call),
            ..
        } => Some(describe_call(call, poisoned)),
        Event::App {
            what: AppEvent::Exited { .. },
            ..
        } => Some(Moment::new(
            Party::Worker,
            Party::Worker,
            "the service exited",
        )),
        Event::App {
            what: AppEvent::ConsumerDeleted(consumer),
            ..
        } => Some(Moment::new(
            Party::Worker,
            Party::Servers,
            format!("the service deleted consumer {}", consumer.name),
        )),
        Event::Account {
            fact: AccountFact::Service(ServiceFact::Disconnected),
        } => Some(Moment::new(
            Party::Servers,
            Party::Servers,
            "a fault closed all connections",
        )),
        Event::Account {
            fact: AccountFact::Service(ServiceFact::DependencyLeft(name)),
        } => Some(Moment::new(
            Party::Dependency,
            Party::Worker,
            format!("{name} closed all connections, and refused new ones"),
        )),
        Event::Account {
            fact: AccountFact::Service(ServiceFact::DependencyReturned(name)),
        } => Some(Moment::new(
            Party::Dependency,
            Party::Dependency,
            format!("{name} was back"),
        )),
        Event::FaultInjected { node } => Some(Moment::new(
            Party::Servers,
            Party::Servers,
            format!("a fault stopped server {node}"),
        )),
        _ => None,
    }
}

fn describe_instance(InstanceEvent { instance, change }: &InstanceEvent) -> Moment {
    let verb = match change {
        InstanceChange::Started => "started",
        InstanceChange::Killed => "was killed",
        InstanceChange::Terminated => "got SIGTERM",
        InstanceChange::Exited { .. } => "exited",
    };
    Moment::new(
        Party::Worker,
        Party::Worker,
        format!("worker {instance} {verb}"),
    )
}

/// While an order is poisoned, only its calls fail.
fn describe_call(
    DependencyCall {
        instance,
        dependency,
        fate,
        words,
    }: &DependencyCall,
    poisoned: Option<&str>,
) -> Moment {
    let (from, to, outcome) = match fate {
        CallFate::RequestWithheld => (
            Party::Worker,
            Party::Dependency,
            "and the call did not arrive",
        ),
        CallFate::ResponseWithheld => (
            Party::Worker,
            Party::Dependency,
            "and the response did not arrive",
        ),
        CallFate::ResponseLost => (
            Party::Dependency,
            Party::Worker,
            "which took effect, but lost its response",
        ),
        CallFate::Delayed => (Party::Worker, Party::Dependency, "which was slow"),
        CallFate::Failed => (Party::Dependency, Party::Worker, "and the call failed"),
    };
    let purpose = poisoned
        .filter(|_| *fate == CallFate::Failed)
        .map_or_else(String::new, |id| {
            format!(" for the poisoned order {}", id.escape_debug())
        });
    let words = words.as_ref();
    let words = words.map_or_else(String::new, |words| format!(" ({words})"));
    Moment::new(
        from,
        to,
        format!("worker {instance} called {dependency}{words}{purpose}, {outcome}"),
    )
}
