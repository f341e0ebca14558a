//! Checks histories with and without violations.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::*;
use crate::history::{
    AckOutcome, BucketObject, BucketValue, ClientEvent, PubAck, PublishOutcome, STANDBY,
};
use crate::history::{
    AppEvent, Event, Inventory, LossScope, OutsideOperation, StepResult, TimedEvent,
};
use crate::model::StreamSource;
use crate::model::TestResult;
use lifeboat_model::internal::{
    ConsumerPosition, Digest, Fingerprint, Retention, RetentionPolicy, SequencePair,
};
use std::time::Duration;

const S: &str = "S";
const C: &str = "c";

/// Changes the messages of a replica.
type Change = fn(&mut Vec<Fingerprint>);

/// Builds a history in which every message is published, delivered and acknowledged.
struct HistoryBuilder {
    events: Vec<Event>,
    stream: Vec<Fingerprint>,
}

fn message(number: u64, sequence: u64) -> Fingerprint {
    Fingerprint {
        sequence,
        id: format!("m{number}"),
        subject: String::from("s"),
        time_ns: i64::try_from(number).unwrap(),
        headers: Digest::of(b"h"),
        payload: Digest::of(&number.to_le_bytes()),
    }
}

impl HistoryBuilder {
    fn new() -> Self {
        Self {
            events: vec![Event::WorkloadStarted],
            stream: Vec::new(),
        }
    }

    fn publish(&mut self, numbers: std::ops::RangeInclusive<u64>) -> &mut Self {
        for number in numbers {
            let sequence = self.stream.last().map_or(1, |last| last.sequence + 1);
            let message = message(number, sequence);
            self.send(&message, PublishOutcome::acknowledged(sequence));
            self.deliver(&message);
            self.stream.push(message);
        }
        self
    }

    fn send(&mut self, message: &Fingerprint, outcome: PublishOutcome) {
        self.events.push(Event::PublishStarted {
            stream: S.into(),
            id: message.id.clone(),
            subject: message.subject.clone(),
            headers: message.headers,
            payload: message.payload,
        });
        self.events.push(Event::PublishFinished {
            stream: S.into(),
            id: message.id.clone(),
            region: None,
            outcome,
        });
    }

    fn deliver(&mut self, message: &Fingerprint) {
        self.events.push(Event::MessageDelivered {
            stream: S.into(),
            consumer: C.into(),
            attempt: 1,
            message: message.clone(),
        });
        self.events.push(Event::MessageAcked {
            stream: S.into(),
            consumer: C.into(),
            id: message.id.clone(),
            outcome: AckOutcome::Confirmed,
        });
    }

    fn fault(&mut self) -> &mut Self {
        self.events.extend([
            Event::StepStarted {
                number: 1,
                text: "kill".into(),
            },
            Event::FaultStarted {
                fault: String::from("kill, wipe"),
                node: "n1".into(),
            },
            Event::StepFinished {
                number: 1,
                result: StepResult::Done,
            },
        ]);
        self
    }

    fn step(&mut self, number: usize, text: &str) -> &mut Self {
        let text = text.into();
        self.events.push(Event::StepStarted { number, text });
        self
    }

    fn backup(&mut self, floor: u64) -> &mut Self {
        let last = self.stream.last().unwrap().sequence;
        let pair = |stream| SequencePair {
            consumer: stream,
            stream,
        };
        self.events.push(Event::BackupFinished {
            stream: S.into(),
            backup: "b".into(),
            messages: last,
            last_sequence: last,
            consumers: vec![ConsumerPosition {
                name: C.into(),
                delivered: pair(floor),
                ack_floor: pair(floor),
                pending: BTreeSet::new(),
            }],
        });
        self
    }

    fn restore(&mut self, keep: usize) -> &mut Self {
        self.stream.truncate(keep);
        self.events.extend([
            Event::DeleteStarted { stream: S.into() },
            Event::RestoreStarted {
                stream: S.into(),
                backup: "b".into(),
            },
            Event::Recovered { stream: S.into() },
        ]);
        self
    }

    /// Finishes the history. Each replica stores the messages of the stream, changed by a function.
    fn end(&mut self, replicas: &[Change]) -> Vec<TimedEvent> {
        self.events.push(Event::WorkloadStopped);
        let last = self.stream.last().map_or(0, |last| last.sequence);
        let pair = SequencePair {
            consumer: last,
            stream: last,
        };
        self.events.push(Event::ConsumerPosition {
            stream: S.into(),
            position: ConsumerPosition {
                name: C.into(),
                delivered: pair,
                ack_floor: pair,
                pending: BTreeSet::new(),
            },
            undelivered: 0,
            last_sequence: Some(last),
        });
        for (index, change) in replicas.iter().enumerate() {
            let node = format!("n{}", index + 2);
            let mut stored = self.stream.clone();
            change(&mut stored);
            let messages = stored.len() as u64;
            for message in stored {
                self.events.push(Event::ReplicaMessage {
                    stream: S.into(),
                    node: node.clone(),
                    message,
                });
            }
            self.events.push(Event::ReplicaRead {
                stream: S.into(),
                node,
                messages,
                defects: vec![],
            });
        }
        let events = self.events.drain(..).enumerate();
        events
            .map(|(index, event)| TimedEvent {
                at_us: index as u64,
                event,
            })
            .collect()
    }
}

/// Stores and delivers a message of another client.
fn add_foreign(history: &mut HistoryBuilder, id: &str) {
    let sequence = history.stream.len() as u64 + 1;
    let foreign = Fingerprint {
        id: id.to_owned(),
        ..message(1000 + sequence, sequence)
    };
    history.deliver(&foreign);
    history.stream.push(foreign);
}

#[test]
fn messages_of_other_clients_are_counted_and_compared_between_replicas() {
    let end = |change: Change| {
        let mut history = HistoryBuilder::new();
        history.publish(1..=3);
        for id in ["", "", "order-7", "order-7"] {
            add_foreign(&mut history, id);
        }
        history.publish(4..=5).end(&[unchanged, change])
    };
    let (rules, events) = (rules(LossScope::Nothing, 2), end(unchanged));
    assert_eq!(check(&rules, &events).findings, []);
    let measured = RecoveryMetrics::measure(&Model::new(&rules, &HistoryIndex::new(&events))).0;
    assert_eq!(measured.foreign_messages, 4);
    let changes: [Change; 2] = [
        |stored| drop(stored.remove(3)),
        |stored| stored[4].payload = Digest::of(b"other"),
    ];
    for change in changes {
        let report = check(&rules, &end(change));
        assert_eq!(kinds(&report), [FindingKind::ReplicaDivergence]);
    }
}

#[test]
fn recovery_point_is_the_age_of_the_oldest_message_that_the_fault_destroyed() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=3).backup(3).publish(4..=6).fault();
    history.publish(7..=8).restore(3).publish(9..=9);
    let (rules, events) = (rules(LossScope::AfterBackup, 1), history.end(&[unchanged]));
    assert_eq!(check(&rules, &events).metrics.lost, 5);
    let measured = RecoveryMetrics::measure(&Model::new(&rules, &HistoryIndex::new(&events))).0;
    assert_eq!(measured.destroyed_in_recovery, 2);
    // An event takes a microsecond: two more of message 4, eight of the next two, and two of the step.
    assert_eq!(measured.recovery_point_seconds, Some(12e-6));
}

#[test]
fn messages_during_an_earlier_deletion_are_not_destroyed_by_the_recovery() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=3).backup(3).fault().publish(4..=5);
    history.step(2, "delete_stream");
    let deletion = Event::DeleteStarted { stream: S.into() };
    history.events.push(deletion);
    history.publish(6..=6).step(3, "restore").restore(3);
    let (rules, events) = (rules(LossScope::AfterBackup, 1), history.end(&[unchanged]));
    let metrics = RecoveryMetrics::measure(&Model::new(&rules, &HistoryIndex::new(&events))).0;
    assert_eq!(check(&rules, &events).metrics.lost, 3);
    assert_eq!(metrics.destroyed_in_recovery, 0);
}

fn rules(lost: LossScope, replicas: usize) -> Rules {
    Rules {
        lost,
        recovery_time: None,
        write_outage: None,
        min_acknowledged: 1,
        streams: BTreeMap::from([(
            S.into(),
            StreamRules {
                replicas,
                consumers: vec![C.into()],
                retention: Retention::default(),
                source: StreamSource::default(),
            },
        )]),
    }
}

fn kinds(report: &CheckReport) -> Vec<FindingKind> {
    report.findings.iter().map(|finding| finding.kind).collect()
}

fn unchanged(_: &mut Vec<Fingerprint>) {}

fn check_history(
    lost: LossScope,
    history: &mut HistoryBuilder,
    replicas: &[Change],
) -> CheckReport {
    let (rules, events) = (rules(lost, replicas.len()), history.end(replicas));
    let report = check(&rules, &events);
    expect_equal_losses(&rules, &events, &report);
    report
}

/// Fails unless [`losses`] returns the messages that the report counts as lost, with the same kinds.
fn expect_equal_losses(rules: &Rules, events: &[TimedEvent], report: &CheckReport) {
    use FindingKind::{LostMiddle, LostPrefix, LostSuffix};
    let lost: Vec<_> = losses(&Model::new(rules, &HistoryIndex::new(events)))
        .into_iter()
        .flat_map(|stream| stream.lost)
        .collect();
    assert_eq!(lost.len() as u64, report.metrics.lost, "{lost:?}");
    let unexpected = lost.iter().filter(|message| !message.is_allowed);
    let expected: BTreeSet<_> = unexpected.map(|message| message.kind).collect();
    let found: BTreeSet<_> = kinds(report)
        .into_iter()
        .filter(|kind| [LostPrefix, LostMiddle, LostSuffix].contains(kind))
        .collect();
    assert_eq!(expected, found, "{lost:?}");
}

#[test]
fn a_history_without_violations_passes() {
    let report = check_history(
        LossScope::Nothing,
        HistoryBuilder::new().publish(1..=9),
        &[unchanged, unchanged],
    );
    assert_eq!(report.findings, []);
    assert_eq!(report.result, TestResult::Pass);
    assert_eq!((report.metrics.acknowledged, report.metrics.lost), (9, 0));
}

