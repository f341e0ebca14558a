//! The reasons for which a message of the running stream can be absent from its replacement, although nothing is lost.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value};

use super::pairing::Pairing;
use super::record::{Origin, Record, hash, read};
use super::upstreams::Links;
use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::Result;
use lifeboat_model::internal::{RemovalRules, Sequences};

/// What two stored messages share if they are one.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Sameness {
    /// A publisher has sent it again.
    Publish(u64),
    /// A source has copied it again.
    Copy { origin: Origin, content: u64 },
}

/// An old disk has messages that the stream had removed before its backup.
pub(super) fn drop_outdated(absent: &mut Vec<Record>, backup: &StreamBackup) {
    let end_ns = backup.last_time_ns().max(backup.scan.last_time_ns);
    let settled = backup.settled_sequence();
    absent.retain(|record| {
        record.sequence > settled
            || Some(record.time_ns) > end_ns
            || backup.scan.live.contains(record.sequence)
    });
}

/// With a history of two, a key keeps no value that is older than two others.
pub(super) fn drop_superseded(
    absent: &mut Vec<Record>,
    merged: &StreamBackup,
    config: &Map<String, Value>,
) -> Result<()> {
    let history = RemovalRules::of(config).stated_limits.per_subject;
    let Some(history) = history.filter(|_| !absent.is_empty()) else {
        return Ok(());
    };
    let subjects = absent.iter().map(|record| (record.subject, Vec::new()));
    let mut times_ns: HashMap<_, _> = subjects.collect();
    read(merged, &merged.scan.live, |message| {
        if let Some(times_ns) = times_ns.get_mut(&hash(message.subject)) {
            times_ns.push(message.time_ns);
        }
    })?;
    absent.retain(|record| {
        let times_ns = times_ns[&record.subject].iter();
        let later = times_ns.filter(|time_ns| **time_ns > record.time_ns);
        (later.count() as u64) < history
    });
    Ok(())
}

/// A message that was stored twice needs to stay once. Equal content alone proves no repetition.
pub(super) fn drop_second_copies(
    absent: &mut Vec<Record>,
    running: &StreamBackup,
    merged: &StreamBackup,
    pairing: &Pairing,
    links: &Links,
) -> Result<()> {
    let wanted: HashSet<_> = absent.iter().flat_map(samenesses_of).collect();
    if wanted.is_empty() {
        return Ok(());
    }
    // The replacement can have a kept message under another origin.
    let kept = &pairing.in_place | pairing.moved.keys().collect::<Sequences>();
    let mut found = HashSet::new();
    for (stream, sequences) in [(running, &kept), (merged, &merged.scan.live)] {
        read(stream, sequences, |message| {
            let record = Record::of(message, links.origin_of(message));
            found.extend(samenesses_of(&record).filter(|sameness| wanted.contains(sameness)));
        })?;
    }
    absent.retain(|record| {
        let is_first = samenesses_of(record).all(|sameness| !found.contains(&sameness));
        found.extend(samenesses_of(record));
        is_first
    });
    Ok(())
}

fn samenesses_of(record: &Record) -> impl Iterator<Item = Sameness> + use<> {
    let content = record.content;
    let copy = record
        .origin
        .map(|origin| Sameness::Copy { origin, content });
    record
        .publish
        .map(Sameness::Publish)
        .into_iter()
        .chain(copy)
}
