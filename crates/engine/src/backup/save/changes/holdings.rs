//! What a backup records of a stream and its consumers, so that later losses can be found.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::worker::{ConsumerSummary, Worker};
use crate::continuity::{concealed, digest_of_limits};
use crate::copies::topology_of;
use lifeboat_archive::internal::Scan;
use lifeboat_archive::internal::offline::{BackupFiles, Manifest};
use lifeboat_client::internal::is_lasting;
use lifeboat_model::internal::{
    RemovalRules, SequencePair, Sequences, continuity, parse_time_ns, sequences_as_text,
};

/// The number of messages whose times are kept for each `max_age`.
const STAMPS_PER_AGE: u64 = 8;
/// The most times that are kept. Only messages that never expire need more.
const MAX_STAMPS: usize = 16;

/// What a later backup needs to know to tell a loss from the work of limits.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Holdings {
    /// The consumers that only a client deletes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    consumers: Vec<String>,
    /// Those that are at the start have none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    positions: BTreeMap<String, Position>,
    /// The number of sequences that only the index of the archive has. A restored stream can leave them out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) late_sequences: Option<u64>,
    /// The digest of the limits. Earlier releases did not record it.
    pub(super) limits: String,
    /// The size of the stream, which no message exceeds, and the number of its subjects.
    pub(super) bytes: Option<u64>,
    pub(super) subjects: Option<u64>,
    /// The number of messages of a bucket that were removed while it was read. Each can have been the last of one of these subjects.
    #[serde(skip_serializing_if = "lifeboat_model::internal::is_zero")]
    pub(super) vanished: u64,
    /// The number of its messages and its last sequence, when its subjects were counted.
    #[serde(skip)]
    counted: Option<(u64, u64)>,
    /// Whether a saved message had a time to live. Not set if that is unknown.
    pub(super) has_ttls: Option<bool>,
    /// When the stream was read, by the clock of its server.
    pub(super) read_at_ns: Option<i64>,
    /// The sequences and times of a few messages, in ascending order. Only for a stream with `max_age`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) stamps: Vec<(u64, i64)>,
    /// The messages that only say that a key was deleted.
    #[serde(
        with = "sequences_as_text",
        skip_serializing_if = "Sequences::is_empty"
    )]
    pub(super) markers: Sequences,
    /// The fields of its configuration that say what it copies and which servers it needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) topology: Option<Map<String, Value>>,
    /// The time of the first message, as the server has reported it. Only for a stream with `max_age`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) first_time_ns: Option<i64>,
    /// By the name of each consumer.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    progress: BTreeMap<String, Worker>,
    /// Points before version 5 of the repository format have only the first consumer of a queue, without its name.
    #[serde(rename = "worker", skip_serializing_if = "Option::is_none")]
    first_worker: Option<Worker>,
    #[serde(skip)]
    age_ns: Option<u64>,
}

/// The consumer sequence and the stream sequence of an ack floor, and the last stream sequence that was delivered.
type Position = (u64, u64, u64);

fn position_of(
    name: &str,
    delivered: SequencePair,
    floor: SequencePair,
) -> Option<(String, Position)> {
    (delivered.stream > 0).then(|| {
        (
            name.to_owned(),
            (floor.consumer, floor.stream, delivered.stream),
        )
    })
}

/// An encrypted repository has only a digest of each name.
fn look_up<'a, T>(by_name: &'a BTreeMap<String, T>, name: &str) -> Option<&'a T> {
    by_name.get(name).or_else(|| by_name.get(&concealed(name)))
}

