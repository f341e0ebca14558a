//! Tells what happened to the one message that shows a failure.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::problem::{Example, Harm, Problem};
use super::service::Service;
use crate::checker::finding::Part;
use crate::checker::index::Attempt;
use crate::history::{
    AccountFact, AppAck, AppEvent, CallFate, DependencyCall, Event, InstanceChange, InstanceEvent,
    PublishOutcome, SENDER, ServiceFact,
};
use crate::model::FindingKind;

/// A longer story loses its middle.
const MAX_MOMENTS: usize = 12;

/// The cause of a failure, and the events of a message that has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct MessageStory {
    /// What became of the message, the mistake, and the remedy.
    pub cause: String,
    /// The kind of the finding that counts all such messages.
    pub kind: FindingKind,
    /// Oldest first. Empty if no message was recorded.
    pub moments: Vec<Moment>,
}

/// An event in a [`MessageStory`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Moment {
    /// The time since the first moment.
    pub milliseconds: u64,
    /// Who acted.
    pub from: Party,
    /// Whom it concerned, which can be the same party.
    pub to: Party,
    /// What happened.
    pub text: String,
}

/// Who takes part in a [`MessageStory`].
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Party {
    /// The client that has published the message.
    Publisher,
    /// The NATS servers.
    Servers,
    /// The instances of the service that receive the message.
    Worker,
    /// A database or another service behind the worker.
    Dependency,
}

/// A moment at its time in the history.
type Entry = (u64, Moment);

impl MessageStory {
    pub(super) fn of(service: &Service<'_>, problem: &Problem<'_>, kind: FindingKind) -> Self {
        let Some(example) = &problem.example else {
            return Self {
                cause: problem.to_string(),
                kind,
                moments: Vec::new(),
            };
        };
        let mut entries = Vec::from_iter(example.attempts.iter().flat_map(describe_attempt));
        entries.extend(describe_exchanges(service, example));
        entries.sort_by_key(|(at_us, _)| *at_us);
        entries.extend(describe_surroundings(service, &entries, problem.harm));
        entries.sort_by_key(|(at_us, _)| *at_us);
        let name = match example.order.or(example.id) {
            Some(id) => format!("order {}", id.escape_debug()),
            None => format!("a message on {}", example.subject.escape_debug()),
        };
        let harm = match problem.harm {
            Harm::NotProcessed => String::from("never done"),
            Harm::ProcessedAgain => String::from("done twice"),
            harm @ (Harm::NeverStored
            | Harm::StoredAgain
            | Harm::GivenUp
            | Harm::Waiting
            | Harm::NeverDone
            | Harm::Overtaken
            | Harm::Overdue
            | Harm::Replayed
            | Harm::Refused
            | Harm::Unselected
            | Harm::PossibleRepeat
            | Harm::Unknown) => harm.to_string(),
        };
        Self {
            cause: format!("{name} was {harm}. {}", problem.cause),
            kind,
            moments: shorten(entries),
        }
    }

    /// Its moments as lines of text.
    pub fn lines(&self) -> Vec<String> {
        let line = |moment: &Moment| format!("{:>7}  {}", moment.time(), moment.text);
        self.moments.iter().map(line).collect()
    }
}

impl Moment {
    fn new(from: Party, to: Party, text: impl Into<String>) -> Self {
        Self {
            milliseconds: 0,
            from,
            to,
            text: text.into(),
        }
    }

    /// Its time as text, such as `1.25 s`.
    pub fn time(&self) -> String {
        format!(
            "{}.{:02} s",
            self.milliseconds / 1000,
            self.milliseconds % 1000 / 10
        )
    }
}

