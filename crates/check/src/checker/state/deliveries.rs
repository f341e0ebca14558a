//! Replays what the workload and the applications did with the consumers of a stream.

use std::collections::BTreeMap;

use super::consumers::{Certainty, Consumer, Delivery};
use super::identity::{Identities, Sighting};
use crate::checker::index::{EventNumber, HistoryIndex, Key, StreamIndex};
use crate::checker::rules::StreamRules;
use crate::history::{AckOutcome, AppDelivery, AppEvent, ConsumerRules};
use lifeboat_model::internal::Fingerprint;

type Consumers<'a> = BTreeMap<&'a str, Consumer<'a>>;

fn entry<'c, 'a>(
    all: &'c mut Consumers<'a>,
    name: &'a str,
    since: EventNumber,
) -> &'c mut Consumer<'a> {
    all.entry(name).or_insert_with(|| Consumer {
        name,
        since,
        ..Consumer::default()
    })
}

/// Replays what the clients of a stream's consumers did. `stored` has its messages by sequence.
pub(crate) fn consumers_of<'a>(
    index: &'a HistoryIndex<'a>,
    stream: &'a StreamIndex<'a>,
    of_workload: Option<&'a StreamRules>,
    identities: &mut Identities<'a>,
    stored: &BTreeMap<u64, &'a Fingerprint>,
) -> Consumers<'a> {
    let mut all = Consumers::new();
    for (name, declared) in &stream.settings.consumers {
        let consumer = entry(&mut all, name, declared.event);
        consumer.declared = Some(*declared);
        consumer
            .rules
            .push(ConsumerRules::from_config(declared.rules.0));
    }
    for name in of_workload.iter().flat_map(|rules| &rules.consumers) {
        // A drill can end before the step that creates a consumer.
        let is_due = stream.account.intended.is_none()
            || stream
                .account
                .intended_consumers()
                .any(|consumer| consumer.name == *name);
        if is_due {
            entry(&mut all, name, 0).is_of_workload = true;
        }
    }
    let mut identify =
        |seen: Sighting<'a>| identities.delivered(seen, stored.get(&seen.sequence).copied());
    for one in &stream.deliveries {
        let (message, is_foreign) = (one.message, index.is_foreign(one.message));
        let seen = Sighting {
            payload: stream
                .settings
                .has_payloads(one.consumer)
                .then_some(message.payload),
            ..Sighting::of(message, one.event)
        };
        let key = if is_foreign {
            identify(seen)
        } else {
            Key::Id(&message.id)
        };
        let delivery = Delivery {
            key,
            event: one.event,
            sequence: message.sequence,
            attempt: one.attempt,
            name: key.name(message),
            subject: &message.subject,
            time_ns: Some(message.time_ns),
        };
        // The workload records acknowledgements by id, which messages of other clients can lack or share.
        entry(&mut all, one.consumer, 0).deliver(delivery, is_foreign);
    }
    for &(event, name, id, outcome) in &stream.acks {
        let certainty = match outcome {
            AckOutcome::Confirmed => Certainty::Confirmed,
            AckOutcome::Unknown => Certainty::Unknown,
        };
        entry(&mut all, name, 0).acknowledge(Key::Id(id), event, certainty);
    }
    add_apps(&mut all, stream, identify);
    for consumer in all.values_mut() {
        consumer.deliveries.sort_by_key(|delivery| delivery.event);
        consumer.count_gaps();
        consumer.find_restores(stream);
        consumer.count_recorded_gaps(stream);
    }
    all
}