impl Holdings {
    pub(super) fn new<'a>(
        config: &Map<String, Value>,
        state: &Value,
        consumers: impl Iterator<Item = ConsumerSummary<'a>>,
    ) -> Self {
        let lasting = consumers.filter(|one| is_lasting(one.config));
        let (lasting, limits) = (Vec::from_iter(lasting), RemovalRules::of(config).limits);
        Self {
            consumers: lasting.iter().map(|one| one.name.clone()).collect(),
            positions: lasting
                .iter()
                .filter_map(|one| position_of(one.name, one.delivered, one.ack_floor))
                .collect(),
            topology: Some(topology_of(config)),
            first_time_ns: limits
                .age_ns
                .and(state["first_ts"].as_str())
                .and_then(parse_time_ns),
            progress: lasting
                .iter()
                .map(|consumer| (consumer.name.clone(), Worker::of(*consumer)))
                .collect(),
            first_worker: None,
            limits: digest_of_limits(config),
            bytes: state["bytes"].as_u64(),
            subjects: state["num_subjects"].as_u64(),
            vanished: 0,
            counted: state["messages"].as_u64().zip(state["last_seq"].as_u64()),
            has_ttls: Some(false),
            late_sequences: None,
            read_at_ns: None,
            stamps: Vec::new(),
            markers: Sequences::default(),
            age_ns: limits.age_ns,
        }
    }

    pub(super) fn add_scan(&mut self, scan: &Scan) {
        self.late_sequences = scan
            .indexed_sequence
            .checked_sub(scan.last_sequence)
            .filter(|late| *late > 0);
    }

    /// Takes the markers among the `live` messages of a bucket.
    pub(super) fn add_markers(&mut self, markers: &Sequences, live: &Sequences) {
        self.markers |= markers & live;
        let (messages, last) = self.counted.take().unwrap_or_default();
        self.vanished = messages.saturating_sub(live.rank(last));
    }

    /// Adds what the manifest of a backup says of its archive.
    pub(super) fn add_manifest(&mut self, files: &BackupFiles) {
        let unsealed = Manifest::default();
        let manifest = files.manifest.as_ref().unwrap_or(&unsealed);
        self.late_sequences = Some(manifest.late_sequences);
        let archived = (manifest.consumers.iter())
            .filter(|consumer| !manifest.temporary_consumers.contains(&consumer.name))
            .map(|one| (&one.name, (one.delivered, one.ack_floor)));
        let saved = files
            .saved_consumers
            .iter()
            .filter(|one| is_lasting(&one.config));
        let saved = saved.map(|one| (&one.name, (one.delivered, one.ack_floor)));
        for (name, (delivered, floor)) in BTreeMap::from_iter(archived.chain(saved)) {
            self.consumers.push(name.clone());
            self.positions.extend(position_of(name, delivered, floor));
            self.progress.insert(name.clone(), Worker::at(delivered));
        }
    }

    /// Takes the creation times of the consumers from the manifest of a backup.
    pub(super) fn date_consumers(&mut self, files: &BackupFiles) {
        for (name, created) in files
            .manifest
            .iter()
            .flat_map(|manifest| &manifest.consumers_created)
        {
            if let Some(worker) = self.progress.get_mut(name) {
                worker.created_ns = parse_time_ns(created);
            }
        }
    }

    /// Returns the creation times of the consumers, in ascending order.
    pub(super) fn creation_times(&self) -> Vec<Option<i64>> {
        let mut times: Vec<_> = self
            .progress
            .values()
            .map(|worker| worker.created_ns)
            .collect();
        times.sort_unstable();
        times
    }

    pub(super) fn workers(&self) -> Vec<continuity::Worker> {
        let sight = |worker: &Worker| continuity::Worker {
            created_ns: worker.created_ns,
            sequence: worker.sequence,
            deliveries: Some(worker.deliveries),
            covers_stream: worker.is_unfiltered,
            ..Default::default()
        };
        let named = self.consumers.iter().map(|name| {
            let (acknowledged, _, sequence) = self.position(name).unwrap_or_default();
            let uncounted = continuity::Worker {
                sequence,
                ..Default::default()
            };
            continuity::Worker {
                id: Some(concealed(name)),
                acknowledged,
                ..self.worker(name).map_or(uncounted, sight)
            }
        });
        named.chain(self.first_worker.iter().map(sight)).collect()
    }

    pub(super) fn ack_floor(&self, consumer: &str) -> Option<u64> {
        self.position(consumer).map(|(_, floor, _)| floor)
    }

    pub(super) fn position(&self, name: &str) -> Option<Position> {
        look_up(&self.positions, name).copied()
    }

    pub(super) fn worker(&self, name: &str) -> Option<&Worker> {
        look_up(&self.progress, name)
    }

    pub(super) fn consumers(&self) -> &[String] {
        &self.consumers
    }

    pub(super) fn has_consumer(&self, name: &str) -> bool {
        let digest = concealed(name);
        self.consumers
            .iter()
            .any(|known| *known == name || *known == digest)
    }

    pub(super) fn keep_position_of(&mut self, earlier: &Self, name: &str) {
        self.positions
            .insert(name.to_owned(), earlier.position(name).unwrap_or_default());
    }

    /// Adds a message. They have to come in the order of their sequences.
    pub(crate) fn add_message(&mut self, sequence: u64, time_ns: i64) {
        let Some(age_ns) = self.age_ns else {
            return;
        };
        let is_due = |(last, last_ns): &(u64, i64)| {
            sequence > *last && time_ns.abs_diff(*last_ns) >= age_ns / STAMPS_PER_AGE
        };
        if self.stamps.last().is_none_or(is_due) {
            if self.stamps.len() == MAX_STAMPS {
                self.stamps.remove(0);
            }
            self.stamps.push((sequence, time_ns));
        }
    }

    /// Keeps what is known of the earlier messages that the stream has retained.
    pub(super) fn retain_from(&mut self, earlier: &Self, retained: &Sequences) {
        self.markers = &earlier.markers & retained;
        let stamps = earlier.stamps.iter();
        for (sequence, time_ns) in stamps.filter(|(sequence, _)| retained.contains(*sequence)) {
            self.add_message(*sequence, *time_ns);
        }
    }

    pub(super) fn conceal_consumers(&mut self) {
        for name in self
            .consumers
            .iter_mut()
            .filter(|one| !one.starts_with('*'))
        {
            let position = self.positions.remove(name);
            let worker = self.progress.remove(name);
            *name = concealed(name);
            self.progress
                .extend(worker.map(|worker| (name.clone(), worker)));
            self.positions
                .extend(position.map(|one| (name.clone(), one)));
        }
    }

    /// Splits its consumers into those that have one of these names, and the others.
    pub(crate) fn split_consumers<'a>(
        &self,
        names: impl Iterator<Item = &'a String>,
    ) -> (Vec<String>, Vec<String>) {
        let names = names.flat_map(|name| [concealed(name), name.clone()]);
        let names: std::collections::BTreeSet<_> = names.collect();
        (self.consumers.iter().cloned()).partition(|name| names.contains(name))
    }

    pub(super) fn keep_consumers_of(&mut self, earlier: &Self) {
        self.consumers.clone_from(&earlier.consumers);
        self.positions.clone_from(&earlier.positions);
        self.progress.clear();
    }

    pub(super) fn add_consumers(&mut self, names: Vec<String>) {
        self.consumers.extend(names);
    }
}
