//! Finds the messages that were never stored, or stored again.

use super::items::Items;
use super::problem::{Cause, Harm, Problems};
use super::service::{Service, ServiceStream};
use crate::checker::state::{Sending, SendingKind, Storage};
use crate::history::PublishOutcome;

pub(super) fn check<'a>(service: &Service<'a>, problems: &mut Problems<'a>) {
    let accepted = service.index.service.accepted.as_ref().map(Items::new);
    let is_understood = accepted
        .as_ref()
        .is_none_or(|items| items.concerns(service.journeys()));
    for stream in &service.streams {
        // The streams that only workers publish to have no caller who learns of a failure.
        let accepted_here = accepted
            .clone()
            .filter(|items| !is_understood || items.concerns(&stream.journeys));
        check_stream(stream, accepted_here, problems);
    }
    let due = Vec::from_iter(
        service
            .strays
            .iter()
            .filter(|stray| accepted.as_ref().is_none_or(|items| items.contains(stray))),
    );
    if let Some(first) = due.first() {
        problems.add_unrecorded(
            due.len(),
            Harm::NeverStored,
            Cause::NoStream {
                subject: first.subject(),
            },
        );
    }
    let unmatched = accepted.map_or(0, |items| {
        items.count_unmatched(service.journeys().chain(&service.strays))
    });
    match is_understood {
        true => problems.add_unrecorded(unmatched, Harm::NeverStored, Cause::NeverSent),
        false => problems.add_unrecorded(unmatched, Harm::Unknown, Cause::UnknownItems("accepted")),
    }
}

/// Without `accepted`, every message counts as accepted.
fn check_stream<'a>(
    stream: &ServiceStream<'a>,
    mut accepted: Option<Items>,
    problems: &mut Problems<'a>,
) {
    let part = stream.part();
    let mut journeys = Vec::from_iter(&stream.journeys);
    // Among equal messages, the stored ones count as the accepted ones.
    journeys.sort_by_key(|journey| journey.entries.is_empty());
    for journey in journeys {
        let Some(sending) = &journey.sending else {
            continue;
        };
        let is_accepted = accepted.as_mut().is_none_or(|items| items.take(journey));
        let (harm, cause) = match journey.storage {
            Storage::Once if sending.kind == SendingKind::Twin => match &accepted {
                Some(items) if !is_accepted && items.contains(journey) => {
                    match sending.first.id() {
                        Some(_) => (Harm::StoredAgain, Cause::RetryWithNewId),
                        None => (Harm::StoredAgain, Cause::RetryWithoutId),
                    }
                }
                None if sending.first.id().is_none() => {
                    (Harm::PossibleRepeat, Cause::EqualPayloads)
                }
                Some(_) | None => continue,
            },
            Storage::Once => continue,
            Storage::Never | Storage::Unseen if !is_accepted => {
                (Harm::Refused, cause_of_absence(sending))
            }
            Storage::Never => (Harm::NeverStored, cause_of_absence(sending)),
            Storage::Repeatedly => (Harm::StoredAgain, cause_of_repeat(sending)),
            Storage::Ambiguous => (Harm::Unknown, Cause::EqualPayloads),
            Storage::Unseen => (Harm::Unknown, Cause::Unseen),
        };
        problems.add(&part, journey, harm, cause);
    }
}

fn cause_of_absence<'a>(sending: &Sending<'a>) -> Cause<'a> {
    let last = sending.last();
    match &last.publish.outcome {
        _ if !last.asks_for_ack => Cause::NoAckRequested,
        PublishOutcome::Acknowledged(_) => Cause::ReusedId,
        PublishOutcome::Rejected { reason: error } | PublishOutcome::Unknown { reason: error } => {
            match sending.retries.is_empty() {
                true => Cause::NoRetry { error },
                false => Cause::TooFewRetries { error },
            }
        }
    }
}

fn cause_of_repeat<'a>(sending: &Sending<'a>) -> Cause<'a> {
    match (sending.first.id(), sending.last().id()) {
        _ if sending.kind == SendingKind::RepeatedResult => Cause::ResultWithoutStableId,
        (Some(first), Some(last)) if first == last => Cause::ShortDuplicateWindow,
        (Some(_), Some(_)) => Cause::RetryWithNewId,
        (None, _) | (_, None) => Cause::RetryWithoutId,
    }
}
