//! What a backup records of a stream and its consumers, so that later losses can be found.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::worker::{ConsumerSummary, Worker};
use crate::continuity::{concealed, counts_of, digest_of_limits, sight_consumer};
use crate::copies::topology_of;
use crate::jetstream::{ConsumerInfo, StreamState, is_lasting};
use lifeboat_archive::internal::model::continuity;
use lifeboat_archive::internal::model::{Retention, RetentionPolicy, SequencePair, parse_time_ns};
use lifeboat_archive::internal::offline::{BackupFiles, Manifest};
use lifeboat_archive::internal::{Scan, Sequences, sequences_as_text};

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
    /// The last deliveries of a queue's consumers whose creation times are unknown, as in backups.
    #[serde(skip)]
    possible_workers: BTreeMap<String, SequencePair>,
    /// The number of sequences that only the index of the archive has. A restored stream can leave them out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) late_sequences: Option<u64>,
    /// The digest of the limits. Earlier releases did not record it.
    pub(super) limits: String,
    /// The size of the stream, which no message exceeds, and the number of its subjects.
    pub(super) bytes: Option<u64>,
    pub(super) subjects: Option<u64>,
    /// The number of messages of a bucket that were removed while it was read. Each can have been the last of one of these subjects.
    #[serde(skip_serializing_if = "lifeboat_archive::internal::model::is_zero")]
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
    /// How far it has copied each of its sources, by the key of that in headers.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) copied: BTreeMap<String, u64>,
    /// The time of the first message, as the server has reported it. Only for a stream with `max_age`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) first_time_ns: Option<i64>,
    /// Only for a queue. An interest stream keeps a message until the slowest one has finished it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    workers: Vec<Worker>,
    /// Points before version 5 of the repository format have only the first worker.
    #[serde(skip_serializing_if = "Option::is_none")]
    worker: Option<Worker>,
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

impl Holdings {
    pub(super) fn new<'a>(
        config: &Map<String, Value>,
        state: &Value,
        consumers: impl Iterator<Item = ConsumerSummary<'a>>,
    ) -> Self {
        let lasting = consumers.filter(|one| is_lasting(one.config));
        let (lasting, limits) = (Vec::from_iter(lasting), Retention::from_config(config));
        let is_queue = limits.policy != RetentionPolicy::Limits;
        let undated = lasting
            .iter()
            .filter(|one| is_queue && one.created.is_none());
        let workers = lasting.iter().copied().filter(|_| is_queue);
        Self {
            consumers: lasting.iter().map(|one| one.name.clone()).collect(),
            positions: lasting
                .iter()
                .filter_map(|one| position_of(one.name, one.delivered, one.ack_floor))
                .collect(),
            possible_workers: undated
                .map(|one| (one.name.clone(), one.delivered))
                .collect(),
            topology: Some(topology_of(config)),
            copied: BTreeMap::new(),
            first_time_ns: limits
                .age_ns
                .and(state["first_ts"].as_str())
                .and_then(parse_time_ns),
            workers: workers.filter_map(Worker::of).collect(),
            worker: None,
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
        let is_queue = files
            .config()
            .is_some_and(|config| Retention::from_config(config).policy != RetentionPolicy::Limits);
        for (name, (delivered, floor)) in BTreeMap::from_iter(archived.chain(saved)) {
            self.consumers.push(name.clone());
            self.positions.extend(position_of(name, delivered, floor));
            self.possible_workers
                .extend(is_queue.then(|| (name.clone(), delivered)));
        }
    }

    /// A point knows the workers by their creation times, and a backup in a directory by their names.
    pub(super) fn workers(&self) -> Vec<continuity::Worker> {
        let named = self.consumers.iter().map(|name| {
            let (acknowledged, _, sequence) = self.position(name).unwrap_or_default();
            continuity::Worker {
                id: Some(concealed(name)),
                sequence,
                acknowledged,
                deliveries: self
                    .possible_workers
                    .get(name)
                    .map(|delivered| delivered.consumer),
                ..Default::default()
            }
        });
        let dated = self
            .workers
            .iter()
            .chain(&self.worker)
            .map(|worker| continuity::Worker {
                created_ns: Some(worker.created_ns),
                sequence: worker.sequence,
                deliveries: Some(worker.deliveries),
                ..Default::default()
            });
        named.chain(dated).collect()
    }

    /// Returns the sequence up to which a consumer had acknowledged, if it has started again and so repeats or skips messages.
    pub(crate) fn lost_ack_floor(&self, now: &ConsumerInfo, stream: &StreamState) -> Option<u64> {
        let current = sight_consumer(now)?;
        let position = self.position(&now.name);
        let (acks, floor, delivered) = position.unwrap_or_default();
        let is_recreated = || {
            self.read_at_ns < now.created.as_deref().and_then(parse_time_ns)
                && !self.split_consumers([&now.name].into_iter()).0.is_empty()
        };
        let saved = continuity::SavedPosition {
            ack_floor: SequencePair {
                consumer: acks,
                stream: floor,
            },
            delivered,
            is_known: position.is_some() || is_recreated(),
        };
        continuity::find_lost_position(saved, current, &counts_of(stream)).map(|_| floor)
    }

    /// Whether a consumer was created again to continue at its saved position, as `restore consumer` does before nats-server 2.14.
    pub(crate) fn is_restored(&self, now: &ConsumerInfo) -> bool {
        let start = now.config.get("opt_start_seq").and_then(Value::as_u64);
        self.position(&now.name)
            .is_some_and(|(acks, floor, _)| acks > 0 && start == floor.checked_add(1))
    }

    pub(super) fn ack_floor(&self, consumer: &str) -> Option<u64> {
        self.position(consumer).map(|(_, floor, _)| floor)
    }

    fn position(&self, name: &str) -> Option<Position> {
        (self.positions.get(name))
            .or_else(|| self.positions.get(&concealed(name)))
            .copied()
    }

    /// The next point must not hide that a consumer has started again.
    pub(super) fn keep_lost_positions(
        &mut self,
        earlier: &Self,
        consumers: &[ConsumerInfo],
        stream: &StreamState,
    ) {
        let lost = consumers
            .iter()
            .filter(|one| is_lasting(&one.config) && earlier.lost_ack_floor(one, stream).is_some());
        self.positions.extend(lost.map(|one| {
            (
                one.name.clone(),
                earlier.position(&one.name).unwrap_or_default(),
            )
        }));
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
            *name = concealed(name);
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
    }

    pub(super) fn add_consumers(&mut self, names: Vec<String>) {
        self.consumers.extend(names);
    }
}
