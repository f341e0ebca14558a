//! Replacements that a faulty merge could make, and similar ones that lose nothing.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use super::*;
use lifeboat_archive::internal::{
    ConsumerState, Message, MessageArchiveWriter, Pending, StreamState,
};
use lifeboat_model::internal::{SequencePair, Sequences};

#[derive(Clone)]
struct Stored {
    sequence: u64,
    time_ns: i64,
    subject: &'static str,
    headers: String,
    payload: String,
}

/// Its time and its payload follow from its number.
fn order(sequence: u64, number: i64) -> Stored {
    Stored {
        sequence,
        time_ns: 1_800_000_000_000_000_000 + number,
        subject: "orders.new",
        headers: String::new(),
        payload: format!("order {number}"),
    }
}

fn orders(last: u8) -> Vec<Stored> {
    let all = (1..=last).map(|number| order(number.into(), number.into()));
    all.collect()
}

/// A copy of the order with the number `origin`.
fn copied(sequence: u64, origin: u8, destination: &'static str) -> Stored {
    let header = format!("Nats-Stream-Source: EU {origin} eu.> {destination} eu.new");
    Stored {
        subject: destination,
        headers: format!("NATS/1.0\r\n{header}\r\n\r\n"),
        payload: format!("order {origin}"),
        ..order(sequence, 100 + sequence.cast_signed())
    }
}

fn worker(delivered: u64, pending: &[u64]) -> Consumer {
    let config =
        json!({ "durable_name": "worker", "ack_policy": "explicit", "filter_subject": "orders.>" });
    let delivery = |sequence: &u64| Pending {
        sequence: *sequence,
        time_ns: 0,
    };
    Consumer {
        name: String::from("worker"),
        config: config.as_object().unwrap().clone(),
        created: None,
        state: ConsumerState {
            delivered: SequencePair {
                consumer: delivered,
                stream: delivered,
            },
            pending: pending.iter().map(|at| (*at, delivery(at))).collect(),
            ..ConsumerState::default()
        },
    }
}

struct Case {
    directory: TempDir,
    replacement: Replacement,
}

fn archive(directory: &TempDir, name: &str, messages: &[Stored]) -> StreamBackup {
    let state = StreamState {
        messages: messages.len() as u64,
        first_seq: messages.first().map_or(0, |first| first.sequence),
        last_seq: messages.last().map_or(0, |last| last.sequence),
        ..StreamState::default()
    };
    let mut writer = MessageArchiveWriter::begin(Vec::new(), &state, &[], 0).unwrap();
    for stored in messages {
        let message = Message {
            sequence: stored.sequence,
            subject: stored.subject.as_bytes(),
            headers: stored.headers.as_bytes(),
            payload: stored.payload.as_bytes(),
            time_ns: stored.time_ns,
        };
        writer.message(&message).unwrap();
    }
    let path = directory.path().join(format!("{name}.arc.s2"));
    fs::write(&path, writer.finish().unwrap()).unwrap();
    StreamBackup::open_now(&path).unwrap()
}

impl Case {
    fn new(running: &[Stored], backup: &[Stored], merged: &[Stored]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let source =
            |dest| json!({ "name": "EU", "subject_transforms": [{ "src": "eu.>", "dest": dest }] });
        let config = json!({ "sources": [source("billing"), source("audit")] });
        let replacement = Replacement {
            running: archive(&directory, "running", running),
            backup: archive(&directory, "backup", backup),
            merged: archive(&directory, "merged", merged),
            config: config.as_object().unwrap().clone(),
            consumers: Vec::new(),
            replaced_consumer: None,
            upstreams: BTreeMap::new(),
        };
        Self {
            directory,
            replacement,
        }
    }

    fn with_upstream(mut self, messages: &[Stored]) -> Self {
        let snapshot = UpstreamSnapshot {
            content: archive(&self.directory, "upstream", messages),
            withdrawn: Sequences::new(),
        };
        self.replacement.upstreams = [(String::from("EU"), snapshot)].into();
        self
    }

    fn lost(self) -> Vec<u64> {
        let absent = self.replacement.compare(&[]).unwrap().absent;
        absent.iter().map(|record| record.sequence).collect()
    }

    fn skipped(mut self, before: Consumer, after: Option<Consumer>) -> Option<u64> {
        self.replacement.running.consumers = vec![before];
        self.replacement.consumers = after.into_iter().collect();
        let mut skipped = self.replacement.compare(&[]).unwrap().skipped;
        skipped.remove("worker")
    }
}

#[test]
fn message_can_move_but_not_leave_or_change() {
    let running = [order(1, 8), order(2, 9)];
    let lost =
        |newer: &[Stored]| Case::new(&running, &orders(2), &[&orders(2), newer].concat()).lost();
    assert_eq!(lost(&[order(3, 8), order(4, 9)]), [0; 0]);
    assert_eq!(lost(&[order(3, 8)]), [2]);
    let mut changed = order(3, 8);
    changed.headers = String::from("NATS/1.0\r\nA: 1\r\n\r\n");
    assert_eq!(lost(&[changed, order(4, 9)]), [1]);
}