#[test]
fn losses_are_classified_by_where_messages_are_missing() {
    let cases: [(Change, FindingKind); 3] = [
        (
            |messages| drop(messages.drain(..2)),
            FindingKind::LostPrefix,
        ),
        (|messages| drop(messages.remove(4)), FindingKind::LostMiddle),
        (|messages| messages.truncate(7), FindingKind::LostSuffix),
    ];
    for (change, kind) in cases {
        let report = check_history(
            LossScope::Nothing,
            HistoryBuilder::new().publish(1..=9),
            &[change, change],
        );
        assert_eq!(report.result, TestResult::Fail);
        assert!(kinds(&report).contains(&kind), "{report:?}");
    }
    let nothing: Change = Vec::clear;
    let report = check_history(
        LossScope::Nothing,
        HistoryBuilder::new().publish(1..=9),
        &[nothing],
    );
    assert_eq!(report.metrics.lost, 9);
    assert_eq!(report.result, TestResult::Fail);
}

#[test]
fn violations_on_one_replica_are_found() {
    let cases: [(Change, FindingKind); 7] = [
        (
            |messages| drop(messages.remove(4)),
            FindingKind::ReplicaIncomplete,
        ),
        (
            |messages| messages[3].payload = Digest::of(b"other"),
            FindingKind::Altered,
        ),
        (
            |messages| messages[3].headers = Digest::of(b"other"),
            FindingKind::Altered,
        ),
        (|messages| messages[3].time_ns += 1, FindingKind::Altered),
        (
            |messages| messages.push(message(1, 10)),
            FindingKind::Duplicated,
        ),
        (
            |messages| messages.push(message(99, 10)),
            FindingKind::Unexpected,
        ),
        (
            |messages| {
                let sequences = (messages[3].sequence, messages[4].sequence);
                messages.swap(3, 4);
                (messages[3].sequence, messages[4].sequence) = sequences;
            },
            FindingKind::Reordered,
        ),
    ];
    for (change, kind) in cases {
        let report = check_history(
            LossScope::Nothing,
            HistoryBuilder::new().publish(1..=9),
            &[unchanged, change],
        );
        let found = kinds(&report);
        assert!(found.contains(&kind), "{kind:?}: {report:?}");
        assert!(
            found.contains(&FindingKind::ReplicaDivergence),
            "{report:?}"
        );
    }
}

#[test]
fn rejected_messages_must_not_be_stored_but_unknown_ones_may_be() {
    let reason = String::from("no responders");
    let outcomes = [
        (
            PublishOutcome::Rejected {
                reason: reason.clone(),
            },
            TestResult::Fail,
        ),
        (PublishOutcome::Unknown { reason }, TestResult::Pass),
    ];
    for (outcome, result) in outcomes {
        let mut history = HistoryBuilder::new();
        history.publish(1..=8);
        let last = message(9, 9);
        history.send(&last, outcome);
        history.deliver(&last);
        history.stream.push(last);
        assert_eq!(
            check_history(LossScope::Nothing, &mut history, &[unchanged]).result,
            result
        );
    }
}

#[test]
fn missing_replicas_fail_and_unread_replicas_are_inconclusive() {
    let events = HistoryBuilder::new()
        .publish(1..=9)
        .end(&[unchanged, unchanged]);
    let report = check(&rules(LossScope::Nothing, 3), &events);
    assert_eq!(kinds(&report), [FindingKind::ReplicaCount]);
    let unread: Vec<_> = events
        .into_iter()
        .filter(|timed| !matches!(timed.event, Event::ReplicaRead { .. }))
        .collect();
    let report = check(&rules(LossScope::Nothing, 2), &unread);
    assert_eq!(report.result, TestResult::Inconclusive);
}

#[test]
fn a_restore_may_lose_only_messages_after_the_backup() {
    let report_with = |keep, expected: &[FindingKind]| {
        let mut history = HistoryBuilder::new();
        history
            .publish(1..=5)
            .backup(5)
            .publish(6..=8)
            .fault()
            .restore(keep);
        let report = check_history(
            LossScope::AfterBackup,
            history.publish(20..=22),
            &[unchanged],
        );
        assert_eq!(kinds(&report), expected, "{report:?}");
        report
    };
    assert_eq!(report_with(5, &[]).metrics.lost, 3);
    assert_eq!(report_with(4, &[FindingKind::LostMiddle]).metrics.lost, 4);
    report_with(6, &[FindingKind::Unexpected, FindingKind::Undelivered]);
}

#[test]
fn without_a_backup_all_messages_before_the_fault_are_expected_to_be_lost() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=5).fault().stream.clear();
    let report = check_history(LossScope::BeforeFault, history.publish(6..=8), &[unchanged]);
    assert_eq!(report.findings, []);
    assert_eq!(report.metrics.lost, 5);
    let mut history = HistoryBuilder::new();
    let report = check_history(
        LossScope::BeforeFault,
        history.publish(1..=5).fault().publish(6..=8),
        &[unchanged],
    );
    assert_eq!(kinds(&report), [FindingKind::Unexpected]);
}

#[test]
fn redeliveries_of_acknowledged_messages_are_found() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=5);
    history.deliver(&message(3, 3));
    let report = check_history(LossScope::Nothing, &mut history, &[unchanged]);
    assert_eq!(kinds(&report), [FindingKind::Redelivered]);
}

#[test]
fn a_restored_consumer_continues_at_its_position_in_the_backup() {
    let findings_with = |ack_floor: u64, redelivered: &[u64]| {
        let mut history = HistoryBuilder::new();
        history.publish(1..=5).backup(ack_floor).fault().restore(5);
        for number in redelivered {
            history.deliver(&message(*number, *number));
        }
        kinds(&check_history(
            LossScope::AfterBackup,
            &mut history,
            &[unchanged],
        ))
    };
    assert_eq!(findings_with(5, &[]), []);
    assert_eq!(findings_with(3, &[4, 5]), []);
    assert_eq!(findings_with(3, &[5]), [FindingKind::Undelivered]);
    assert_eq!(findings_with(3, &[3, 4, 5]), [FindingKind::Redelivered]);
}

#[test]
fn acknowledgements_of_a_replaced_stream_are_undone() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=3).backup(2);
    history.event(Event::RestoreStarted {
        stream: S.into(),
        backup: "b".into(),
    });
    // The old consumer works until the stream is replaced.
    history.deliver(&message(3, 3));
    history.event(Event::RestoreFinished {
        stream: S.into(),
        backup: "b".into(),
    });
    history.deliver(&message(3, 3));
    let report = check_history(LossScope::AfterBackup, &mut history, &[unchanged]);
    assert_eq!(report.findings, []);
}

#[test]
fn undelivered_messages_are_found() {
    let mut events = HistoryBuilder::new().publish(1..=5).end(&[unchanged]);
    events.retain(
        |timed| !matches!(&timed.event, Event::MessageDelivered { message, .. } if message.id == "m4"),
    );
    let report = check(&rules(LossScope::Nothing, 1), &events);
    assert_eq!(kinds(&report), [FindingKind::Undelivered]);
}

#[test]
fn messages_that_are_stored_after_a_consumer_ended_need_no_delivery() {
    let mut events = HistoryBuilder::new().publish(1..=5).end(&[unchanged]);
    events.retain(
        |timed| !matches!(&timed.event, Event::MessageDelivered { message, .. } if message.id == "m5"),
    );
    for timed in &mut events {
        if let Event::ConsumerPosition {
            position,
            last_sequence,
            ..
        } = &mut timed.event
        {
            position.delivered.stream = 4;
            position.ack_floor.stream = 4;
            *last_sequence = Some(4);
        }
    }
    let report = check(&rules(LossScope::Nothing, 1), &events);
    assert_eq!(report.findings, []);
}

#[test]
fn a_failed_step_fails_the_drill_and_a_step_that_did_not_run_makes_it_inconclusive() {
    let reason = String::from("no");
    for (end, result) in [
        (
            StepResult::Failed {
                reason: reason.clone(),
            },
            TestResult::Fail,
        ),
        (StepResult::NotRun { reason }, TestResult::Inconclusive),
    ] {
        let mut history = HistoryBuilder::new();
        history.publish(1..=5).events.extend([
            Event::StepStarted {
                number: 1,
                text: "wait".into(),
            },
            Event::StepFinished {
                number: 1,
                result: end,
            },
        ]);
        assert_eq!(
            check_history(LossScope::Nothing, &mut history, &[unchanged]).result,
            result
        );
    }
    let mut history = HistoryBuilder::new();
    history.publish(1..=5).events.push(Event::StepStarted {
        number: 1,
        text: "wait".into(),
    });
    assert_eq!(
        check_history(LossScope::Nothing, &mut history, &[unchanged]).result,
        TestResult::Inconclusive
    );
}

#[test]
fn a_server_panic_fails_the_drill_and_another_exit_makes_it_inconclusive() {
    let aborted = || Event::DrillAborted {
        reason: String::from("the server on n1 exited"),
    };
    let panicked = Event::ServerPanicked {
        node: String::from("n1"),
        text: String::from("panic: out of range"),
    };
    for (events, result) in [
        (vec![aborted()], TestResult::Inconclusive),
        (vec![panicked, aborted()], TestResult::Fail),
    ] {
        let mut history = HistoryBuilder::new();
        history.publish(1..=5).events.extend(events);
        let report = check_history(LossScope::Nothing, &mut history, &[unchanged]);
        assert_eq!(report.result, result);
        let mut findings = report.findings.iter();
        let finding = findings.find(|finding| finding.kind == FindingKind::ServerPanicked);
        assert!(finding.is_none_or(|finding| {
            finding
                .text
                .contains("on n1 exited with a panic: panic: out")
        }),);
    }
}

#[test]
fn recovery_time_and_write_outage_are_compared_with_their_limits() {
    let events = HistoryBuilder::new()
        .publish(1..=5)
        .fault()
        .publish(6..=9)
        .end(&[unchanged]);
    let mut rules = rules(LossScope::Nothing, 1);
    rules.write_outage = Some(Duration::from_secs(1));
    rules.recovery_time = Some(Duration::from_secs(1));
    let report = check(&rules, &events);
    assert_eq!(
        report.result,
        TestResult::Inconclusive,
        "no recovery was recorded"
    );
    rules.recovery_time = None;
    rules.write_outage = Some(Duration::from_nanos(1));
    assert_eq!(kinds(&check(&rules, &events)), [FindingKind::TooSlow]);
}

