//! Checking histories without a violation, and histories with exactly one.

use std::collections::{BTreeMap, BTreeSet};

use lifeboat::checker::{CheckReport, FindingKind, Rules, StreamRules, check};
use lifeboat::history::{AckOutcome, Event, LossScope, PublishOutcome, TimedEvent};
use lifeboat::model::{StreamSource, TestResult};
use lifeboat_archive::model::{ConsumerPosition, Digest, Fingerprint, Retention, SequencePair};
use proptest::collection::btree_set;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::config;

const STREAM: &str = "S";
const CONSUMER: &str = "c";

/// A drill without a violation.
#[derive(Debug, Clone)]
struct Drill {
    messages: u64,
    replicas: usize,
    /// Sequences without a message.
    gaps: BTreeSet<u64>,
}

fn drill() -> impl Strategy<Value = Drill> {
    // Swapping needs two messages.
    (2..40_u64, 1..4_usize, btree_set(1..40_u64, 0..5)).prop_map(|(messages, replicas, gaps)| {
        Drill {
            messages,
            replicas,
            gaps,
        }
    })
}

/// A violation that concerns one message on one replica.
#[derive(Debug, Clone, Copy)]
enum Violation {
    Drop,
    Duplicate,
    AlterSubject,
    AlterHeaders,
    AlterPayload,
    AlterTime,
    Swap,
    Invent,
}

const VIOLATIONS: &[Violation] = &[
    Violation::Drop,
    Violation::Duplicate,
    Violation::AlterSubject,
    Violation::AlterHeaders,
    Violation::AlterPayload,
    Violation::AlterTime,
    Violation::Swap,
    Violation::Invent,
];

impl Violation {
    /// The findings that it can cause.
    fn findings(self, replicas: usize) -> &'static [FindingKind] {
        match self {
            // Without another replica the message is lost.
            Self::Drop if replicas == 1 => &[
                FindingKind::LostPrefix,
                FindingKind::LostMiddle,
                FindingKind::LostSuffix,
            ],
            Self::Drop => &[FindingKind::ReplicaIncomplete],
            Self::Duplicate => &[FindingKind::Duplicated],
            Self::AlterSubject | Self::AlterHeaders | Self::AlterPayload | Self::AlterTime => {
                &[FindingKind::Altered]
            }
            Self::Swap => &[FindingKind::Reordered],
            Self::Invent => &[FindingKind::Unexpected],
        }
    }

    fn inject(self, stored: &mut Vec<Fingerprint>, at: Index) {
        let number = at.index(stored.len());
        let mut extra = stored[number].clone();
        extra.sequence = stored.last().unwrap().sequence + 1;
        match self {
            Self::Drop => drop(stored.remove(number)),
            Self::Duplicate => stored.push(extra),
            Self::AlterSubject => stored[number].subject.push('x'),
            Self::AlterHeaders => stored[number].headers = Digest::of(b"other"),
            Self::AlterPayload => stored[number].payload = Digest::of(b"other"),
            Self::AlterTime => stored[number].time_ns += 1,
            Self::Swap => {
                let other = (number + 1) % stored.len();
                let sequences = (stored[number].sequence, stored[other].sequence);
                stored.swap(number, other);
                (stored[number].sequence, stored[other].sequence) = sequences;
            }
            Self::Invent => {
                // With an id of another form, it would be a message of another client.
                extra.id = String::from("m999999");
                stored.push(extra);
            }
        }
    }
}

impl Drill {
    fn stream(&self) -> Vec<Fingerprint> {
        let sequences = (1..).filter(|sequence| !self.gaps.contains(sequence));
        (0..self.messages)
            .zip(sequences)
            .map(|(number, sequence)| Fingerprint {
                sequence,
                id: format!("m{number}"),
                subject: format!("s.{}", number % 3),
                time_ns: i64::try_from(sequence).unwrap() * 1000,
                headers: Digest::of(b"headers"),
                payload: Digest::of(&number.to_le_bytes()),
            })
            .collect()
    }