fn add_apps<'a>(
    all: &mut Consumers<'a>,
    stream: &'a StreamIndex<'a>,
    mut identify: impl FnMut(Sighting<'a>) -> Key<'a>,
) {
    // The consumer that each ephemeral one continues, and the newest one of each application and filter.
    let (mut continued, mut newest) = (BTreeMap::new(), BTreeMap::new());
    // The first deliveries of a push consumer can overtake the response that has its settings.
    let found = stream
        .app_events
        .iter()
        .rev()
        .filter_map(|&(_, _, name, what)| {
            let AppEvent::ConsumerFound(_, rules) = what else {
                return None;
            };
            Some((name, rules))
        });
    let found: BTreeMap<_, _> = found.collect();
    for &(event, app, name, what) in &stream.app_events {
        if let Some(rules) = found.get(name)
            && rules.is_ephemeral
            && !all.contains_key(name)
            && !continued.contains_key(name)
        {
            let previous = newest.entry((app, &rules.filters)).or_insert(name);
            let follows = |one: &Consumer<'_>| {
                (one.deliveries.iter().rev()).any(|own| Some(own.sequence) == rules.starts_after)
            };
            match all.get_mut(previous).filter(|one| follows(one)) {
                Some(consumer) => consumer.count_gaps(),
                None => *previous = name,
            }
            continued.insert(name, *previous);
        }
        let consumer = entry(all, continued.get(name).unwrap_or(&name), event);
        consumer.app = Some(app);
        add_app_event(consumer, event, what, &mut identify);
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other events concern no consumer"
)]
fn add_app_event<'a>(
    consumer: &mut Consumer<'a>,
    event: EventNumber,
    what: &'a AppEvent,
    identify: &mut impl FnMut(Sighting<'a>) -> Key<'a>,
) {
    match what {
        AppEvent::ConsumerFound(_, rules) => {
            match &rules.config {
                Some(config) if rules.is_requested => consumer.requests.push((event, config)),
                config => consumer.found = config.as_ref().or(consumer.found),
            }
            if rules.is_requested && consumer.deleted.last().copied() > consumer.recreated {
                consumer.recreated = Some(event);
            }
            consumer.is_missing = false;
            let is_new = rules.is_requested
                && consumer
                    .rules
                    .iter()
                    .all(|own| own.filters != rules.filters);
            consumer
                .rules
                .extend((is_new || consumer.rules.is_empty()).then(|| rules.clone()));
        }
        AppEvent::Delivered(received) => add_app_delivery(consumer, event, received, identify),
        AppEvent::Acked(ack) if ack.is_final => consumer.add_app_ack(ack.sequence, event),
        AppEvent::Terminated(ack) => drop(consumer.terminated.insert(ack.sequence)),
        AppEvent::DeliveryDropped(delivery) => {
            // With its number, it leaves no gap that would count again.
            consumer.numbers.extend(delivery.number);
            consumer.missed += 1;
            consumer.last_dropped = consumer.last_dropped.max(delivery.sequence);
        }
        AppEvent::ConsumerReset(reset) => consumer.resets.push(reset),
        AppEvent::Backlog(..) => consumer.is_missing = true,
        AppEvent::ConsumerDeleted(_) => {
            consumer.deleted.push(event);
            consumer.requests.clear();
        }
        AppEvent::AckFloor(_, filters, floor) => {
            consumer.floor = Some(*floor);
            consumer
                .rules
                .extend(consumer.rules.is_empty().then(|| ConsumerRules {
                    filters: filters.clone(),
                    acks_each: true,
                    ..ConsumerRules::default()
                }));
        }
        _ => {}
    }
}

fn add_app_delivery<'a>(
    consumer: &mut Consumer<'a>,
    event: EventNumber,
    received: &'a AppDelivery,
    identify: &mut impl FnMut(Sighting<'a>) -> Key<'a>,
) {
    let delivery = Delivery {
        key: identify(Sighting {
            sequence: received.sequence,
            subject: &received.subject,
            payload: received.payload,
            id: None,
            time_ns: received.time_ns,
            event,
        }),
        event,
        sequence: received.sequence,
        attempt: received.attempt,
        name: &received.subject,
        subject: &received.subject,
        time_ns: received.time_ns,
    };
    consumer.deliver(delivery, false);
    consumer.open.insert(received.sequence, delivery);
    if received
        .number
        .is_some_and(|number| consumer.numbers.contains(&number))
    {
        consumer.count_gaps();
    }
    consumer.numbers.extend(received.number);
}