#[test]
fn equal_messages_count_one_by_one() {
    let ticks = [order(1, 5), order(2, 5), order(3, 5)];
    assert_eq!(Case::new(&ticks, &[], &ticks[..2]).lost(), [3]);
}

#[test]
fn messages_of_a_second_source_are_no_duplicates() {
    let both = [
        copied(1, 1, "billing"),
        copied(2, 1, "audit"),
        copied(3, 2, "billing"),
        copied(4, 2, "audit"),
    ];
    let half = [both[0].clone(), both[3].clone()];
    let case = Case::new(&both, &both, &half).with_upstream(&orders(2));
    // Only the source for billing is behind its last order.
    assert_eq!(case.lost(), [2]);
}

#[test]
fn message_that_was_copied_twice_has_to_stay_once() {
    let twice = [copied(1, 1, "audit"), copied(2, 1, "audit")];
    assert_eq!(Case::new(&twice, &[], &twice[..1]).lost(), [0; 0]);
    assert_eq!(Case::new(&twice, &[], &[]).lost(), [1]);
}

#[test]
fn copy_can_give_up_only_what_its_upstream_has_ahead() {
    let running = [
        copied(1, 1, "audit"),
        copied(2, 3, "audit"),
        copied(3, 4, "audit"),
    ];
    let lost = |upstream: &[Stored]| {
        Case::new(&running, &[], &running[..1])
            .with_upstream(upstream)
            .lost()
    };
    assert_eq!(lost(&orders(4)), [0; 0]);
    assert_eq!(lost(&orders(3)), [3]);
    assert_eq!(lost(&[order(7, 3), order(8, 4)]), [0; 0]);
}

#[test]
fn old_disk_can_lose_only_what_the_backup_had_lost() {
    let later = &orders(4)[2..];
    assert_eq!(Case::new(&orders(3), later, later).lost(), [0; 0]);
    assert_eq!(Case::new(&orders(3), later, &later[1..]).lost(), [3]);
    assert_eq!(Case::new(&[order(1, 9)], later, later).lost(), [1]);
}

#[test]
fn only_a_full_history_of_later_values_supersedes_one() {
    let lost = |history: u64, number| {
        let mut case = Case::new(&[order(1, number)], &[], &orders(3)[1..]);
        let config = &mut case.replacement.config;
        config.insert(String::from("max_msgs_per_subject"), history.into());
        case.lost().len()
    };
    assert_eq!([lost(2, 1), lost(3, 1), lost(2, 9)], [0, 1, 1]);
}

#[test]
fn consumer_can_move_back_but_not_forward() {
    let case = || Case::new(&orders(6), &orders(6), &orders(6));
    assert_eq!(case().skipped(worker(4, &[2]), Some(worker(1, &[]))), None);
    assert_eq!(
        case().skipped(worker(4, &[2]), Some(worker(5, &[2, 5]))),
        None
    );
    assert_eq!(
        case().skipped(worker(4, &[2]), Some(worker(5, &[]))),
        Some(2)
    );
    assert_eq!(case().skipped(worker(6, &[]), None), Some(0));

    let mut mixed = orders(6);
    mixed[4].subject = "refunds.new";
    let case = Case::new(&mixed, &[], &mixed);
    assert_eq!(case.skipped(worker(4, &[]), Some(worker(5, &[]))), None);
}

#[test]
fn work_in_the_backup_counts_after_a_rollback_but_not_after_a_replay() {
    let skipped = |running: &[Stored]| {
        let mut case = Case::new(running, &orders(6), &orders(6));
        case.replacement.backup.consumers = vec![worker(5, &[])];
        case.skipped(worker(1, &[]), Some(worker(5, &[])))
    };
    assert_eq!(skipped(&orders(3)), None);
    assert_eq!(skipped(&orders(6)), Some(4));
}

#[test]
fn consumer_has_to_receive_a_message_at_its_new_sequence() {
    let case = || {
        Case::new(
            &[order(1, 9)],
            &orders(2),
            &[order(1, 1), order(2, 2), order(3, 9)],
        )
    };
    assert_eq!(case().skipped(worker(0, &[]), Some(worker(2, &[]))), None);
    assert_eq!(
        case().skipped(worker(0, &[]), Some(worker(3, &[]))),
        Some(1)
    );
}

#[test]
fn removal_has_to_be_within_the_shown_one() {
    let removal = |messages, skipped: &[u64]| Removal {
        messages,
        skipped: skipped
            .iter()
            .map(|count| (String::from("worker"), *count))
            .collect(),
    };
    assert!(removal(2, &[1]).is_within(&removal(2, &[1])));
    assert!(!removal(3, &[]).is_within(&removal(2, &[1])));
    assert!(!removal(0, &[0]).is_within(&removal(2, &[])));
}
