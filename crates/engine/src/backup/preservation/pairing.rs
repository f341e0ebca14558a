//! Finds each message of the running stream in its replacement, by its content and its time.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::record::{Record, read};
use super::upstreams::Links;
use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::Result;
use lifeboat_archive::internal::offline::message_digest;
use lifeboat_model::internal::Sequences;

/// The number of sequences that are first compared by one digest.
const RANGE_LENGTH: u64 = 4096;

/// The keys and the sets have sequences of the running stream.
pub(super) struct Pairing {
    pub(super) in_place: Sequences,
    /// The sequences of the others in the replacement.
    pub(super) moved: BTreeMap<u64, u64>,
    /// In the order of their sequences.
    pub(super) absent: Vec<Record>,
}

impl Pairing {
    pub(super) fn find(
        running: &StreamBackup,
        merged: &StreamBackup,
        links: &Links,
    ) -> Result<Self> {
        let mut in_place = find_equal_ranges(running, merged)?;
        let mut open = HashMap::<_, VecDeque<Record>>::new();
        read(running, &(&running.scan.live - &in_place), |message| {
            let record = Record::of(message, links.origin_of(message));
            let equals = open.entry((record.content, record.time_ns)).or_default();
            equals.push_back(record);
        })?;

        let mut moved = BTreeMap::new();
        if !open.is_empty() {
            read(merged, &(&merged.scan.live - &in_place), |message| {
                let key = (Record::of(message, None).content, message.time_ns);
                match open.get_mut(&key).and_then(VecDeque::pop_front) {
                    Some(record) if record.sequence == message.sequence => {
                        in_place.insert(record.sequence);
                    }
                    Some(record) => {
                        moved.insert(record.sequence, message.sequence);
                    }
                    None => {}
                }
            })?;
        }
        let mut absent: Vec<_> = open.into_values().flatten().collect();
        absent.sort_by_key(|record| record.sequence);
        Ok(Self {
            in_place,
            moved,
            absent,
        })
    }
}

/// Returns the sequences of the ranges in which both streams have the same messages, as far as both have one.
fn find_equal_ranges(running: &StreamBackup, merged: &StreamBackup) -> Result<Sequences> {
    let mut shared = &running.scan.live & &merged.scan.live;
    let mut differences = BTreeMap::<u64, u64>::new();
    for stream in [running, merged] {
        read(stream, &shared, |message| {
            let [digest, ..] = message_digest(message);
            *differences
                .entry(message.sequence / RANGE_LENGTH)
                .or_default() ^= digest;
        })?;
    }
    differences.retain(|_, difference| *difference != 0);
    for range in differences.keys() {
        let first = range * RANGE_LENGTH;
        shared.remove_range(first..=first + (RANGE_LENGTH - 1));
    }
    Ok(shared)
}
