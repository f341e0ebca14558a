//! The model of `lifeboat_model::internal::effects` predicts what a real server does with each drawn message.

use std::collections::BTreeSet;

use lifeboat_compare::{Answer, Operation, Player, Request};
use lifeboat_harness::{Cluster, Runtime, parse_version};
use lifeboat_model::internal::effects::{
    Effect, Envelope, Present, Reception, Rejection, Removal, StreamModel,
};
use lifeboat_model::internal::filter_patterns;
use proptest::test_runner::RngSeed;
use serde_json::json;

use super::twin::sight::{Sight, Stored, kind_of, operation};

const STREAM: &str = "S";
/// A sequence counts as this many of the cases in `PROPTEST_CASES`.
const CASES_PER_SEQUENCE: u32 = 5;
/// Servers keep memory of deleted streams, so they are replaced after this many sequences.
const MAX_RUNS: u64 = 300;

/// Stands for the sequence of the new message.
const NEW: u64 = u64::MAX;

#[derive(Debug, PartialEq, Eq)]
enum Fate {
    /// With the sequences that the stream lacks afterwards.
    Acknowledged(BTreeSet<u64>),
    Rejected,
}

#[rstest::rstest]
#[tokio::test]
async fn model_predicts_what_a_publish_does(#[values("2.12.8", "2.15.1")] version: &str) {
    let version = parse_version(version).unwrap();
    let RngSeed::Fixed(first_seed) = super::seed() else {
        unreachable!("the seed is always fixed");
    };
    let start = || {
        Cluster::builder()
            .nodes(1)
            .runtime(Runtime::Process)
            .version(version.clone())
            .start()
    };
    let mut cluster = start().await.unwrap();
    let (mut publishes, mut removals, mut errors) = (0, 0, Vec::new());

    for number in 1..=u64::from(super::config().cases.div_ceil(CASES_PER_SEQUENCE)) {
        let mut player = Player::connect(&cluster, STREAM).await.unwrap();
        let seed = first_seed + number;
        for drawn in lifeboat_compare::draw(version.clone(), seed) {
            let kind = kind_of(&drawn);
            if kind == "publish" {
                let Some((predicted, observed)) = publish(&mut player, &drawn).await else {
                    continue;
                };
                publishes += 1;
                removals += u64::from(
                    matches!(&observed, Fate::Acknowledged(removed) if !removed.is_empty()),
                );
                if predicted != observed {
                    errors.push(format!(
                        "seed {seed}, {drawn}: predicted {predicted:?}, but {observed:?}"
                    ));
                }
            } else if !["publish_timed", "create_mirror", "create_source"].contains(&&*kind) {
                let (answer, _) = player.perform(&drawn).await.unwrap();
                if kind == "create_stream" && answer.error().is_some() {
                    break;
                }
            }
        }
        if !player.finish().await || number % MAX_RUNS == 0 {
            cluster = start().await.unwrap();
        }
    }

    println!("{publishes} publishes, of which {removals} have removed a message");
    assert!(errors.is_empty(), "{}", errors.join("\n"));
    assert!(removals > 0);
}

/// Publishes one message, without conditions, IDs and the times to live that no stream stores. Returns the predicted and the observed fate.
async fn publish(player: &mut Player, drawn: &Operation) -> Option<(Fate, Fate)> {
    let mut fields = json!(drawn);
    fields.as_object_mut().unwrap().retain(|name, value| {
        name != "count"
            && name != "Nats-Msg-Id"
            && !name.starts_with("Nats-Expected-")
            && !(name == "Nats-TTL" && (*value == "-1s" || *value == "0"))
    });
    let before = Sight::of(player, STREAM).await;
    let (answer, requests) = player.perform(&operation(fields)).await.unwrap();
    let after = Sight::of(player, STREAM).await;
    Some((
        predict(&before, &requests[0])?,
        observe(&before, &answer, &after),
    ))
}