#[test]
fn a_fault_that_is_seen_late_begins_with_the_first_failed_publish_of_its_step() {
    let lead = |before_step: u64, in_step: u64| {
        let mut history = HistoryBuilder::new();
        let reject = |history: &mut HistoryBuilder, number| {
            let reason = String::from("no responders");
            history.send(&message(number, 0), PublishOutcome::Rejected { reason });
        };
        history.publish(1..=2);
        (10..10 + before_step).for_each(|number| reject(&mut history, number));
        let (text, fault, node) = Default::default();
        history.events.push(Event::StepStarted { number: 1, text });
        (20..20 + in_step).for_each(|number| reject(&mut history, number));
        let seen = history.events.len() as u64;
        history.events.extend([
            Event::FaultStarted { fault, node },
            Event::Recovered { stream: S.into() },
        ]);
        let (rules, events) = (
            rules(LossScope::Nothing, 1),
            history.publish(3..=3).end(&[unchanged]),
        );
        let span = recovery_span(&Model::new(&rules, &HistoryIndex::new(&events)));
        seen - span.unwrap().0
    };
    // Each publish has two events, of one microsecond each.
    assert_eq!(
        [lead(0, 0), lead(3, 0), lead(0, 2), lead(3, 2)],
        [0, 0, 4, 4]
    );
}

#[test]
fn an_incomplete_drill_fails_only_on_safety_violations() {
    let result_with = |change: Change| {
        let mut history = HistoryBuilder::new();
        let reason = String::from("no");
        history.publish(1..=5).events.extend([
            Event::StepStarted {
                number: 1,
                text: "kill".into(),
            },
            Event::StepFinished {
                number: 1,
                result: StepResult::NotRun { reason },
            },
        ]);
        check(
            &rules(LossScope::Nothing, 3),
            &history.end(&[change, change]),
        )
        .result
    };
    assert_eq!(
        result_with(unchanged),
        TestResult::Inconclusive,
        "a missing replica does not concern safety"
    );
    assert_eq!(
        result_with(|messages| drop(messages.remove(2))),
        TestResult::Fail
    );
}

#[test]
fn a_lagging_minority_shows_no_loss_after_a_step_that_did_not_run() {
    let lagging: Change = |messages| messages.truncate(3);
    let loses = |is_aborted: bool, replicas: &[Change]| {
        let mut history = HistoryBuilder::new();
        let reason = String::from("no");
        let aborted = is_aborted.then_some(Event::DrillAborted { reason });
        history.publish(1..=5).events.extend(aborted);
        let mut rules = rules(LossScope::Nothing, 3);
        rules.streams.get_mut(S).unwrap().consumers.clear();
        let report = check(&rules, &history.end(replicas));
        (report.result, report.metrics.lost)
    };
    assert_eq!(loses(true, &[lagging]), (TestResult::Inconclusive, 0));
    assert_eq!(loses(true, &[lagging, lagging]), (TestResult::Fail, 2));
    assert_eq!(loses(false, &[lagging]), (TestResult::Fail, 2));
}

/// Another program backs up after message 5 and restores after message 10. Each event takes a second.
#[rstest::rstest]
#[case::as_at_its_start(&[1, 2, 3, 4, 5], &[], &[])]
#[case::with_later_messages(&[1, 2, 3, 4, 5, 6, 7], &[6, 7], &[])]
#[case::older_than_its_start(&[1, 2, 3, 4], &[], &[FindingKind::LostMiddle])]
#[case::with_a_hole(&[1, 2, 3, 4, 5, 7], &[], &[FindingKind::LostMiddle])]
#[case::consumer_starts_again(&[1, 2, 3, 4, 5], &[1, 2], &[FindingKind::Redelivered])]
fn a_backup_of_another_program_has_what_preceded_it(
    #[case] restored: &[u64],
    #[case] redelivered: &[u64],
    #[case] expected: &[FindingKind],
) {
    use crate::history::OutsideOperation::{Backup, Restore};
    const SECOND: u64 = 1_000_000;
    let add = |history: &mut HistoryBuilder, operation: &dyn Fn(u64) -> _| {
        let operation = operation(history.events.len() as u64 * SECOND);
        let stream = S.into();
        history.events.push(Event::Outside { stream, operation });
    };
    let mut history = HistoryBuilder::new();
    add(history.publish(1..=5), &|began_us| Backup {
        backup: "b".into(),
        began_us,
        last_sequence: None,
    });
    add(history.publish(6..=10).fault(), &|now| Restore {
        backup: "b".into(),
        began_us: now,
        ended_us: now,
    });
    (history.stream).retain(|one| restored.contains(&one.sequence));
    for number in redelivered {
        history.deliver(&message(*number, *number));
    }
    let mut events = history.publish(11..=12).end(&[unchanged]);
    events.iter_mut().for_each(|event| event.at_us *= SECOND);
    let report = check(&rules(LossScope::AfterBackup, 1), &events);
    assert_eq!(kinds(&report), expected, "{:?}", report.findings);
}

/// The backup has five messages. The stream gives its last inventory then, and none before the command that restarts it.
#[rstest::rstest]
#[case::no_response(5, false, 5, true)]
#[case::no_response_and_rolled_back(8, false, 5, false)]
#[case::down_and_kept(8, true, 8, true)]
#[case::down_and_rolled_back(8, true, 5, false)]
#[case::down_with_only_the_messages_of_the_backup(5, true, 5, true)]
#[case::down_and_cut_short_by_the_disaster(8, true, 7, true)]
fn a_restart_is_no_restore_of_a_stream_that_goes_on(
    #[case] published: u64,
    #[case] has_fault: bool,
    #[case] kept: usize,
    #[case] is_idle: bool,
) {
    let add = |history: &mut HistoryBuilder, operation: &dyn Fn(u64) -> _| {
        let (stream, operation) = (S.into(), operation(history.events.len() as u64));
        history.events.push(Event::Outside { stream, operation });
    };
    let mut history = HistoryBuilder::new();
    history.publish(1..=5);
    add(&mut history, &|now| {
        OutsideOperation::backup("b", now, None)
    });
    add(&mut history, &|requested_us| {
        OutsideOperation::Left(Inventory {
            requested_us,
            last_sequence: 5,
            last_time_ns: None,
            messages: 5,
            bytes: 500,
            ranges: vec![(1, 5)],
            subjects: None,
        })
    });
    history.publish(6..=published);
    if has_fault {
        history.fault();
    }
    add(&mut history, &|now| {
        OutsideOperation::restore("b", now, now)
    });
    add(&mut history, &|_| OutsideOperation::Unannounced);
    add(&mut history, &|_| OutsideOperation::Restarted);
    history.stream.truncate(kept);
    let (rules, events) = (rules(LossScope::AfterBackup, 1), history.end(&[unchanged]));
    let CheckOutput {
        report, coverage, ..
    } = verdict::judge(&state::Model::new(
        &rules,
        &index::HistoryIndex::new(&events),
    ));
    let gaps = coverage[0].unchecked.join("; ");
    assert_eq!(kinds(&report), []);
    assert_eq!(gaps.contains("changed no stream"), is_idle, "{gaps}");
}

/// The backup has all messages. `g` is that the stream is gone, `s` that it is seen whole, and `r` the restore of a step.
#[rstest::rstest]
#[case("g", false)]
#[case("sg", false)]
#[case("grg", false)]
#[case("", true)]
#[case("gs", true)]
#[case("gr", true)]
fn a_loss_shows_only_the_restore_that_has_ended_it(#[case] before: &str, #[case] is_idle: bool) {
    let add = |history: &mut HistoryBuilder, operation: &dyn Fn(u64) -> _| {
        let (stream, operation) = (S.into(), operation(history.events.len() as u64));
        history.events.push(Event::Outside { stream, operation });
    };
    let whole = |requested_us| Inventory {
        requested_us,
        last_sequence: 5,
        messages: 5,
        ranges: vec![(1, 5)],
        ..Inventory::default()
    };
    let mut history = HistoryBuilder::new();
    history.publish(1..=5).backup(5);
    add(&mut history, &|now| {
        OutsideOperation::backup("c", now, None)
    });
    history.fault();
    for event in before.chars() {
        match event {
            'g' => add(&mut history, &|_| OutsideOperation::Gone),
            's' => add(&mut history, &|now| OutsideOperation::Left(whole(now))),
            _ => _ = history.restore(5),
        }
    }
    add(&mut history, &|now| {
        OutsideOperation::restore("c", now, now)
    });
    add(&mut history, &|_| OutsideOperation::Restarted);
    let (rules, events) = (rules(LossScope::AfterBackup, 1), history.end(&[unchanged]));
    let index = index::HistoryIndex::new(&events);
    let CheckOutput { coverage, .. } = verdict::judge(&state::Model::new(&rules, &index));
    let gaps = coverage[0].unchecked.join("; ");
    assert_eq!(gaps.contains("changed no stream"), is_idle, "{gaps}");
}

#[test]
fn a_restore_allows_one_redelivery_per_message() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=5).backup(3).fault().restore(5);
    for number in [4, 5, 5] {
        history.deliver(&message(number, number));
    }
    let report = check_history(LossScope::AfterBackup, &mut history, &[unchanged]);
    assert_eq!(kinds(&report), [FindingKind::Redelivered]);
}

#[test]
fn a_stream_that_was_not_restored_must_keep_all_messages() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=5).backup(5).publish(6..=8).fault();
    let report = check_history(LossScope::AfterBackup, &mut history, &[unchanged]);
    assert_eq!(report.findings, []);
}

#[test]
fn faults_before_the_backup_do_not_change_the_expected_messages() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=2).fault().publish(3..=5).backup(5);
    history.publish(6..=8).fault().restore(5);
    let report = check_history(LossScope::AfterBackup, &mut history, &[unchanged]);
    assert_eq!(report.findings, []);
    assert_eq!(report.metrics.lost, 3);
}

#[test]
fn a_missing_stream_has_lost_all_messages() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=5);
    let mut events = history.end(&[]);
    let event = Event::StreamMissing { stream: S.into() };
    events.push(TimedEvent { at_us: 99, event });
    let report = check(&rules(LossScope::Nothing, 1), &events);
    assert_eq!(report.metrics.lost, 5);
    assert_eq!(report.result, TestResult::Fail);
}