    /// Checks a history in which every message is published, delivered and acknowledged. `change` gets the number of
    /// each replica and the messages that it stores.
    fn check(&self, change: impl Fn(usize, &mut Vec<Fingerprint>)) -> CheckReport {
        let messages = self.stream();
        let mut events = vec![Event::WorkloadStarted];
        events.extend(messages.iter().flat_map(message_events));
        events.extend([Event::WorkloadStopped, self.position(&messages)]);
        for number in 0..self.replicas {
            let mut stored = messages.clone();
            change(number, &mut stored);
            events.extend(replica_events(number, stored));
        }
        let rules = Rules {
            lost: LossScope::Nothing,
            recovery_time: None,
            write_outage: None,
            min_acknowledged: 1,
            streams: BTreeMap::from([(
                STREAM.into(),
                StreamRules {
                    replicas: self.replicas,
                    consumers: vec![CONSUMER.into()],
                    retention: Retention::default(),
                    source: StreamSource::default(),
                },
            )]),
        };
        let events: Vec<_> = (0..)
            .zip(events)
            .map(|(at_us, event)| TimedEvent { at_us, event })
            .collect();
        check(&rules, &events)
    }

    /// The position of a consumer that has acknowledged all messages.
    fn position(&self, messages: &[Fingerprint]) -> Event {
        let pair = SequencePair {
            consumer: self.messages,
            stream: messages.last().unwrap().sequence,
        };
        Event::ConsumerPosition {
            stream: STREAM.into(),
            position: ConsumerPosition {
                name: CONSUMER.into(),
                delivered: pair,
                ack_floor: pair,
                pending: BTreeSet::new(),
            },
            undelivered: 0,
            last_sequence: None,
        }
    }
}

fn message_events(message: &Fingerprint) -> [Event; 4] {
    [
        Event::PublishStarted {
            stream: STREAM.into(),
            id: message.id.clone(),
            subject: message.subject.clone(),
            headers: message.headers,
            payload: message.payload,
        },
        Event::PublishFinished {
            stream: STREAM.into(),
            id: message.id.clone(),
            region: None,
            outcome: PublishOutcome::acknowledged(message.sequence),
        },
        Event::MessageDelivered {
            stream: STREAM.into(),
            consumer: CONSUMER.into(),
            attempt: 1,
            message: message.clone(),
        },
        Event::MessageAcked {
            stream: STREAM.into(),
            consumer: CONSUMER.into(),
            id: message.id.clone(),
            outcome: AckOutcome::Confirmed,
        },
    ]
}

/// The events of reading a replica, in the order of sequences.
fn replica_events(number: usize, mut stored: Vec<Fingerprint>) -> Vec<Event> {
    let node = format!("n{number}");
    stored.sort_by_key(|message| message.sequence);
    let read = Event::ReplicaRead {
        stream: STREAM.into(),
        node: node.clone(),
        messages: stored.len() as u64,
        defects: Vec::new(),
    };
    let stored = stored.into_iter().map(|message| Event::ReplicaMessage {
        stream: STREAM.into(),
        node: node.clone(),
        message,
    });
    stored.chain([read]).collect()
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn drill_without_violations_passes(drill in drill()) {
        let report = drill.check(|_, _| {});
        prop_assert_eq!(&report.findings, &[]);
        prop_assert_eq!(report.result, TestResult::Pass);
        prop_assert_eq!(report.metrics.acknowledged, drill.messages);
    }

    #[test]
    fn every_injected_violation_is_found(
        drill in drill(),
        violation in select(VIOLATIONS),
        at: Index,
        node: Index,
    ) {
        let node = node.index(drill.replicas);
        let report = drill.check(|number, stored| {
            if number == node {
                violation.inject(stored, at);
            }
        });
        prop_assert_eq!(report.result, TestResult::Fail);
        let kinds: Vec<_> = report.findings.iter().map(|finding| finding.kind).collect();
        let expected = violation.findings(drill.replicas);
        prop_assert!(expected.iter().any(|kind| kinds.contains(kind)), "{kinds:?}");
        let has_divergence = kinds.contains(&FindingKind::ReplicaDivergence);
        prop_assert_eq!(has_divergence, drill.replicas > 1, "{:?}", kinds);
    }
}
