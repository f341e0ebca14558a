//! Plays an accident on a model of a stream and its consumer, and checks by a ledger what the merged consumer receives.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

use super::placement::Placement;
use super::progress::{History, Layout, Progress};
use lifeboat_archive::internal::{Consumer, ConsumerState, Pending};
use lifeboat_model::internal::{SequencePair, Sequences};

const NAME: &str = "worker";

#[derive(Debug, Clone, Copy)]
enum Event {
    Publish,
    Delivery,
    /// These name a pending message by its index.
    Acknowledgement(usize),
    Redelivery(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Accident {
    Purge,
    Recreation,
}

/// A message is its number. The consumer has the state that a server gives it.
#[derive(Debug, Clone, Default)]
struct Stream {
    messages: BTreeMap<u64, u64>,
    last_sequence: u64,
    consumer: ConsumerState,
}

#[derive(Default)]
struct Ledger {
    published: u64,
    finished: BTreeSet<u64>,
}

impl Stream {
    fn play(&mut self, events: &[Event], ledger: &mut Ledger) {
        for event in events {
            self.apply(*event, ledger);
            let state = &mut self.consumer;
            state.ack_floor =
                state
                    .pending
                    .first_key_value()
                    .map_or(state.delivered, |(sequence, pending)| SequencePair {
                        stream: sequence - 1,
                        consumer: pending.sequence - 1,
                    });
        }
    }

    fn apply(&mut self, event: Event, ledger: &mut Ledger) {
        let state = &mut self.consumer;
        match event {
            Event::Publish => {
                ledger.published += 1;
                self.last_sequence += 1;
                self.messages.insert(self.last_sequence, ledger.published);
            }
            Event::Delivery => {
                if let Some((&sequence, _)) =
                    self.messages.range(state.delivered.stream + 1..).next()
                {
                    state.delivered.stream = sequence;
                    state.delivered.consumer += 1;
                    let delivery = Pending {
                        sequence: state.delivered.consumer,
                        time_ns: 1,
                    };
                    state.pending.insert(sequence, delivery);
                }
            }
            Event::Acknowledgement(index) => {
                if let Some(sequence) = state.pending.keys().nth(index).copied() {
                    state.pending.remove(&sequence);
                    state.redelivered.remove(&sequence);
                    ledger.finished.insert(self.messages[&sequence]);
                }
            }
            Event::Redelivery(index) => {
                if let Some(sequence) = state.pending.keys().nth(index) {
                    state.delivered.consumer += 1;
                    *state.redelivered.entry(*sequence).or_default() += 1;
                }
            }
        }
    }

    fn suffer(&mut self, accident: Accident) {
        let mut remains = Self::default();
        if accident == Accident::Purge {
            remains.last_sequence = self.last_sequence;
            remains.consumer.delivered = SequencePair {
                stream: self.last_sequence,
                consumer: self.consumer.delivered.consumer,
            };
            remains.consumer.ack_floor = remains.consumer.delivered;
        }
        *self = remains;
    }

    fn consumer(&self) -> Consumer {
        let config =
            json!({ "durable_name": NAME, "ack_policy": "explicit", "deliver_policy": "all" });
        Consumer {
            name: NAME.to_owned(),
            config: config.as_object().unwrap().clone(),
            created: None,
            state: self.consumer.clone(),
        }
    }
}

/// The messages of a new stream follow those of the backup.
fn merge(backup: &Stream, running: &Stream, accident: Accident) -> Stream {
    let (history, offset) = match accident {
        Accident::Purge => (History::Continued, 0),
        Accident::Recreation => (History::Parted, backup.last_sequence),
    };
    let last_sequence = running.last_sequence + offset;
    let placement = Placement::shifted(running.messages.keys().copied(), offset, last_sequence);
    let mut messages = backup.messages.clone();
    messages.extend(
        running
            .messages
            .iter()
            .map(|(sequence, number)| (sequence + offset, *number)),
    );
    let recreated = (accident == Accident::Recreation).then(|| NAME.to_owned());
    let layout = Layout {
        history,
        placement: &placement,
        live: &placement.up_to(u64::MAX),
        lacking: &backup.messages.keys().collect(),
        saved_end: backup.last_sequence,
        shared_end: 0,
        unproven: &Sequences::new(),
        recreated: &recreated.into_iter().collect(),
    };

    let all: Sequences = messages.keys().collect();
    let progress = Progress::of(&running.consumer(), Some(&backup.consumer()), &all, layout);
    Stream {
        consumer: progress.into_consumer(&all).state,
        messages,
        last_sequence,
    }
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        3 => Just(Event::Publish),
        3 => Just(Event::Delivery),
        2 => (0..3_usize).prop_map(Event::Acknowledgement),
        2 => (0..3_usize).prop_map(Event::Redelivery),
    ];
    prop::collection::vec(event, 0..30)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 3000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn consumer_skips_nothing_unfinished_and_repeats_only_what_the_accident_has_erased(
        before_backup in events(),
        before_accident in events(),
        accident in prop_oneof![Just(Accident::Purge), Just(Accident::Recreation)],
        afterwards in events(),
    ) {
        let (mut running, mut ledger) = (Stream::default(), Ledger::default());
        running.play(&before_backup, &mut ledger);
        let (backup, saved_work) = (running.clone(), ledger.finished.clone());
        running.play(&before_accident, &mut ledger);
        let erased_work = &ledger.finished - &saved_work;
        running.suffer(accident);
        running.play(&afterwards, &mut ledger);

        let Stream { messages, consumer, .. } = merge(&backup, &running, accident);
        for (sequence, number) in messages {
            let is_received = sequence > consumer.delivered.stream || consumer.pending.contains_key(&sequence);
            if !erased_work.contains(&number) {
                prop_assert_eq!(is_received, !ledger.finished.contains(&number), "message {}", number);
            }
        }
    }
}