#[test]
fn altered_deliveries_are_found_even_if_the_replicas_are_correct() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=5);
    let mut other = message(6, 6);
    history.send(&other, PublishOutcome::acknowledged(6));
    history.stream.push(other.clone());
    other.payload = Digest::of(b"other");
    history.deliver(&other);
    let report = check_history(LossScope::Nothing, &mut history, &[unchanged]);
    assert_eq!(kinds(&report), [FindingKind::Altered]);
}

#[test]
fn the_write_outage_is_measured_per_stream() {
    let mut events = HistoryBuilder::new().publish(1..=5).end(&[unchanged]);
    let renamed = |mut timed: TimedEvent| {
        if let Event::PublishFinished { stream, .. } | Event::PublishStarted { stream, .. } =
            &mut timed.event
        {
            *stream = String::from("OTHER");
        }
        timed.at_us += 1000;
        timed
    };
    let end = events
        .iter()
        .position(|timed| matches!(timed.event, Event::WorkloadStopped))
        .unwrap();
    let others: Vec<_> = events[1..end].iter().cloned().map(renamed).collect();
    events[end].at_us = 2000;
    events.splice(end..end, others);
    let report = check(&rules(LossScope::Nothing, 1), &events);
    let outage = report.metrics.write_outage_seconds.unwrap();
    assert!(outage > 0.001_9, "{outage}");
}

/// Rules of a stream with one replica and a retention policy.
fn rules_with_retention(retention: Retention) -> Rules {
    let mut rules = rules(LossScope::Nothing, 1);
    if let Some(stream) = rules.streams.get_mut(S) {
        stream.retention = retention;
    }
    rules
}

impl HistoryBuilder {
    fn event(&mut self, event: Event) -> &mut Self {
        self.events.push(event);
        self
    }

    fn bounds(&mut self, first: u64, last: u64) -> &mut Self {
        self.event(Event::StreamBounds {
            stream: S.into(),
            first_sequence: first,
            last_sequence: last,
            bytes: Some(100 * (last + 1 - first)),
        })
    }

    fn purge(&mut self, below: u64) -> &mut Self {
        self.event(Event::StreamPurged {
            stream: S.into(),
            below,
        })
    }

    fn delete(&mut self, sequences: &[u64]) -> &mut Self {
        self.event(Event::MessagesDeleted {
            stream: S.into(),
            sequences: sequences.to_vec(),
        })
    }

    fn delete_without_response(&mut self, sequence: u64) -> &mut Self {
        self.event(Event::DeletionTimedOut {
            stream: S.into(),
            first: sequence,
            last: sequence,
        })
    }

    fn start_snapshot(&mut self) -> &mut Self {
        self.event(Event::DiskSnapshotStarted {
            copy: "c".into(),
            nodes: vec!["n1".into()],
        })
    }

    fn finish_snapshot(&mut self) -> &mut Self {
        self.event(Event::DiskSnapshotFinished { copy: "c".into() })
    }

    fn roll_back_disk(&mut self) -> &mut Self {
        self.event(Event::DiskRollbackStarted {
            copy: "c".into(),
            nodes: vec!["n1".into()],
        });
        self.fault()
    }
}

#[test]
fn no_replica_may_store_purged_or_deleted_messages() {
    let history = || {
        let mut history = HistoryBuilder::new();
        history
            .publish(1..=6)
            .purge(3)
            .publish(7..=9)
            .delete(&[4, 7]);
        history
    };
    let removed: Change =
        |messages| messages.retain(|message| ![1, 2, 4, 7].contains(&message.sequence));
    let report = check_history(LossScope::Nothing, &mut history(), &[removed, removed]);
    assert_eq!(report.findings, []);
    assert_eq!((report.metrics.removed, report.metrics.lost), (4, 0));

    let partly_removed: Change =
        |messages| messages.retain(|message| ![1, 2, 4].contains(&message.sequence));
    let replicas = [removed, partly_removed];
    let report = check_history(LossScope::Nothing, &mut history(), &replicas);
    assert_eq!(report.metrics.unexpected, 1);
    let text = &report.findings[1].text;
    assert!(
        text.contains(
            "the replica on n3 still stores 1 purged or deleted message (m7 at sequence 7)"
        ),
        "{report:?}"
    );
    assert!(!kinds(&report).contains(&FindingKind::ReplicaIncomplete));

    // Other missing messages are lost.
    let more_removed: Change =
        |messages| messages.retain(|message| message.sequence > 5 && message.sequence != 7);
    let report = check_history(
        LossScope::Nothing,
        &mut history(),
        &[more_removed, more_removed],
    );
    assert_eq!(report.metrics.lost, 2, "{report:?}");
    assert_eq!(kinds(&report)[0], FindingKind::LostPrefix);
}

#[test]
fn a_purge_does_not_explain_the_loss_of_later_messages() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=3).purge(9).publish(4..=6);
    let removed: Change = |messages| messages.retain(|message| message.sequence > 4);
    let report = check_history(LossScope::Nothing, &mut history, &[removed]);
    assert_eq!((report.metrics.removed, report.metrics.lost), (3, 1));
}

/// Checks the restore of a point from after four messages. It claims to have `saved` of them, and `change` removes others.
fn check_point(saved: usize, is_purged: bool, change: Change) -> Vec<FindingKind> {
    let mut history = HistoryBuilder::new();
    history.publish(1..=4).event(Event::WorkloadStarted);
    let point = history.events.len() as u64;
    history.event(Event::WorkloadStarted).fault().publish(5..=6);
    if is_purged {
        history.purge(7);
    }
    history.stream.truncate(saved);
    let ago = (history.backup(saved as u64).events.len() as u64 - point) * 1_000_000;
    let (backup, began_us_ago, ended_us_ago) = (String::from("b"), Some(ago), ago);
    let what = ClientEvent::PointExported {
        backup,
        began_us_ago,
        ended_us_ago,
    };
    history
        .event(Event::Client {
            stream: S.into(),
            what,
        })
        .restore(saved);
    history.event(Event::RestoreFinished {
        stream: S.into(),
        backup: "b".into(),
    });
    let mut events = history.publish(20..=22).end(&[change]);
    events.iter_mut().for_each(|timed| timed.at_us *= 1_000_000);
    kinds(&check(&rules(LossScope::AfterBackup, 1), &events))
}

#[test]
fn a_point_must_have_what_was_acknowledged_before_it_and_undo_later_purges() {
    for is_purged in [false, true] {
        assert_eq!(check_point(4, is_purged, unchanged), []);
        assert_eq!(
            check_point(3, is_purged, unchanged),
            [FindingKind::LostMiddle]
        );
        assert_eq!(
            check_point(4, is_purged, |stored| drop(stored.drain(..2))),
            [FindingKind::LostPrefix]
        );
    }
}

#[test]
fn a_restore_may_bring_purged_messages_back() {
    for change in [unchanged as Change, |messages| drop(messages.drain(..2))] {
        let mut history = HistoryBuilder::new();
        history.publish(1..=4).backup(4).purge(3);
        history.restore(4);
        let report = check_history(LossScope::AfterBackup, &mut history, &[change]);
        assert_eq!(report.findings, [], "{report:?}");
    }
}

#[test]
fn messages_that_are_deleted_after_a_restore_are_not_lost() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=4).backup(4).restore(4).delete(&[2]);
    let removed: Change = |messages| messages.retain(|message| message.sequence != 2);
    let report = check_history(LossScope::AfterBackup, &mut history, &[removed]);
    assert_eq!(report.findings, [], "{report:?}");
    assert_eq!(report.metrics.removed, 1);
}

#[test]
fn deletions_between_two_restores_count() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=4).backup(4).restore(4).delete(&[2]);
    history.stream.remove(1);
    // This restore replaces the stream, which is not deleted before.
    history.backup(4).event(Event::RestoreStarted {
        stream: S.into(),
        backup: "b".into(),
    });
    let report = check_history(LossScope::AfterBackup, &mut history, &[unchanged]);
    assert_eq!(report.findings, [], "{report:?}");
}

#[test]
fn only_messages_beyond_the_stream_limits_count_as_evicted() {
    let limit = || {
        rules_with_retention(Retention {
            messages: Some(5),
            ..Retention::default()
        })
    };
    let history = || {
        let mut history = HistoryBuilder::new();
        history.publish(1..=9).bounds(5, 9);
        history
    };
    let evicted: Change = |messages| drop(messages.drain(..4));
    let report = check(&limit(), &history().end(&[evicted]));
    assert_eq!(report.findings, []);
    assert_eq!((report.metrics.evicted, report.metrics.lost), (4, 0));
    // Without a limit, the same messages are lost.
    let report = check_history(LossScope::Nothing, &mut history(), &[evicted]);
    assert_eq!(report.metrics.lost, 4);
    for (change, kind) in [
        (
            (|messages| drop(messages.drain(..6))) as Change,
            FindingKind::LostPrefix,
        ),
        (
            |messages| messages.retain(|message| message.sequence > 4 && message.sequence != 7),
            FindingKind::LostMiddle,
        ),
        (
            |messages| messages.retain(|message| (5..9).contains(&message.sequence)),
            FindingKind::LostSuffix,
        ),
    ] {
        let report = check(&limit(), &history().end(&[change]));
        assert!(kinds(&report).contains(&kind), "{kind:?}: {report:?}");
    }
    // The limit allows to evict only four messages, whatever first sequence the leader reports.
    let mut history = HistoryBuilder::new();
    history.publish(1..=9).bounds(8, 9);
    let report = check(
        &limit(),
        &history.end(&[|messages| drop(messages.drain(..7))]),
    );
    assert_eq!((report.metrics.evicted, report.metrics.lost), (4, 3));
}

#[test]
fn a_size_limit_explains_missing_messages_only_in_a_full_stream() {
    let lost = |limit| {
        let mut history = HistoryBuilder::new();
        history.publish(1..=9).bounds(8, 9);
        let events = history.end(&[|messages| drop(messages.drain(..7))]);
        let retention = Retention {
            bytes: Some(limit),
            ..Retention::default()
        };
        check(&rules_with_retention(retention), &events)
            .metrics
            .lost
    };
    assert_eq!((lost(300), lost(900)), (0, 7));
}

