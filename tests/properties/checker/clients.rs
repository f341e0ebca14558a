//! Mutations of what clients saw: responses to publishes, deliveries, positions of consumers, and reads.

use lifeboat_check::checker::FindingKind::{
    Altered, LostMiddle, LostPrefix, LostSuffix, Position, Redelivered, Reordered, SequenceReused,
    Undelivered, Unexpected, WrongRead,
};
use lifeboat_check::history::{AccountFact, AckOutcome, BucketObject, Event, PublishOutcome};
use lifeboat_model::internal::{Digest, RetentionPolicy};

use super::case::{Case, LOST, Mutation, Verdict, harmful};
use super::sample::Publish;
use super::stores::Field;

pub(super) const MUTATIONS: &[(&str, Mutation)] = &[
    ("reuse a sequence", reuse_sequence),
    ("reject a stored message", reject),
    ("lose the response to a publish", lose_response),
    ("alter a delivery", alter_delivery),
    ("skip a message", skip),
    ("deliver a message again", redeliver),
    ("move a consumer", move_consumer),
    ("alter a read of a bucket", alter_values),
    ("alter a read of objects", alter_objects),
    ("remove observations", remove_observations),
];

/// The ids of the promised messages of the stream.
fn promised<'a>(case: &Case<'a>) -> Vec<&'a String> {
    let ids = case.sample.publishes.keys();
    let is_promised = |id: &&String| {
        let promise = case.sample.promise(id);
        promise.is_some_and(|(publish, _)| publish.stream == case.name)
    };
    let mut ids: Vec<_> = ids.filter(is_promised).collect();
    ids.sort_by_key(|id| case.sample.publishes[*id].finished);
    ids
}

fn respond(case: &mut Case<'_>, publish: &Publish, response: PublishOutcome) {
    if let Event::PublishFinished { outcome, .. } = case.event(publish.finished) {
        *outcome = response;
    }
}

fn reuse_sequence(case: &mut Case<'_>) -> Option<Verdict> {
    let ids = promised(case);
    let at = case.choose(1..ids.len())?;
    let (earlier, ack) = case.sample.promise(ids[at - 1])?;
    let (later, own) = case.sample.promise(ids[at])?;
    respond(case, later, PublishOutcome::Acknowledged(ack.clone()));
    let is_same_stream = (&ack.stream, &ack.domain) == (&own.stream, &own.domain)
        && (case.stream.rebuilt < earlier.started || case.stream.rebuilt == 0);
    // The message is not at the acknowledged sequence. If that was removed, it should be missing, and the reverse.
    let verdict = match case.stream.removed.is_empty() && !case.rules.retention.removes_messages() {
        true => harmful(&[SequenceReused, Reordered]),
        false => harmful(&[
            SequenceReused,
            Reordered,
            LostPrefix,
            LostMiddle,
            LostSuffix,
        ]),
    };
    verdict.filter(|_| is_same_stream && !case.stream.has_copies)
}

fn reject(case: &mut Case<'_>) -> Option<Verdict> {
    let message = case.choose(case.stored())?;
    let reason = String::from("maximum messages exceeded");
    let publish = case.sample.promise(&message.id)?.0;
    respond(case, publish, PublishOutcome::Rejected { reason });
    harmful(&[Unexpected])
}

fn lose_response(case: &mut Case<'_>) -> Option<Verdict> {
    let message = case.choose(case.stored())?;
    let reason = String::from("timed out");
    let publish = case.sample.promise(&message.id)?.0;
    respond(case, publish, PublishOutcome::Unknown { reason });
    Some(Verdict::Harmless)
}

fn alter_delivery(case: &mut Case<'_>) -> Option<Verdict> {
    let (at, _, original) = case.choose(&case.stream.deliveries)?;
    let field = case.choose(Field::ALL.map(Some).into_iter().chain([None]))?;
    case.sample.promise(&original.id)?;
    if let Event::MessageDelivered { message, .. } = case.event(*at) {
        match field {
            Some(field) => field.alter(message),
            None => message.sequence += 1,
        }
    }
    let is_sent = matches!(field, Some(Field::Subject | Field::Payload))
        || field == Some(Field::Headers)
            && case.rules.source.is_published()
            && !case.stream.has_copies;
    let has_copy = *at > case.stream.rebuilt && case.sample.stores(case.name, &original.id);
    harmful(&[Altered]).filter(|_| is_sent || has_copy)
}

/// A consumer never receives a message.
fn skip(case: &mut Case<'_>) -> Option<Verdict> {
    let (_, skipping, skipped) = case.choose(&case.stream.deliveries)?;
    let name = case.name;
    case.sample.promise(&skipped.id)?;
    case.events.to_mut().retain(|timed| {
        let is_skipped = |stream: &String, consumer: &String, id: &String| {
            stream == name && consumer == skipping && *id == skipped.id
        };
        !matches!(&timed.event, Event::MessageDelivered { stream, consumer, message, .. } if is_skipped(stream, consumer, &message.id))
            && !matches!(&timed.event, Event::MessageAcked { stream, consumer, id, .. } if is_skipped(stream, consumer, id))
    });
    let retention = &case.rules.retention;
    if case.sample.stores(name, &skipped.id) {
        return harmful(&[Undelivered]);
    }
    // The stream has removed the message as consumed. Limits can evict one before a consumer receives it.
    let is_consumed = retention.policy != RetentionPolicy::Limits
        && case.rules.source.is_published()
        && case.stream.removed.is_empty()
        && !case.stream.is_replaced;
    harmful(LOST).filter(|_| is_consumed)
}

