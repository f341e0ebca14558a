//! Compares the results of thinned histories with those of the whole ones, after random changes.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{BufRead as _, BufReader};

use fastrand::Rng;
use flate2::read::GzDecoder;

use super::*;
use crate::checker::history_file::LoadedHistory;
use crate::checker::{StreamRules, check};
use crate::model::TestResult;

/// A recorded drill, fifty times as fast, so that few acknowledgements are samples.
fn recording() -> (Rules, Vec<TimedEvent>) {
    let file = include_bytes!("../../../../../tests/fixtures/histories/node-lost.jsonl.gz");
    let lines = BufReader::new(GzDecoder::new(&file[..])).lines();
    let parse = |line: String| serde_json::from_str::<TimedEvent>(&line).unwrap();
    let mut events: Vec<_> = lines.map(Result::unwrap).map(parse).collect();
    events.iter_mut().for_each(|timed| timed.at_us /= 50);
    let stream = StreamRules {
        replicas: 3,
        consumers: ["billing", "shipping"].map(String::from).to_vec(),
        retention: Default::default(),
        source: Default::default(),
    };
    let rules = Rules {
        lost: LossScope::Nothing,
        recovery_time: None,
        write_outage: None,
        min_acknowledged: 30,
        streams: BTreeMap::from([(String::from("ORDERS"), stream)]),
    };
    (rules, events)
}

/// Changes a number, an id or a digest of an event, or removes, repeats or moves it.
fn mutate(events: &mut Vec<TimedEvent>, random: &mut Rng) {
    let (at, other) = (random.usize(..events.len()), random.usize(..events.len()));
    let (number, digest) = (random.u64(..60), Digest::of(b"other"));
    let id = format!("ORDERS-{number}");
    let event = events[at].event.clone();
    match (random.u8(..8), &mut events[at].event) {
        (0, _) => drop(events.remove(at)),
        (1, _) => events.insert(
            other,
            TimedEvent {
                at_us: events[other].at_us,
                event,
            },
        ),
        (2, _) => events[at].event = std::mem::replace(&mut events[other].event, event),
        (
            field,
            Event::ReplicaMessage { message, .. } | Event::MessageDelivered { message, .. },
        ) => match field {
            3 => message.sequence = number,
            4 => message.id = id,
            5 => message.time_ns += 1,
            6 => message.payload = digest,
            _ => message.subject.push('x'),
        },
        (3, Event::PublishFinished { outcome, .. }) => {
            *outcome = PublishOutcome::Rejected { reason: id }
        }
        (_, Event::PublishFinished { outcome, .. }) => {
            *outcome = PublishOutcome::acknowledged(number)
        }
        (_, Event::PublishStarted { headers, .. }) => *headers = digest,
        (_, Event::ReplicaRead { messages, .. }) => *messages = number,
        (_, Event::ConsumerPosition { position, .. }) => position.ack_floor.stream = number,
        (
            _,
            Event::Account {
                fact:
                    AccountFact::Probed {
                        outcome: ProbeOutcome::Acknowledged(ack),
                        ..
                    },
            },
        ) => {
            ack.sequence = number;
        }
        _ => {}
    }
}

#[test]
fn a_thinned_history_passes_only_if_the_whole_one_does_with_the_same_metrics() {
    let (rules, recorded) = recording();
    let (mut confirmed, mut failed) = (0, 0);
    for seed in 0..1000 {
        let (mut events, mut random) = (recorded.clone(), Rng::with_seed(seed));
        (0..seed % 3).for_each(|_| mutate(&mut events, &mut random));
        let whole = check(&rules, &events);
        failed += u32::from(whole.result != TestResult::Pass);
        let Ok(thinned) = LoadedHistory::thin(&rules, |visit| {
            events.iter().cloned().for_each(visit);
            Ok::<(), Infallible>(())
        });
        if let Some(thinned) = thinned {
            assert_eq!(thinned.check(&rules).report, whole, "seed {seed}");
            assert!(seed % 3 > 0 || thinned.omitted_events > 100, "seed {seed}");
            confirmed += 1;
        }
    }
    assert!(confirmed > 333 && failed > 333, "{confirmed}, {failed}");
}
