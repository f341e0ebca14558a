//! Finds the messages that were never stored, or stored again.

use std::collections::BTreeSet;

use super::items::Items;
use super::problem::{Cause, Gap, Harm, Problems, PublisherMistake};
use super::service::{Service, ServiceStream};
use crate::checker::state::{Journey, Sending, SendingKind, Storage};
use crate::history::{PublishOutcome, SENDER};
use lifeboat_model::internal::RetentionPolicy;

pub(super) fn check<'a>(service: &Service<'a>, problems: &mut Problems<'a>) {
    let accepted = service.index.service.accepted.as_ref().map(Items::new);
    let is_understood = accepted
        .as_ref()
        .is_none_or(|items| items.concerns(service.journeys().chain(&service.strays)));
    for stream in &service.streams {
        // The streams that only workers publish to have no caller who learns of a failure.
        let accepted_here = accepted
            .clone()
            .filter(|items| !is_understood || items.concerns(&stream.journeys));
        check_stream(service, stream, accepted_here, problems);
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
            Cause::Publisher(PublisherMistake::NoStream {
                subject: first.subject(),
            }),
        );
    }
    if service.has_only_buckets() && !service.index.service.processed.is_empty() {
        return;
    }
    let unmatched = accepted.map_or_else(Vec::new, |mut items| {
        // Those of them that no journey has are in buckets.
        items.retain(|item| {
            service
                .index
                .service
                .ids
                .get(item)
                .is_none_or(|id| id.messages.is_empty())
        });
        items.unmatched(service.journeys().chain(&service.strays))
    });
    if is_understood {
        let ids = &service.index.service.ids;
        let order = unmatched.iter().find_map(|item| Some(ids.get(item)?.text));
        let cause = Cause::Publisher(PublisherMistake::NeverSent { order });
        problems.add_unrecorded(unmatched.len(), Harm::NeverStored, cause);
    } else {
        let cause = Cause::Gap(Gap::UnknownItems("accepted"));
        problems.add_unrecorded(unmatched.len(), Harm::Unknown, cause);
    }
}

/// Without `accepted`, every message counts as accepted.
fn check_stream<'a>(
    service: &Service<'a>,
    stream: &ServiceStream<'a>,
    mut accepted: Option<Items>,
    problems: &mut Problems<'a>,
) {
    let part = stream.part();
    let mut journeys = Vec::from_iter(&stream.journeys);
    // Among equal messages, the stored ones count as the accepted ones.
    journeys.sort_by_key(|journey| journey.entries.is_empty());
    let stored = journeys
        .iter()
        .filter(|journey| !journey.entries.is_empty());
    let stored_orders =
        BTreeSet::from_iter(stored.map(|journey| (journey.subject(), &journey.ids)));
    for journey in journeys {
        let Some(sending) = &journey.sending else {
            continue;
        };
        let has_ids = !journey.ids.is_empty();
        let is_accepted = match &mut accepted {
            // A retry in a new envelope is another message.
            _ if has_ids
                && journey.entries.is_empty()
                && stored_orders.contains(&(journey.subject(), &journey.ids)) =>
            {
                false
            }
            Some(items) if has_ids => items.contains(journey),
            Some(items) => items.take(journey),
            None => true,
        };
        let (harm, cause) = match journey.storage {
            Storage::Repeatedly if sending.first.app == SENDER => continue,
            // The message that has caused it comes again, or the caller has seen an error.
            Storage::Never | Storage::Unseen if is_cut_off(service, journey, sending) => continue,
            Storage::Once if sending.kind == SendingKind::Twin => match &accepted {
                Some(items) if !is_accepted && items.contains(journey) => {
                    match sending.first.id() {
                        Some(_) => (
                            Harm::StoredAgain,
                            Cause::Publisher(PublisherMistake::RetryWithNewId),
                        ),
                        None => (
                            Harm::StoredAgain,
                            Cause::Publisher(PublisherMistake::RetryWithoutId),
                        ),
                    }
                }
                None if sending.first.id().is_none() => {
                    (Harm::PossibleRepeat, Cause::Gap(Gap::EqualPayloads))
                }
                Some(_) | None => continue,
            },
            Storage::Once => continue,
            Storage::Never | Storage::Unseen if !is_accepted => {
                (Harm::Refused, Cause::Publisher(cause_of_absence(sending)))
            }
            Storage::Never if service.lacks_connection && service.index.service.stall.is_some() => {
                (Harm::NeverStored, Cause::NotReconnected)
            }
            Storage::Never => (
                Harm::NeverStored,
                Cause::Publisher(cause_of_absence(sending)),
            ),
            Storage::Repeatedly => (
                Harm::StoredAgain,
                Cause::Publisher(cause_of_repeat(service, stream, sending)),
            ),
            Storage::Ambiguous => (Harm::Unknown, Cause::Gap(Gap::EqualPayloads)),
            Storage::Unseen => (Harm::Unknown, Cause::Gap(Gap::Unseen)),
        };
        problems.add(&part, journey, harm, cause);
    }
}

/// Whether the publisher crashed before a response could arrive, and had not reported the message as accepted.
fn is_cut_off(service: &Service<'_>, journey: &Journey<'_>, sending: &Sending<'_>) -> bool {
    let last = sending.last().publish;
    let is_first_of_order = || {
        let is_earlier = |other: &Journey<'_>| {
            other.ids == journey.ids && other.sent_at_us() < journey.sent_at_us()
        };
        !journey.ids.is_empty() && !service.journeys().any(is_earlier)
    };
    matches!(last.outcome, PublishOutcome::Unknown { .. })
        && service.timeline.has_crash_soon_after(last.sent_at_us)
        && !is_first_of_order()
}

fn cause_of_absence<'a>(sending: &Sending<'a>) -> PublisherMistake<'a> {
    let last = sending.last();
    match &last.publish.outcome {
        _ if !last.asks_for_ack => PublisherMistake::NoAckRequested,
        PublishOutcome::Acknowledged(_) => PublisherMistake::ReusedId,
        PublishOutcome::Rejected { reason: error } | PublishOutcome::Unknown { reason: error } => {
            match sending.retries.is_empty() {
                true => PublisherMistake::NoRetry { error },
                false => PublisherMistake::TooFewRetries { error },
            }
        }
    }
}

fn cause_of_repeat<'a>(
    service: &Service<'a>,
    stream: &ServiceStream<'a>,
    sending: &Sending<'a>,
) -> PublisherMistake<'a> {
    let span = sending.first.publish.sent_at_us..sending.last().publish.sent_at_us;
    // A server finds the IDs of its stream in the stored messages when it starts.
    let is_forgotten = service
        .index
        .faults
        .iter()
        .any(|fault| span.contains(&fault.start_us))
        && stream
            .workers
            .iter()
            .any(|worker| worker.check.stream_rules.retention.policy != RetentionPolicy::Limits);
    match (sending.first.id(), sending.last().id()) {
        _ if sending.kind == SendingKind::RepeatedResult => PublisherMistake::ResultWithoutStableId,
        (Some(first), Some(last)) if first == last && is_forgotten => PublisherMistake::ForgottenId,
        (Some(first), Some(last)) if first == last => PublisherMistake::ShortDuplicateWindow,
        (Some(_), Some(_)) => PublisherMistake::RetryWithNewId,
        (None, _) | (_, None) => PublisherMistake::RetryWithoutId,
    }
}