#[test]
fn messages_that_disappear_before_their_maximum_age_are_lost() {
    // Events are one microsecond apart. The first message is sent at 1 µs, and replicas are read after 42 µs.
    let rules = |micros: u64| {
        rules_with_retention(Retention {
            age_ns: Some(micros * 1000),
            ..Retention::default()
        })
    };
    let check_with_age = |micros| {
        let mut history = HistoryBuilder::new();
        let events = history
            .publish(1..=9)
            .bounds(2, 9)
            .end(&[|messages| drop(messages.remove(0))]);
        check(&rules(micros), &events)
    };
    assert_eq!(check_with_age(20).findings, []);
    assert_eq!(check_with_age(20).metrics.evicted, 1);
    assert!(kinds(&check_with_age(500)).contains(&FindingKind::LostPrefix));
}

#[test]
fn interest_and_work_queue_streams_may_delete_only_acknowledged_messages() {
    for policy in [RetentionPolicy::Interest, RetentionPolicy::WorkQueue] {
        let rules = rules_with_retention(Retention {
            policy,
            ..Retention::default()
        });
        let mut history = HistoryBuilder::new();
        history.publish(1..=4).bounds(5, 4);
        let report = check(&rules, &history.end(&[|messages| messages.clear()]));
        assert_eq!(report.findings, [], "{report:?}");
        assert_eq!(report.metrics.evicted, 4);

        let mut history = HistoryBuilder::new();
        history.publish(1..=4);
        let unacknowledged = message(5, 5);
        history.send(&unacknowledged, PublishOutcome::acknowledged(5));
        history.bounds(6, 5);
        let report = check(&rules, &history.end(&[|messages| messages.clear()]));
        assert_eq!(report.metrics.lost, 1, "{report:?}");
    }
}

#[test]
fn a_disk_rollback_may_lose_only_messages_after_the_snapshot() {
    let history = |later: std::ops::RangeInclusive<u64>| {
        let mut history = HistoryBuilder::new();
        history.publish(1..=3);
        history.start_snapshot();
        history.finish_snapshot();
        history.publish(4..=6);
        history.roll_back_disk();
        history.stream.truncate(3);
        history.publish(later);
        history
    };
    let report = check_history(LossScope::AfterCopy, &mut history(7..=9), &[unchanged]);
    assert_eq!(report.findings, [], "{report:?}");
    assert_eq!(report.metrics.lost, 3);
    // Messages from before the snapshot, or from after the rollback, are lost.
    for change in [
        (|messages| drop(messages.remove(1))) as Change,
        |messages| drop(messages.pop()),
    ] {
        let report = check_history(LossScope::AfterCopy, &mut history(7..=9), &[change]);
        assert_eq!(report.result, TestResult::Fail, "{report:?}");
    }
    // A message from between the two is still stored, so the disk was not rolled back.
    let not_lost: Change = |messages| messages.insert(3, message(5, 5));
    let report = check_history(LossScope::AfterCopy, &mut history(7..=9), &[not_lost]);
    assert!(kinds(&report).contains(&FindingKind::Unexpected));
    let report = check_history(LossScope::Nothing, &mut history(7..=9), &[unchanged]);
    assert_eq!(report.metrics.lost, 3);
    assert_eq!(report.result, TestResult::Fail);
}

#[test]
fn redeliveries_are_allowed_if_a_disk_rollback_undid_the_acknowledgement() {
    for (scope, result) in [
        (LossScope::AfterCopy, TestResult::Pass),
        (LossScope::Nothing, TestResult::Fail),
    ] {
        let mut history = HistoryBuilder::new();
        history.start_snapshot();
        history.publish(1..=1);
        history.finish_snapshot();
        history.roll_back_disk();
        history.deliver(&message(1, 1));
        let report = check_history(scope, &mut history, &[unchanged]);
        assert_eq!(report.result, result, "{report:?}");
        assert_eq!(report.metrics.redelivered, 1);
    }
}

#[test]
fn reported_replica_states_must_match_the_replica_that_was_read() {
    for (messages, first, last, result) in [
        (4, 1, 4, TestResult::Pass),
        (3, 1, 4, TestResult::Fail),
        (4, 2, 4, TestResult::Fail),
        (4, 1, 3, TestResult::Fail),
    ] {
        let mut history = HistoryBuilder::new();
        history.publish(1..=4).event(Event::ReplicaReported {
            stream: S.into(),
            node: "n9".into(),
            messages,
            first_sequence: first,
            last_sequence: last,
        });
        let report = check(&rules(LossScope::Nothing, 2), &history.end(&[unchanged]));
        assert_eq!(report.result, result, "{report:?}");
    }
    // Without a replica that was read, the messages are unknown.
    let mut history = HistoryBuilder::new();
    history.publish(1..=4).event(Event::ReplicaReported {
        stream: S.into(),
        node: "n9".into(),
        messages: 4,
        first_sequence: 1,
        last_sequence: 4,
    });
    let report = check(&rules(LossScope::Nothing, 1), &history.end(&[]));
    assert_eq!(report.result, TestResult::Inconclusive, "{report:?}");
    // A second replica must exist.
    let mut history = HistoryBuilder::new();
    let report = check(
        &rules(LossScope::Nothing, 2),
        &history.publish(1..=4).end(&[unchanged]),
    );
    assert_eq!(kinds(&report), [FindingKind::ReplicaCount]);
}

#[test]
fn messages_that_are_published_during_a_replacing_restore_may_be_lost() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=4).backup(4).publish(5..=6);
    history.event(Event::RestoreStarted {
        stream: S.into(),
        backup: "b".into(),
    });
    history.publish(7..=8);
    history.event(Event::RestoreFinished {
        stream: S.into(),
        backup: "b".into(),
    });
    history.stream.truncate(4);
    history.publish(9..=10);
    let events = history.end(&[unchanged]);
    let report = check(&rules(LossScope::AfterBackup, 1), &events);
    assert_eq!(report.findings, [], "{report:?}");
    assert_eq!(report.metrics.lost, 4);
}

const M: &str = "M";

/// Rules for the stream `S` and the stream `M`, which mirrors or sources it.
fn mirror_rules(source: StreamSource) -> Rules {
    let mut rules = rules(LossScope::Nothing, 1);
    let mirror = StreamRules {
        replicas: 1,
        consumers: Vec::new(),
        retention: Retention::default(),
        source,
    };
    rules.streams.insert(M.into(), mirror);
    rules
}

/// Checks a history with nine messages and the stream `M`, which mirrors or sources `S`. The functions change the
/// messages that `S` stores, that `M` stores, and that consumers of `M` received.
fn check_mirror(
    source: StreamSource,
    upstream: Change,
    mirror: Change,
    deliveries: Change,
) -> CheckReport {
    let mut history = HistoryBuilder::new();
    history.publish(1..=9);
    let (mut stored, mut delivered) = (history.stream.clone(), history.stream.clone());
    mirror(&mut stored);
    deliveries(&mut delivered);
    let mut events = history.end(&[upstream]);
    let mut add = |event| {
        let at_us = events.len() as u64;
        events.push(TimedEvent { at_us, event });
    };
    for message in delivered {
        add(Event::MessageDelivered {
            stream: M.into(),
            consumer: C.into(),
            attempt: 1,
            message,
        });
    }
    add_replica(&mut events, M, stored);
    check(&mirror_rules(source), &events)
}

/// Adds a replica of a stream that was read at the end.
fn add_replica(events: &mut Vec<TimedEvent>, stream: &str, stored: Vec<Fingerprint>) {
    let messages = stored.len() as u64;
    let stored = stored.into_iter().map(|message| Event::ReplicaMessage {
        stream: stream.into(),
        node: "n9".into(),
        message,
    });
    let read = Event::ReplicaRead {
        stream: stream.into(),
        node: "n9".into(),
        messages,
        defects: vec![],
    };
    for event in stored.chain([read]) {
        let at_us = events.len() as u64;
        events.push(TimedEvent { at_us, event });
    }
}

fn mirror() -> StreamSource {
    StreamSource::Mirror(S.into())
}

#[test]
fn a_stream_with_sources_lacks_exactly_what_was_purged() {
    let kinds_from = |first: usize| {
        let mut history = HistoryBuilder::new();
        let what = ClientEvent::CopiesPurged {
            ids: ["m1", "m2"].map(String::from).into(),
        };
        history.publish(1..=9).event(Event::Client {
            stream: M.into(),
            what,
        });
        history.event(Event::StreamPurged {
            stream: M.into(),
            below: 3,
        });
        let (stored, mut events) = (history.stream[first..].to_vec(), history.end(&[unchanged]));
        add_replica(&mut events, M, stored);
        kinds(&check(
            &mirror_rules(StreamSource::Sources(vec![S.into()])),
            &events,
        ))
    };
    assert_eq!(kinds_from(2), []);
    assert_eq!(kinds_from(1), [FindingKind::Unexpected]);
    assert_eq!(kinds_from(3), [FindingKind::MirrorBehind]);
}

#[test]
fn a_complete_mirror_passes() {
    let report = check_mirror(mirror(), unchanged, unchanged, unchanged);
    assert_eq!(report.findings, []);
    let shifted: Change = |messages| {
        messages
            .iter_mut()
            .for_each(|message| message.sequence += 5)
    };
    let sourced: Change = |messages| {
        for message in messages {
            message.sequence += 5;
            message.headers = Digest::of(b"and Nats-Stream-Source");
        }
    };
    let sources = StreamSource::Sources(vec![S.into()]);
    assert_eq!(
        check_mirror(sources, unchanged, sourced, sourced).findings,
        []
    );
    let kinds = kinds(&check_mirror(mirror(), unchanged, shifted, unchanged));
    assert_eq!(kinds, [FindingKind::Reordered]);
}