fn observe(before: &Sight, answer: &Answer, after: &Sight) -> Fate {
    let sequences = |sight: &Sight| {
        sight
            .messages
            .iter()
            .map(|message| message.sequence)
            .collect::<BTreeSet<_>>()
    };
    let Some(sequence) = answer.sequences().and_then(|all| all[0].as_u64()) else {
        return Fate::Rejected;
    };
    let mut removed = &sequences(before) - &sequences(after);
    if !sequences(after).contains(&sequence) {
        removed.insert(NEW);
    }
    Fate::Acknowledged(removed)
}

/// Returns `None` where the model does not claim to be exact.
fn predict(before: &Sight, request: &Request) -> Option<Fate> {
    let model = StreamModel::of(before.config.as_object().unwrap()).unwrap();
    let envelope_of = |message: &Stored| {
        Envelope::new(
            message.subject.as_bytes(),
            message.headers.as_bytes(),
            message.payload.len(),
        )
        .at(message.sequence)
    };
    let mut present = Present::default();
    let mut held = Vec::new();
    for message in &before.messages {
        held.push(model.hold(&envelope_of(message)));
        present.add(
            message.subject.as_bytes(),
            model.hold(&envelope_of(message)),
        );
    }

    let headers = match &request.headers[..] {
        [] => String::new(),
        lines => format!("NATS/1.0\r\n{}\r\n\r\n", lines.join("\r\n")),
    };
    let message = Envelope::new(
        request.subject.as_bytes(),
        headers.as_bytes(),
        request.body.len(),
    );
    let filters = before
        .consumers
        .values()
        .flat_map(|info| filter_patterns(info["config"].as_object().unwrap()));
    let reception = Reception {
        max_payload: 1 << 20,
        filters: &filters.collect::<Vec<_>>(),
    };
    held.push(model.hold(&message));
    let removed = |removal: &Removal| {
        let mut removed: BTreeSet<_> = removal.displaced.iter().map(|held| held.sequence).collect();
        let mut excess = removal.excess;
        for oldest in held.iter().filter(|held| !removal.displaced.contains(held)) {
            if !excess.is_zero() || (removal.rolls_up_stream && oldest.sequence != NEW) {
                excess.remove_message(oldest.bytes);
                removed.insert(oldest.sequence);
            }
        }
        removed.extend(removal.rolled_up.iter().map(|held| held.sequence));
        removed
    };

    let bytes = held.iter().map(|held| held.bytes).sum();
    match model.effect(&present, &message, reception) {
        _ if is_inexact(before, &headers, bytes) || has_broken_counter(before) => None,
        Effect::Rejected(Rejection::Transformed) => None,
        Effect::Stored(removal) => Some(Fate::Acknowledged(removed(&removal))),
        Effect::Dropped(removal) => Some(Fate::Acknowledged(
            &removed(&removal) | &BTreeSet::from([NEW]),
        )),
        Effect::Rejected(_) => Some(Fate::Rejected),
        Effect::Unknown(unknown) => panic!("{unknown}"),
    }
}

/// 2.12.8 stores the increments of an atomic batch without their totals, and then rejects further ones with error 10172.
fn has_broken_counter(before: &Sight) -> bool {
    let mut messages = before.messages.iter();
    before.config["allow_msg_counter"] == true && messages.any(|message| message.payload.is_empty())
}

/// `bytes` is the size of the stream with the new message.
fn is_inexact(before: &Sight, headers: &str, bytes: u64) -> bool {
    let config = &before.config;
    // The server writes the payload of a counter, and the model takes the longest one.
    let has_size_limit = config["max_bytes"].is_u64() || config["max_msg_size"].is_u64();
    let is_estimated = config["allow_msg_counter"] == true && has_size_limit;
    // 2.12 rejects these messages, and 2.15 stores them.
    let fills_stream = config["discard"] == "new" && config["max_bytes"] == bytes;
    let rolls_up_full_subject = config["discard_new_per_subject"] == true
        && (headers.contains("Nats-Rollup") || headers.contains("Nats-Schedule"));
    // A server acknowledges a pending message that it evicts. With this policy, the earlier ones leave the queue too.
    let mut consumers = before.consumers.values();
    let acknowledges_earlier = config["retention"] == "interest"
        && consumers
            .any(|info| info["config"]["ack_policy"] == "all" && info["num_ack_pending"] != 0);
    is_estimated || fills_stream || rolls_up_full_subject || acknowledges_earlier
}
