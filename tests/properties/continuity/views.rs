//! What backups, surveys and logins show of a simulated stream.

use std::collections::BTreeSet;

use lifeboat_model::internal::continuity::{
    Counts, End, KeyChanges, Mark, Probe, Sighting, Worker, wanted,
};
use lifeboat_model::internal::{RemovalRules, Sequences};

use super::stream::{Kind, MAX_PAYLOAD, Message, Stream};

fn mark(message: &Message) -> Mark {
    Mark::new(message.sequence, message.time_ns)
}

pub(super) fn sequences<'a>(messages: impl IntoIterator<Item = &'a Message>) -> Sequences {
    messages
        .into_iter()
        .map(|message| message.sequence)
        .collect()
}

/// The system account sees counts.
pub(super) fn survey(stream: &Stream) -> Sighting {
    let first = stream.messages.first();
    let keys: BTreeSet<_> = stream.messages.iter().map(|message| message.key).collect();
    let worker = Worker {
        id: Some(String::from("worker")),
        created_ns: Some(stream.created_ns),
        sequence: stream.deliveries.last().copied().unwrap_or(0),
        deliveries: Some(stream.deliveries.len() as u64),
        acknowledged: stream.deliveries.len() as u64,
        covers_stream: true,
        starts_at_first: true,
        ..Worker::default()
    };
    Sighting {
        created_ns: Some(stream.created_ns),
        read_at_ns: Some(stream.now_ns),
        rules: RemovalRules::of(&stream.config()),
        max_payload: Some(MAX_PAYLOAD),
        limits_digest: Some(format!("{:?}", stream.limits)),
        counts: Counts {
            messages: stream.messages.len() as u64,
            first_sequence: first.map_or(stream.last_sequence() + 1, |message| message.sequence),
            last_sequence: stream.last_sequence(),
            first_time_ns: first.map(|message| message.time_ns),
            bytes: Some(stream.bytes()),
            subjects: Some(keys.len() as u64),
        },
        end: End {
            sequence: stream.last_sequence(),
            time_ns: stream.last.map(|message| message.time_ns),
            is_exact: false,
        },
        marks: first.map(mark).into_iter().collect(),
        workers: Some(Vec::from_iter(
            (stream.kind == Kind::Queue).then_some(worker),
        )),
        ..Sighting::default()
    }
}

/// A backup whose archive was not read. Backups lack the creation times of consumers.
pub(super) fn manifest(stream: &Stream) -> Sighting {
    let mut sighting = survey(stream);
    sighting
        .workers
        .iter_mut()
        .flatten()
        .for_each(|worker| worker.created_ns = None);
    sighting.settled_sequence = stream.last_sequence();
    sighting.ages.extend(stream.last.as_ref().map(mark));
    sighting
}

pub(super) fn directory(stream: &Stream) -> Sighting {
    let mut sighting = manifest(stream);
    sighting.live = Some(sequences(&stream.messages));
    sighting.markers = Some(sequences(
        stream.messages.iter().filter(|message| message.is_marker),
    ));
    sighting
        .ages
        .extend(stream.messages.iter().rev().step_by(4).map(mark));
    sighting
}

pub(super) fn point(stream: &Stream) -> Sighting {
    let mut sighting = directory(stream);
    sighting.workers = survey(stream).workers;
    sighting.marks.extend(stream.messages.last().map(mark));
    sighting.end.time_ns = stream
        .messages
        .iter()
        .chain(&stream.last)
        .map(|message| message.time_ns)
        .max();
    sighting.end.is_exact = true;
    sighting
}

/// A login answers the probes, and reads nothing else.
pub(super) fn login(earlier: &Sighting, saved: &Stream, stream: &Stream) -> Sighting {
    let mut later = survey(stream);
    let mut asked = BTreeSet::new();
    while let Some(probe) = wanted(earlier, &later)
        .into_iter()
        .find(|probe| asked.insert(*probe))
    {
        match probe {
            Probe::Witness => {
                later.answers.witness = stream
                    .messages
                    .iter()
                    .rfind(|message| message.sequence <= earlier.last_dated())
                    .map(mark)
            }
            Probe::Sequences => later.live = Some(sequences(&stream.messages)),
            Probe::Keys => {
                later.answers.keys = earlier.live.is_some().then(|| compare_keys(saved, stream))
            }
            Probe::FirstMessage => later.answers.begins_with_rollup = Some(false),
            Probe::State | Probe::Recount | Probe::Consumers | Probe::Copies => {}
        }
    }
    later
}

fn compare_keys(saved: &Stream, stream: &Stream) -> KeyChanges {
    let mut changes = KeyChanges {
        is_complete: true,
        ..KeyChanges::default()
    };
    for key in 0..10 {
        let now = stream.of_key(key);
        let gone = sequences(
            saved
                .of_key(key)
                .iter()
                .filter(|message| !saved.is_deleted(message)),
        ) - sequences(&stream.messages);
        match now.first() {
            Some(first) if Some(first.sequence) < gone.max() => changes.needed.extend(gone.max()),
            Some(first) if first.is_marker || Some(now.len()) == stream.history() => {}
            Some(_) | None => changes.values.push(gone),
        }
    }
    changes
}
