//! The cases that drawn messages do not reach. `tests/properties/effects.rs` has those.

use serde_json::{Value, json};

use super::*;
use crate::headers::HeaderBlock;

fn model(mut config: Value) -> Result<StreamModel, Unknown> {
    config["subjects"] = json!(["a", "b"]);
    StreamModel::of(config.as_object().unwrap())
}

fn envelope(subject: &str, headers: &[&str]) -> Envelope {
    let block = format!("NATS/1.0\r\n{}\r\n\r\n", headers.join("\r\n"));
    Envelope::new(subject.as_bytes(), block.as_bytes(), 1)
}

/// Publishes to a stream that has message 1 on `a`, and message 2 on `b`.
fn effect(config: Value, message: &Envelope) -> Effect {
    let model = model(config).unwrap();
    let mut present = Present::default();
    for (sequence, subject) in [(1, "a"), (2, "b")] {
        let stored = envelope(subject, &[]).at(sequence);
        present.add(subject.as_bytes(), model.hold(&stored));
    }
    let reception = Reception {
        max_payload: 1 << 20,
        filters: &[],
    };
    model.effect(&present, message, reception)
}

fn removal(config: Value, message: &Envelope) -> Removal {
    match effect(config, message) {
        Effect::Stored(removal) => removal,
        other @ (Effect::Dropped(_) | Effect::Rejected(_) | Effect::Unknown(_)) => {
            panic!("{other:?}")
        }
    }
}

#[test]
fn setting_or_choice_of_a_newer_server_is_unknown_once_it_is_set() {
    for (name, value) in [("keep_latest", json!(5)), ("discard", json!("largest"))] {
        let unknown = model(json!({ name: value })).unwrap_err();
        assert_eq!(unknown, Unknown::Setting(name.to_owned()));
    }
    assert!(model(json!({ "keep_latest": 0, "compaction": {} })).is_ok());
}

#[test]
fn only_headers_with_the_prefix_of_servers_can_be_unknown() {
    let unknown = effect(json!({}), &envelope("a", &["Nats-Evict: b"]));
    assert_eq!(
        unknown,
        Effect::Unknown(Unknown::Header("Nats-Evict".into()))
    );
    let harmless = envelope("a", &["Evict: b", "nats-evict: b"]);
    assert_eq!(removal(json!({}), &harmless), Removal::default());
}

#[test]
fn rollup_needs_its_exact_name_and_takes_any_case_of_its_value() {
    let rolls_up = |header| {
        let config = json!({ "allow_rollup_hdrs": true });
        removal(config, &envelope("a", &[header])).rolls_up_stream
    };
    assert!(rolls_up("Nats-Rollup: ALL"));
    assert!(!rolls_up("nats-rollup: all"));
}

#[test]
fn produced_message_ends_its_schedule_unless_it_is_published_again() {
    let config = json!({ "allow_rollup_hdrs": true, "allow_msg_schedules": true });
    let stored = b"NATS/1.0\r\nNats-Scheduler: b\r\nNats-Schedule-Next: purge\r\n\r\n";
    let ended = removal(config.clone(), &Envelope::new(b"a", stored, 0));
    assert_eq!(ended.rolled_up[0].sequence, 2);

    let again = HeaderBlock::of_stored(stored).to_bytes();
    let kept = removal(config, &Envelope::new(b"a", &again, 0));
    assert_eq!(kept, Removal::default());
}

#[test]
fn published_headers_keep_their_bytes_and_order() {
    let stored = b"NATS/1.0\r\nZ:  caf\xe9 \r\nNats-Expected-Stream: S\r\nA: 1\r\nA: 2\r\n\r\n";
    let block = HeaderBlock::of_stored(stored).with("B", 3).to_bytes();
    assert_eq!(
        block,
        b"NATS/1.0\r\nZ:  caf\xe9 \r\nA: 1\r\nA: 2\r\nB: 3\r\n\r\n"
    );
}

#[test]
fn counter_gets_its_saved_total_only_with_evidence_that_it_began_again() {
    use CounterLoss::{NewStream, Removed, Unproven};
    let lost = |total, loss| {
        let history = CounterHistory {
            saved_total: 1000,
            earlier_total: 0,
            later: Some(Reading {
                total,
                increment: 1,
            }),
            loss,
        };
        history.lost_total()
    };
    assert_eq!(lost(1, Removed), LostTotal::Known(1000));
    assert_eq!(lost(3, NewStream), LostTotal::Known(1000));
    assert_eq!(lost(1003, NewStream), LostTotal::Unknown);
    assert_eq!(lost(1001, Unproven), LostTotal::Known(0));
    // A gauge can have passed 0, and a purge can have kept the last message.
    assert_eq!(lost(1, Unproven), LostTotal::Unknown);
    assert_eq!(lost(1500, Removed), LostTotal::Unknown);
}