#[test]
fn violations_in_a_mirror_are_found() {
    let cases: [(Change, FindingKind); 8] = [
        (
            |messages| drop(messages.remove(4)),
            FindingKind::MirrorBehind,
        ),
        (|messages| messages.truncate(7), FindingKind::MirrorBehind),
        (Vec::clear, FindingKind::MirrorBehind),
        (
            |messages| messages.push(message(1, 10)),
            FindingKind::Duplicated,
        ),
        (
            |messages| messages.push(message(99, 10)),
            FindingKind::Unexpected,
        ),
        (
            |messages| messages[3].payload = Digest::of(b"other"),
            FindingKind::Altered,
        ),
        (
            |messages| messages[3].headers = Digest::of(b"other"),
            FindingKind::Altered,
        ),
        (|messages| messages[3].time_ns += 1, FindingKind::Altered),
    ];
    for (change, kind) in cases {
        let report = check_mirror(mirror(), unchanged, change, Vec::clear);
        assert_eq!(report.result, TestResult::Fail, "{kind:?}");
        assert!(kinds(&report).contains(&kind), "{kind:?}: {report:?}");
    }
    let never_sent: Change = |messages| messages.push(message(99, 10));
    let report = check_mirror(mirror(), unchanged, unchanged, never_sent);
    assert!(kinds(&report).contains(&FindingKind::Altered));
}

#[test]
fn messages_that_only_the_mirror_stores_are_counted_and_must_not_disappear() {
    let truncated: Change = |messages| messages.truncate(7);
    let report = check_mirror(mirror(), truncated, unchanged, unchanged);
    // The loss is a finding of the upstream only.
    assert_eq!(
        kinds(&report),
        [FindingKind::LostSuffix, FindingKind::Position]
    );
    assert_eq!((report.metrics.ahead, report.metrics.behind), (2, 0));
    let report = check_mirror(mirror(), truncated, truncated, unchanged);
    assert!(kinds(&report).contains(&FindingKind::LostMiddle));
    assert_eq!(report.metrics.ahead, 0);
}

#[test]
fn a_mirror_of_an_empty_upstream_is_inconclusive() {
    let report = check_mirror(mirror(), Vec::clear, unchanged, unchanged);
    let text = "its upstreams store only 0 acknowledged messages";
    assert!(
        report
            .findings
            .iter()
            .any(|finding| finding.text.contains(text))
    );
}

/// A mirror that is promoted after message 7 of 9 and then acknowledges message 10. The functions change what `S` stores
/// at the end, and what the mirror stores.
fn check_promoted_mirror(upstream: Change, mirror_stores: Change, has_tail: bool) -> CheckReport {
    let mut history = HistoryBuilder::new();
    history.publish(1..=9);
    let mut stored = history.stream[..7].to_vec();
    stored.push(message(10, 8));
    mirror_stores(&mut stored);
    history.events.push(Event::MirrorPromoted {
        stream: M.into(),
        upstream: S.into(),
        last_sequence: 7,
    });
    let outcome = PublishOutcome::Acknowledged(PubAck {
        sequence: 8,
        stream: Some(M.into()),
        domain: None,
    });
    history.send(&message(10, 8), outcome);
    if has_tail {
        history.events.push(Event::TailCopied {
            stream: M.into(),
            messages: 2,
        });
    }
    let mut events = history.end(&[upstream]);
    add_replica(&mut events, M, stored);
    check(&mirror_rules(mirror()), &events)
}

/// A mirror is promoted after message 7 of 9, acknowledges message 10, and copies what it had lacked. Then its upstream
/// replaces it again, and acknowledges message 11. The function changes what both streams store at the end.
fn check_failed_back(change: Change) -> CheckReport {
    let mut history = HistoryBuilder::new();
    history.publish(1..=9);
    history.events.push(Event::MirrorPromoted {
        stream: M.into(),
        upstream: S.into(),
        last_sequence: 7,
    });
    history.stream.truncate(7);
    let own = message(10, 8);
    let outcome = PublishOutcome::Acknowledged(PubAck {
        sequence: 8,
        stream: Some(M.into()),
        domain: None,
    });
    history.send(&own, outcome);
    history.stream.push(own);
    for (number, sequence) in [(8, 9), (9, 10)] {
        let mut copy = message(number, sequence);
        copy.headers = Digest::of(b"h and the origin");
        history.stream.push(copy);
    }
    history.events.push(Event::FailedBack {
        stream: S.into(),
        mirror: M.into(),
        last_sequence: 10,
    });
    history.events.push(Event::ConsumerRecreated {
        stream: S.into(),
        consumer: C.into(),
        after: 7,
    });
    let copies = history.stream.split_off(7);
    for copy in &copies {
        history.deliver(copy);
    }
    history.stream.extend(copies);
    history.publish(11..=11);
    let mut stored = history.stream.clone();
    change(&mut stored);
    let mut events = history.end(&[change]);
    add_replica(&mut events, M, stored);
    check(&mirror_rules(mirror()), &events)
}

#[test]
fn a_stream_that_failed_back_has_the_messages_of_its_promoted_mirror() {
    let report = check_failed_back(unchanged);
    assert_eq!(report.findings, []);
    let report = check_failed_back(|messages| drop(messages.remove(8)));
    assert!(kinds(&report).contains(&FindingKind::LostMiddle));
    // The mirror had acknowledged message 10 at sequence 8.
    let report = check_failed_back(|messages| {
        messages[7].sequence = 9;
        messages[8].sequence = 8;
        messages.swap(7, 8);
    });
    assert!(kinds(&report).contains(&FindingKind::Reordered));
}

#[test]
fn a_promoted_mirror_may_lack_only_what_its_upstream_stores() {
    let report = check_promoted_mirror(unchanged, unchanged, false);
    assert_eq!(report.findings, []);
    assert_eq!((report.metrics.lost, report.metrics.behind), (0, 2));
    // The tail is in neither stream.
    let report = check_promoted_mirror(|messages| messages.truncate(7), unchanged, false);
    assert_eq!(report.metrics.lost, 2);
    assert!(kinds(&report).contains(&FindingKind::LostMiddle));
    // The mirror lost a message that it acknowledged itself.
    let report = check_promoted_mirror(unchanged, |messages| messages.truncate(7), false);
    assert_eq!(kinds(&report), [FindingKind::LostSuffix]);
    let report = check_promoted_mirror(unchanged, unchanged, true);
    assert_eq!(kinds(&report), [FindingKind::MirrorBehind]);
}

impl HistoryBuilder {
    /// Promotes a standby that has the messages up to a sequence.
    fn promote_standby(&mut self, last_sequence: u64) -> &mut Self {
        let (stream, backup) = (S.to_owned(), STANDBY.to_owned());
        self.event(Event::RestoreStarted {
            stream: stream.clone(),
            backup: backup.clone(),
        })
        .event(Event::BackupFinished {
            stream: stream.clone(),
            backup: backup.clone(),
            messages: last_sequence,
            last_sequence,
            consumers: Vec::new(),
        })
        .event(Event::RestoreFinished { stream, backup })
    }
}

/// A standby takes over after message 7 of 9. The first cluster returns with this message as its newest one.
fn check_returned_cluster(newest: u64) -> CheckReport {
    let mut history = HistoryBuilder::new();
    history.publish(1..=7).promote_standby(7).publish(8..=9);
    history.events.push(Event::NewestInFirstCluster {
        stream: S.to_owned(),
        id: message(newest, newest).id,
    });
    let rules = rules(LossScope::AfterBackup, 1);
    check(&rules, &history.end(&[unchanged]))
}

#[test]
fn messages_that_the_returned_cluster_acknowledged_are_duplicated() {
    let mut history = HistoryBuilder::new();
    history.publish(1..=7).promote_standby(7).publish(8..=9);
    // The replicas are those of the recovery cluster.
    let mut acks = 0;
    for event in &mut history.events {
        if let Event::PublishFinished {
            outcome: PublishOutcome::Acknowledged(ack),
            ..
        } = event
        {
            acks += 1;
            let domain = if acks == 8 { "recovery" } else { "first" };
            ack.domain = Some(domain.to_owned());
        }
    }
    let rules = rules(LossScope::AfterBackup, 1);
    let report = check(&rules, &history.end(&[unchanged]));
    assert_eq!(kinds(&report), [FindingKind::Duplicated]);
    let text = &report.findings[0].text;
    assert!(text.contains("by the domain first"), "{text}");
    assert_eq!(report.metrics.duplicated, 1);
}

#[test]
fn write_outages_are_measured_for_the_clients_of_each_region() {
    let mut events = Vec::new();
    let mut publish = |region: &str, sent_s: u64, took_s: u64, outcome: PublishOutcome| {
        let (stream, id) = (S.to_owned(), format!("m{}", events.len()));
        let started = Event::PublishStarted {
            stream: stream.clone(),
            id: id.clone(),
            subject: String::from("s"),
            headers: Digest::of(b"h"),
            payload: Digest::of(b"p"),
        };
        let finished = Event::PublishFinished {
            stream,
            id,
            region: Some(region.to_owned()),
            outcome,
        };
        events.extend([(sent_s, started), (sent_s + took_s, finished)]);
    };
    let acknowledged = || PublishOutcome::acknowledged(1);
    let unknown = || PublishOutcome::Unknown {
        reason: String::from("timeout"),
    };
    publish("east", 1, 0, acknowledged());
    // The clients are in another region, which is no outage.
    publish("west", 20, 0, acknowledged());
    publish("west", 21, 5, unknown());
    publish("west", 26, 5, acknowledged());
    publish("west", 32, 1, unknown());
    publish("east", 40, 0, acknowledged());
    publish("east", 41, 2, unknown());
    // They return after they had left during an outage.
    publish("west", 50, 0, acknowledged());
    let events: Vec<_> = events
        .into_iter()
        .map(|(at_s, event)| TimedEvent {
            at_us: at_s * 1_000_000,
            event,
        })
        .collect();
    let report = check(&rules(LossScope::Nothing, 1), &events);
    let expected = [("east", 2.0), ("west", 10.0)].map(|(name, time)| (name.to_owned(), time));
    assert_eq!(report.metrics.write_outage_by_region, expected.into());
}

/// A standby that lacked two messages stores them after newer ones, with a header that names their origin.
fn check_standby_with_tail(events: Vec<Event>) -> CheckReport {
    let mut history = HistoryBuilder::new();
    history.publish(1..=9).promote_standby(7);
    let tail = history.stream.split_off(7);
    history.publish(10..=12);
    for (message, sequence) in tail.into_iter().zip(11..) {
        history.stream.push(Fingerprint {
            sequence,
            headers: Digest::of(b"origin"),
            ..message
        });
    }
    history.events.extend(events);
    let mut rules = rules(LossScope::Nothing, 1);
    let streams = rules.streams.values_mut();
    streams.for_each(|stream| stream.consumers.clear());
    check(&rules, &history.end(&[unchanged]))
}

