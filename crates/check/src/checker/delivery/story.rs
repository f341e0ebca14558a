//! Tells what happened to the one message that shows a failure.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::moment::{Entry, Moment, Party};
use super::problem::{Cause, Example, Harm, Problem};
use super::service::Service;
use super::surroundings::describe_surroundings;
use super::timeline::Exchange;
use crate::checker::finding::Part;
use crate::checker::index::Attempt;
use crate::history::{AppAck, AppEvent, PublishOutcome, SENDER};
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
    /// Whether the message came again early, so that a lease of the service can explain the failure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub depends_on_timers: bool,
}

impl MessageStory {
    pub(super) fn of(service: &Service<'_>, problem: &Problem<'_>, kind: FindingKind) -> Self {
        let Some(example) = &problem.example else {
            return Self {
                cause: problem.to_string(),
                kind,
                moments: Vec::new(),
                depends_on_timers: false,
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
            | Harm::Fatal
            | Harm::Dropped
            | Harm::Endangered
            | Harm::Refused
            | Harm::Unselected
            | Harm::PossibleRepeat
            | Harm::Unknown) => harm.to_string(),
        };
        Self {
            cause: format!("{name} was {harm}. {}", problem.cause),
            kind,
            moments: shorten(merge_repeats(&entries)),
            depends_on_timers: depends_on_timers(service, problem, example),
        }
    }

    /// Its moments as lines of text.
    pub fn lines(&self) -> Vec<String> {
        let line = |moment: &Moment| format!("{:>7}  {}", moment.time(), moment.text);
        self.moments.iter().map(line).collect()
    }
}

fn exchanges_of<'a>(service: &Service<'a>, example: &Example<'_>) -> Vec<Exchange<'a>> {
    let mut streams = service.streams.iter();
    let stream = streams.find(|stream| Some(stream.name) == example.part.stream());
    let exchanges = stream.into_iter().flat_map(|stream| {
        let sequences = example.sequences.iter();
        sequences.flat_map(|sequence| service.timeline.exchanges(stream.name, *sequence))
    });
    exchanges.copied().collect()
}

/// A worker that finds a lease skips the message, or uses up its deliveries.
fn depends_on_timers(service: &Service<'_>, problem: &Problem<'_>, example: &Example<'_>) -> bool {
    let mut exchanges = exchanges_of(service, example).into_iter();
    matches!(
        problem.cause,
        Cause::TakenForRepeat | Cause::MaxDeliver(_) | Cause::Terminated
    ) && exchanges.any(|exchange| matches!(exchange.what, AppEvent::Hastened(_)))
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
    let exchanges = exchanges_of(service, example).into_iter();
    let mut entries: Vec<Entry> = Vec::new();
    let mut receivers = BTreeMap::new();
    let workers = service.streams.iter().flat_map(|stream| &stream.workers);
    let stage = consumer.filter(|_| workers.count() > 1);
    let stage = stage.map_or_else(String::new, |name| format!(" by consumer {name}"));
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
                    format!(
                        "delivered{again}{stage} to {}",
                        worker_name(delivery.instance)
                    ),
                )
            }
            AppEvent::DeliveryDropped(_) => Moment::new(
                Party::Servers,
                Party::Servers,
                "a fault dropped its delivery",
            ),
            AppEvent::Hastened(_) => Moment::new(
                Party::Servers,
                Party::Servers,
                "the drill skipped the wait for its next delivery",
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
            AppEvent::Terminated(AppAck { attempt: None, .. })
                if !service.index.service.poisoned.is_empty() =>
            {
                entries.pop();
                Moment::new(Party::Servers, Party::Servers, "terminated by the drill")
            }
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

/// A library can repeat a failed call many times.
fn merge_repeats(entries: &[Entry]) -> Vec<Entry> {
    let runs = entries.chunk_by(|(_, first), (_, second)| first == second);
    runs.map(|run| {
        let (at_us, mut moment) = run[0].clone();
        if run.len() > 1 {
            moment.text = format!("{} ({} times)", moment.text, run.len());
        }
        (at_us, moment)
    })
    .collect()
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