fn describe_attempt(attempt: &Attempt<'_>) -> Vec<Entry> {
    let publish = attempt.publish;
    let subject = publish.subject.escape_debug();
    let sent = |text: String| {
        (
            publish.sent_at_us,
            Moment::new(Party::Publisher, Party::Servers, text),
        )
    };
    let response = |text: String| {
        (
            attempt.ended_us,
            Moment::new(Party::Servers, Party::Publisher, text),
        )
    };
    match &publish.outcome {
        PublishOutcome::Acknowledged(_) if attempt.app == SENDER => {
            vec![sent(format!("sent to {subject}, and stored"))]
        }
        _ if !attempt.asks_for_ack => vec![sent(format!(
            "published to {subject}, without asking for a response"
        ))],
        PublishOutcome::Unknown { .. } => {
            vec![sent(format!("published to {subject}, and got no response"))]
        }
        PublishOutcome::Rejected { reason } => vec![
            sent(format!("published to {subject}")),
            response(format!("rejected: {reason}")),
        ],
        PublishOutcome::Acknowledged(ack) => {
            let verb = if publish.is_duplicate {
                "a duplicate of"
            } else {
                "stored at"
            };
            vec![
                sent(format!("published to {subject}")),
                response(format!("{verb} sequence {}", ack.sequence)),
            ]
        }
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "an exchange has no other events"
)]
fn describe_exchanges(service: &Service<'_>, example: &Example<'_>) -> Vec<Entry> {
    let consumer = match &example.part {
        Part::Consumer { name, .. } => Some(name),
        Part::Stream(_) | Part::App(_) => None,
    };
    let stream = service
        .streams
        .iter()
        .find(|stream| Some(stream.name) == example.part.stream());
    let exchanges = stream.into_iter().flat_map(|stream| {
        example
            .sequences
            .iter()
            .flat_map(|sequence| service.timeline.exchanges(stream.name, *sequence))
    });
    let mut entries: Vec<Entry> = Vec::new();
    let mut receivers = BTreeMap::new();
    for exchange in
        exchanges.filter(|exchange| consumer.is_some_and(|name| name == exchange.consumer))
    {
        let moment = match exchange.what {
            AppEvent::Delivered(delivery) => {
                let again = if delivery.attempt > 1 { " again" } else { "" };
                receivers.insert(delivery.attempt, delivery.instance);
                Moment::new(
                    Party::Servers,
                    Party::Worker,
                    format!("delivered{again} to {}", worker_name(delivery.instance)),
                )
            }
            AppEvent::DeliveryDropped(_) => Moment::new(
                Party::Servers,
                Party::Servers,
                "a fault dropped its delivery",
            ),
            AppEvent::Acked(ack) => {
                let instance = ack.attempt.and_then(|attempt| *receivers.get(&attempt)?);
                Moment::new(
                    Party::Worker,
                    Party::Servers,
                    format!("{} by {}", describe_response(ack), worker_name(instance)),
                )
            }
            // It follows the acknowledgement that stands for the same response.
            _ => {
                entries.pop();
                Moment::new(Party::Worker, Party::Servers, "terminated by the worker")
            }
        };
        entries.push((service.index.events[exchange.event].at_us, moment));
    }
    entries
}

fn describe_response(ack: &AppAck) -> &'static str {
    if ack.is_final {
        "acknowledged"
    } else if ack.is_progress {
        "reported as in progress"
    } else {
        "rejected with a NAK"
    }
}

fn worker_name(instance: Option<u32>) -> String {
    instance.map_or_else(
        || String::from("the worker"),
        |number| format!("worker {number}"),
    )
}

/// Returns the faults between the events of a message. If there are none, those next to them can explain its missing work.
fn describe_surroundings(service: &Service<'_>, own: &[Entry], harm: Harm) -> Vec<Entry> {
    let Some(((first_us, _), (last_us, _))) = own.first().zip(own.last()) else {
        return Vec::new();
    };
    let poisoned = service.poisoned_order();
    let events = service.index.events.iter();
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
        CallFate::Delayed => (Party::Worker, Party::Dependency, "which was slow"),
        CallFate::Failed => (Party::Dependency, Party::Worker, "and the call failed"),
    };
    let purpose = poisoned
        .filter(|_| *fate == CallFate::Failed)
        .map_or_else(String::new, |id| {
            format!(" for the poisoned order {}", id.escape_debug())
        });
    Moment::new(
        from,
        to,
        format!("worker {instance} called {dependency}{purpose}, {outcome}"),
    )
}

fn shorten(mut entries: Vec<Entry>) -> Vec<Moment> {
    if let omitted @ 2.. = (entries.len() + 1).saturating_sub(MAX_MOMENTS) {
        let start = MAX_MOMENTS / 2;
        let gap = Moment::new(
            Party::Servers,
            Party::Servers,
            format!("… {omitted} more events"),
        );
        let at_us = entries[start].0;
        entries.splice(start..start + omitted, [(at_us, gap)]);
    }
    let start_us = entries.first().map_or(0, |(at_us, _)| *at_us);
    let moments = entries.into_iter().map(|(at_us, moment)| Moment {
        milliseconds: (at_us - start_us) / 1000,
        ..moment
    });
    moments.collect()
}