#[test]
fn a_promoted_standby_can_receive_its_missing_messages_later() {
    use FindingKind::{Altered, Reordered};
    let copied = Event::TailCopied {
        stream: S.to_owned(),
        messages: 2,
    };
    assert_eq!(check_standby_with_tail(vec![copied]).findings, []);
    let kinds = kinds(&check_standby_with_tail(Vec::new()));
    assert!(kinds.contains(&Altered) && kinds.contains(&Reordered));
}

#[test]
fn a_returned_cluster_must_not_take_new_messages() {
    assert_eq!(check_returned_cluster(7).findings, []);
    assert_eq!(kinds(&check_returned_cluster(9)), [FindingKind::Duplicated]);
}

#[test]
fn messages_in_a_stream_and_in_the_mirror_that_replaced_it_are_duplicates() {
    let also_stored: Change = |messages| messages.push(message(10, 10));
    let report = check_promoted_mirror(also_stored, unchanged, false);
    assert!(kinds(&report).contains(&FindingKind::Duplicated));
}

/// Publishes nine messages to three keys in turn.
fn history_with_keys() -> HistoryBuilder {
    let mut history = HistoryBuilder::new();
    for number in 1..=9 {
        let mut message = message(number, number);
        message.subject = format!("key-{}", number % 3);
        let sequence = number;
        history.send(&message, PublishOutcome::acknowledged(sequence));
        history.deliver(&message);
        history.stream.push(message);
    }
    history
}

#[test]
fn the_limit_per_subject_applies_to_each_subject() {
    let mut rules = rules(LossScope::Nothing, 1);
    let stream = rules.streams.get_mut(S).unwrap();
    stream.retention.per_subject = Some(2);
    let check_with = |change: Change| check(&rules, &history_with_keys().end(&[change]));
    // The two newest messages of each key are stored: four to nine.
    let evicted: Change = |messages| drop(messages.drain(..3));
    let report = check_with(evicted);
    assert_eq!(report.findings, []);
    assert_eq!(report.metrics.evicted, 3);
    // The fourth message has only one newer message of its key.
    let lost: Change = |messages| drop(messages.remove(3));
    assert!(kinds(&check_with(lost)).contains(&FindingKind::LostMiddle));
    // The newest message of a key evicted the oldest one before it was lost.
    let newest_lost: Change = |messages| {
        messages.remove(8);
        messages.remove(2);
    };
    let report = check_with(newest_lost);
    assert_eq!((report.metrics.evicted, report.metrics.lost), (1, 1));
}

#[test]
fn deleted_messages_count_for_the_limit_per_subject() {
    let mut rules = rules(LossScope::Nothing, 1);
    let stream = rules.streams.get_mut(S).unwrap();
    stream.retention.per_subject = Some(2);
    let mut history = history_with_keys();
    // The limit has evicted the first three messages. Only one newer message remains of the first key.
    history.delete(&[4]);
    history.stream.drain(..4);
    let report = check(&rules, &history.end(&[unchanged]));
    assert_eq!(report.findings, []);
    assert_eq!((report.metrics.evicted, report.metrics.removed), (3, 1));
}

#[test]
fn deleted_messages_without_a_response_count_for_the_limit_per_subject() {
    let mut rules = rules(LossScope::Nothing, 1);
    let stream = rules.streams.get_mut(S).unwrap();
    stream.retention.per_subject = Some(2);
    let findings_with = |deleted: Option<u64>| {
        let mut history = history_with_keys();
        let mut unconfirmed = message(10, 10);
        unconfirmed.subject = String::from("key-1");
        let reason = String::from("no response");
        history.send(&unconfirmed, PublishOutcome::Unknown { reason });
        // The tenth message evicted the fourth one, if a server stored it.
        history.stream.drain(..4);
        if let Some(sequence) = deleted {
            history.delete(&[sequence]);
        }
        kinds(&check(&rules, &history.end(&[unchanged])))
    };
    assert_eq!(findings_with(Some(10)), []);
    assert_eq!(findings_with(None), [FindingKind::LostPrefix]);
}

#[test]
fn a_consumer_that_was_created_again_delivers_all_messages_after_its_start() {
    let findings_with = |start: Option<u64>, delivered: std::ops::RangeInclusive<u64>| {
        let mut history = HistoryBuilder::new();
        history.publish(1..=5);
        if let Some(after) = start {
            history.event(Event::ConsumerRecreated {
                stream: S.into(),
                consumer: C.into(),
                after,
            });
        }
        delivered.for_each(|number| history.deliver(&message(number, number)));
        kinds(&check_history(
            LossScope::Nothing,
            &mut history,
            &[unchanged],
        ))
    };
    assert_eq!(findings_with(Some(3), 4..=5), []);
    assert_eq!(findings_with(Some(3), 3..=5), [FindingKind::Redelivered]);
    assert_eq!(findings_with(Some(3), 5..=5), [FindingKind::Undelivered]);
    assert_eq!(findings_with(None, 4..=5), [FindingKind::Redelivered]);
}

#[test]
fn a_restore_keeps_the_evictions_from_before_its_backup() {
    let mut rules = rules(LossScope::AfterBackup, 1);
    let stream = rules.streams.get_mut(S).unwrap();
    stream.retention.per_subject = Some(2);
    let mut history = history_with_keys();
    history.delete(&[4]);
    history.stream.drain(..4);
    history.backup(9).restore(9);
    let report = check(&rules, &history.end(&[unchanged]));
    assert_eq!(report.findings, [], "{report:?}");
}

#[test]
fn messages_can_be_missing_after_a_deletion_without_response() {
    let findings_with = |kept: &[u64]| {
        let mut history = HistoryBuilder::new();
        history.publish(1..=3).delete_without_response(2);
        history
            .stream
            .retain(|message| kept.contains(&message.sequence));
        kinds(&check_history(
            LossScope::Nothing,
            &mut history,
            &[unchanged],
        ))
    };
    assert_eq!(findings_with(&[1, 2, 3]), []);
    assert_eq!(findings_with(&[1, 3]), []);
    assert_eq!(findings_with(&[1, 2]), [FindingKind::LostSuffix]);
}

#[test]
fn a_second_restore_keeps_what_the_first_one_removed() {
    let findings_with = |kept: &[u64]| {
        let mut history = HistoryBuilder::new();
        history.publish(1..=3).backup(3).publish(4..=5).restore(3);
        for event in &mut history.events {
            if let Event::BackupFinished { backup, .. } | Event::RestoreStarted { backup, .. } =
                event
            {
                *backup = "earlier".into();
            }
        }
        history.publish(6..=7).backup(5).restore(5);
        history
            .stream
            .retain(|message| kept.contains(&message.sequence));
        kinds(&check_history(
            LossScope::AfterBackup,
            &mut history,
            &[unchanged],
        ))
    };
    assert_eq!(findings_with(&[1, 2, 3, 4, 5]), []);
    assert!(findings_with(&[1, 2, 4, 5]).contains(&FindingKind::LostMiddle));
}

/// Adds a read of the bucket to a history and returns the findings. The function changes the values that are read.
fn findings_of_bucket_read(
    history: &mut HistoryBuilder,
    change: fn(&mut Vec<BucketValue>),
) -> Vec<FindingKind> {
    let mut newest: BTreeMap<String, BucketValue> = BTreeMap::new();
    for message in &history.stream {
        let value = BucketValue {
            subject: message.subject.clone(),
            sequence: message.sequence,
            payload: message.payload,
        };
        newest.insert(message.subject.clone(), value);
    }
    let mut values: Vec<_> = newest.into_values().collect();
    change(&mut values);
    let stream = String::from(S);
    history.events.extend([
        Event::BucketReadStarted {
            stream: stream.clone(),
        },
        Event::BucketReadFinished { stream, values },
    ]);
    let is_restored = history
        .events
        .iter()
        .any(|event| matches!(event, Event::RestoreStarted { .. }));
    let lost = if is_restored {
        LossScope::AfterBackup
    } else {
        LossScope::Nothing
    };
    kinds(&check(&rules(lost, 1), &history.end(&[unchanged])))
}

#[test]
fn bucket_reads_must_return_the_last_acknowledged_values() {
    assert_eq!(
        findings_of_bucket_read(&mut history_with_keys(), |_| {}),
        []
    );
    let cases: [fn(&mut Vec<BucketValue>); 4] = [
        |values| drop(values.pop()),
        |values| values[0].payload = Digest::of(b"other"),
        |values| values[0].sequence += 1,
        |values| {
            // The previous value of the key.
            values[0].sequence = 6;
            values[0].payload = Digest::of(&6_u64.to_le_bytes());
        },
    ];
    for change in cases {
        assert_eq!(
            findings_of_bucket_read(&mut history_with_keys(), change),
            [FindingKind::WrongRead]
        );
    }
    let findings = findings_of_bucket_read(&mut HistoryBuilder::new(), |_| {});
    assert!(findings.contains(&FindingKind::NotChecked));
}

#[test]
fn after_a_restore_bucket_reads_must_return_the_values_of_the_backup() {
    let restored = || {
        let mut history = history_with_keys();
        history.backup(9);
        let last = Fingerprint {
            subject: String::from("key-1"),
            ..message(10, 10)
        };
        history.send(&last, PublishOutcome::acknowledged(10));
        history.deliver(&last);
        history.restore(9);
        history
    };
    assert_eq!(findings_of_bucket_read(&mut restored(), |_| {}), []);
    let lost: fn(&mut Vec<BucketValue>) = |values| {
        values[1].sequence = 10;
        values[1].payload = Digest::of(&10_u64.to_le_bytes());
    };
    assert_eq!(
        findings_of_bucket_read(&mut restored(), lost),
        [FindingKind::WrongRead]
    );
}