/// A consumer receives a message again, either before or after its acknowledgement is confirmed.
fn redeliver(case: &mut Case<'_>) -> Option<Verdict> {
    let (at, receiver, message) = case.choose(&case.stream.deliveries)?;
    let is_confirmed = case.choose([true, true, false])?;
    case.sample.promise(&message.id)?;
    let mut later = case.sample.events.iter().skip(*at);
    let confirmed = at + later.position(|timed| {
        matches!(&timed.event, Event::MessageAcked { stream, consumer, id, outcome: AckOutcome::Confirmed }
            if stream == case.name && consumer == receiver && *id == message.id)
    })?;
    let delivery = case.sample.events[*at].event.clone();
    if is_confirmed {
        case.insert(confirmed + 1, delivery);
        harmful(&[Redelivered]).filter(|_| *at > case.stream.rebuilt)
    } else {
        case.insert(*at, delivery);
        Some(Verdict::Harmless)
    }
}

fn move_consumer(case: &mut Case<'_>) -> Option<Verdict> {
    let name = case.name;
    let is_back = case.choose([true, false])?;
    let only_floor = case.choose([true, false])?;
    let distance = case.choose([1, 2, 10])?;
    let stored = case.stored();
    let mut events = case.sample.events.iter();
    let last = events.find_map(|timed| {
        let Event::StreamBounds {
            stream,
            last_sequence,
            ..
        } = &timed.event
        else {
            return None;
        };
        (stream == name).then_some(*last_sequence)
    })?;
    let fits =
        |event: &Event| matches!(event, Event::ConsumerPosition { stream, .. } if stream == name);
    let Event::ConsumerPosition { position, .. } = case.choose_event(fits)? else {
        return None;
    };
    position.ack_floor.stream = match is_back {
        true => (stored.last()?.sequence.min(position.ack_floor.stream)).checked_sub(distance)?,
        false => stored.last().map_or(last, |one| one.sequence.max(last)) + distance,
    };
    if !only_floor {
        position.delivered.stream = position.ack_floor.stream;
    }
    // The ack floor can stay below a job that has used up `max_deliver`.
    let consumer = position.name.clone();
    let has_limit = case.sample.events.iter().any(|timed| {
        matches!(&timed.event, Event::Account { fact: AccountFact::ConsumerCreated { consumer: name, config, .. } }
            if *name == consumer && config.contains_key("max_deliver"))
    });
    harmful(&[Position]).filter(|_| !(is_back && only_floor && has_limit))
}

fn alter_values(case: &mut Case<'_>) -> Option<Verdict> {
    let (name, sample) = (case.name, case.sample);
    let how = case.choose(["drop", "payload", "revision", "stale", "order"])?;
    let mut start = 0;
    let mut reads = Vec::new();
    for (at, timed) in sample.events.iter().enumerate() {
        if matches!(&timed.event, Event::BucketReadStarted { stream } if stream == name) {
            start = at;
        } else if let Event::BucketReadFinished { stream, values } = &timed.event
            && stream == name
        {
            reads.extend((0..values.len()).map(|key| (start, at, key)));
        }
    }
    let (start, at, key) = case.choose(reads)?;
    let ids = promised(case);
    let Event::BucketReadFinished { values, .. } = case.event(at) else {
        return None;
    };
    let earlier = ids.into_iter().filter_map(|id| sample.promise(id));
    let mut earlier: Vec<_> = earlier
        .filter(|(one, _)| one.finished < start && one.message.subject == values[key].subject)
        .collect();
    earlier.sort_by_key(|(_, ack)| ack.sequence);
    let [.., (stale, ack), _] = earlier[..] else {
        return None;
    };
    let mut publishes = sample.publishes.values();
    let read = publishes.find(|one| one.message.payload == values[key].payload)?;
    match how {
        "drop" => drop(values.remove(key)),
        "payload" => values[key].payload = Digest::of(b"other"),
        "revision" => values[key].sequence = read.ack.as_ref()?.sequence + 1,
        "stale" => {
            (values[key].sequence, values[key].payload) = (ack.sequence, stale.message.payload)
        }
        _ => {
            values.swap(0, key);
            return Some(Verdict::Harmless);
        }
    }
    harmful(&[WrongRead])
}

fn alter_objects(case: &mut Case<'_>) -> Option<Verdict> {
    let name = case.name;
    let how = case.choose(["drop", "content", "error", "invent", "order"])?;
    let choice = case.choose(0..100)?;
    let fits = |event: &Event| matches!(event, Event::ObjectsRead { stream, .. } if stream == name);
    let Event::ObjectsRead { objects, .. } = case.choose_event(fits)? else {
        return None;
    };
    let at = usize::checked_rem(choice, objects.len())?;
    match how {
        "drop" => drop(objects.remove(at)),
        "content" => objects[at].content = Ok(Digest::of(b"other")),
        "error" => objects[at].content = Err(String::from("digest mismatch")),
        "invent" => objects.push(BucketObject {
            name: String::from("invented"),
            content: Ok(Digest::of(b"other")),
        }),
        _ => {
            objects.swap(0, at);
            return Some(Verdict::Harmless);
        }
    }
    harmful(&[WrongRead])
}

/// What servers say about themselves is no evidence.
fn remove_observations(case: &mut Case<'_>) -> Option<Verdict> {
    let from = case.choose(0..case.events.len())?;
    let from_us = case.events[from].at_us;
    case.events.to_mut().retain(|timed| {
        timed.at_us < from_us
            || !matches!(
                timed.event,
                Event::ClusterObserved { .. } | Event::Remark { .. }
            )
    });
    Some(Verdict::Harmless)
}