/// Puts two objects before a backup and two after it, restores the backup, and returns the findings for the
/// objects that are read then.
fn findings_of_object_read(lost: LossScope, objects: Vec<BucketObject>) -> Vec<FindingKind> {
    let put = |number: u64| Event::ObjectPut {
        stream: S.into(),
        name: format!("o{number}"),
        content: Digest::of(&number.to_le_bytes()),
    };
    let mut events: Vec<_> = [1, 2].map(put).into();
    events.push(Event::BackupFinished {
        stream: S.into(),
        backup: "b".into(),
        messages: 4,
        last_sequence: 4,
        consumers: vec![],
    });
    events.extend([3, 4].map(put));
    events.push(Event::RestoreStarted {
        stream: S.into(),
        backup: "b".into(),
    });
    events.push(Event::ObjectsRead {
        stream: S.into(),
        objects,
    });
    events.push(Event::ReplicaRead {
        stream: S.into(),
        node: "n1".into(),
        messages: 0,
        defects: vec![],
    });
    let events: Vec<_> = events
        .into_iter()
        .map(|event| TimedEvent { at_us: 0, event })
        .collect();
    let mut rules = rules(lost, 1);
    let stream = rules.streams.get_mut(S).unwrap();
    (stream.source, stream.consumers) = (StreamSource::Objects, vec![]);
    kinds(&check(&rules, &events))
}

#[test]
fn object_reads_must_return_the_content_that_was_put() {
    let object = |number: u64, content: u64| BucketObject {
        name: format!("o{number}"),
        content: Ok(Digest::of(&content.to_le_bytes())),
    };
    let unreadable = BucketObject {
        name: "o2".into(),
        content: Err("no".into()),
    };
    let all: Vec<_> = (1..=4).map(|number| object(number, number)).collect();
    let wrong = [FindingKind::WrongRead];
    assert_eq!(findings_of_object_read(LossScope::Nothing, all.clone()), []);
    assert_eq!(
        findings_of_object_read(LossScope::AfterBackup, all[..2].to_vec()),
        []
    );
    for (lost, objects) in [
        (LossScope::AfterBackup, all.clone()),
        (LossScope::Nothing, all[..2].to_vec()),
        (LossScope::AfterBackup, all[..1].to_vec()),
        (LossScope::AfterBackup, vec![object(1, 1), object(2, 1)]),
        (LossScope::AfterBackup, vec![object(1, 1), unreadable]),
        (
            LossScope::AfterBackup,
            [&all[..2], &[object(9, 9)]].concat(),
        ),
    ] {
        assert_eq!(findings_of_object_read(lost, objects), wrong);
    }
}

#[test]
fn a_disk_rollback_loses_objects_that_were_put_after_the_copy() {
    let content = |number: u64| Digest::of(&number.to_le_bytes());
    let findings = |read: &[u64]| {
        let mut history = HistoryBuilder::new();
        let put = |number: u64| Event::ObjectPut {
            stream: S.into(),
            name: format!("o{number}"),
            content: content(number),
        };
        history.event(put(1)).start_snapshot().finish_snapshot();
        history.event(put(2)).roll_back_disk();
        let objects = read.iter().map(|number| BucketObject {
            name: format!("o{number}"),
            content: Ok(content(*number)),
        });
        history.event(Event::ObjectsRead {
            stream: S.into(),
            objects: objects.collect(),
        });
        let mut rules = rules(LossScope::AfterCopy, 1);
        let stream = rules.streams.get_mut(S).unwrap();
        (stream.source, stream.consumers) = (StreamSource::Objects, vec![]);
        kinds(&check(&rules, &history.end(&[unchanged])))
    };
    assert_eq!(findings(&[1]), []);
    for wrong in [&[1, 2][..], &[]] {
        assert_eq!(findings(wrong), [FindingKind::WrongRead]);
    }
}

#[test]
fn buckets_can_lack_expired_values() {
    let findings = |age_ns| {
        let mut history = history_with_keys();
        history.events.extend([
            Event::BucketReadStarted { stream: S.into() },
            Event::BucketReadFinished {
                stream: S.into(),
                values: vec![],
            },
        ]);
        let mut rules = rules(LossScope::Nothing, 1);
        rules.streams.get_mut(S).unwrap().retention.age_ns = age_ns;
        kinds(&check(&rules, &history.end(&[unchanged]))).contains(&FindingKind::WrongRead)
    };
    assert!(findings(None));
    assert!(!findings(Some(0)));
}

/// Checks a history with more facts about the account. The stream is intended with two sources, and with
/// `max_msgs` 5 or 7.
fn check_account(history: &mut HistoryBuilder, rules: &Rules, facts: &[Value]) -> CheckReport {
    let intended = json!({ "intended": {
        "name": S, "presence": "present", "config": { "max_msgs": 5, "sources": [{ "name": "A" }, { "name": "B" }] },
        "alternatives": [["max_msgs", 7]], "has_quorum": true, "accepts_messages": true, "consumers": [],
    } });
    let mut events = history.end(&[unchanged]);
    for fact in [intended].iter().chain(facts) {
        let fact = serde_json::from_value(fact.clone()).unwrap();
        let event = Event::Account { fact };
        events.push(TimedEvent { at_us: 99, event });
    }
    check(rules, &events)
}

fn found_with(max_msgs: u64) -> Value {
    let sources = json!([{ "name": "B", "opt_start_seq": 9 }, { "name": "A" }]);
    json!({ "stream": { "stream": S, "found": { "exists": { "max_msgs": max_msgs, "sources": sources } } } })
}

#[test]
fn a_stream_with_an_unknown_setting_loses_nothing_for_certain() {
    let result_with = |config: Value| {
        let mut history = HistoryBuilder::new();
        let mut events = history
            .publish(1..=9)
            .end(&[|messages| drop(messages.remove(4))]);
        let intended = json!({ "intended": {
            "name": S, "presence": "present", "config": config,
            "alternatives": [], "has_quorum": true, "accepts_messages": true, "consumers": [],
        } });
        let fact = serde_json::from_value(intended).unwrap();
        let event = Event::Account { fact };
        events.push(TimedEvent { at_us: 99, event });
        let report = check(&rules(LossScope::Nothing, 1), &events);
        let texts = format!("{:?}", report.findings);
        (report.result, texts.contains("keep_latest"))
    };
    assert_eq!(result_with(json!({})), (TestResult::Fail, false));
    assert_eq!(
        result_with(json!({ "keep_latest": 8 })),
        (TestResult::Inconclusive, true)
    );
}

#[test]
fn the_account_fails_only_with_a_definite_response() {
    use FindingKind::{Misconfigured, NotChecked, Undeclared, Unusable};
    use TestResult::{Fail, Inconclusive, Pass};
    let probed = |outcome: &str| json!({ "probed": { "stream": S, "outcome": { outcome: { "reason": "r" } } } });
    let silent = json!({ "stream": { "stream": S, "found": { "unknown": { "reason": "r" } } } });
    let undeclared = json!({ "undeclared": { "streams": ["X"] } });
    let cases: [(&[Value], TestResult, &[FindingKind]); 7] = [
        (&[found_with(5)], Pass, &[]),
        (&[found_with(7)], Pass, &[]),
        (&[found_with(6)], Fail, &[Misconfigured]),
        (&[found_with(5), probed("not-applicable")], Pass, &[]),
        (&[found_with(5), probed("rejected")], Fail, &[Unusable]),
        (
            &[found_with(5), probed("unknown")],
            Inconclusive,
            &[NotChecked],
        ),
        (
            &[undeclared, silent],
            Inconclusive,
            &[NotChecked, Undeclared],
        ),
    ];
    for (facts, result, expected) in cases {
        let rules = rules(LossScope::Nothing, 1);
        let report = check_account(HistoryBuilder::new().publish(1..=3), &rules, facts);
        assert_eq!(
            (report.result, &*kinds(&report)),
            (result, expected),
            "{facts:?}"
        );
    }
}

#[test]
fn a_sequence_may_be_acknowledged_again_only_after_a_restore_or_an_expected_loss() {
    let is_found = |lost, between: fn(&mut HistoryBuilder), has_account| {
        let mut rules = rules_with_retention(Retention {
            policy: RetentionPolicy::WorkQueue,
            ..Retention::default()
        });
        rules.lost = lost;
        let mut history = HistoryBuilder::new();
        between(history.publish(1..=3));
        history.stream.clear();
        history.publish(4..=5);
        let report = if has_account {
            check_account(&mut history, &rules, &[])
        } else {
            check(&rules, &history.end(&[unchanged]))
        };
        kinds(&report).contains(&FindingKind::SequenceReused)
    };
    let fault = |history: &mut HistoryBuilder| {
        history.fault();
    };
    let restore = |history: &mut HistoryBuilder| {
        history.backup(3).restore(0);
    };
    assert!(is_found(LossScope::Nothing, fault, true));
    assert!(!is_found(LossScope::BeforeFault, fault, true));
    assert!(!is_found(LossScope::Nothing, restore, true));
    assert!(!is_found(LossScope::Nothing, fault, false), "format 1");
}

/// After message 4, a response says that the stream ends at 2. Later, `max_msgs` evicts all of these.
#[test]
fn an_old_end_is_a_doubt_only_if_its_sequences_are_assigned_again() {
    let findings = |kept: usize| {
        let config = json!({ "name": S, "subjects": ["s"], "max_msgs": 5 });
        let mut history = HistoryBuilder::new();
        history.event(Event::App {
            app: "a".into(),
            what: AppEvent::StreamFound {
                stream: S.into(),
                config: config.as_object().unwrap().clone(),
            },
        });
        history.publish(1..=4);
        let held = Inventory {
            requested_us: history.events.len() as u64,
            last_sequence: 2,
            messages: 2,
            ranges: vec![(1, 2)],
            ..Inventory::default()
        };
        history.event(Event::Outside {
            stream: S.into(),
            operation: OutsideOperation::Held(Some(held)),
        });
        history.stream.truncate(kept);
        history.publish(5..=16 - kept as u64).bounds(8, 12);
        history.stream.drain(..7);
        let mut rules = rules(LossScope::Nothing, 3);
        rules.streams.get_mut(S).unwrap().retention.messages = Some(5);
        let report = check(&rules, &history.end(&[unchanged as Change; 3]));
        let of_stream = report.findings.into_iter().map(|one| format!("{one:?}"));
        Vec::from_iter(of_stream.filter(|text| text.contains("stream S")))
    };
    assert_eq!(findings(4), [""; 0]);
    assert!(
        findings(2).concat().contains("2 acknowledged messages"),
        "{:?}",
        findings(2)
    );
}
