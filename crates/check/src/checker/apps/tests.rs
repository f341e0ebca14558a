//! Tests of the checks of applications with written histories.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::checker::draft::Draft;
use crate::checker::{
    HistoryIndex, Model, Reason, Rules, StreamRules, check, coverage, recovery_span,
};
use crate::history::{Event, LossScope, TimedEvent};
use crate::model::StreamSource;
use lifeboat_model::internal::{Digest, RemovalRules};

/// The history of an application `a` and a stream `S`.
struct Run(Vec<TimedEvent>);

impl Run {
    fn start() -> Self {
        let run = Self(Vec::new()).app(json!({ "started": {} }));
        run.app(json!({ "connected": { "node": "n1" } }))
    }

    fn now(&self) -> u64 {
        self.0.last().map_or(0, |last| last.at_us + 10)
    }

    fn event(mut self, mut event: Value) -> Self {
        event["at_us"] = json!(self.now());
        self.0.push(serde_json::from_value(event).unwrap());
        self
    }

    /// Makes the times of the history comparable with those of the servers.
    fn at_epoch(self, server: &str) -> Self {
        self.event(json!({
            "event": "drill-started", "scenario": "", "server": server, "server_sha256": "", "runtime": "", "seed": 0,
            "at": "1970-01-01T00:00:00Z",
        }))
    }

    fn app(self, what: Value) -> Self {
        let mut event = json!({ "event": "app", "app": "a" });
        event["what"] = what;
        self.event(event)
    }

    fn publish_with(self, sequence: u64, payload: &str, more: &Value) -> Self {
        let mut publish = json!({
            "sent_at_us": self.now() - 5,
            "subject": "s",
            "payload": Digest::of(payload.as_bytes()),
            "outcome": { "acknowledged": { "sequence": sequence, "stream": "S" } },
        });
        let fields = publish.as_object_mut().unwrap();
        fields.extend(more.as_object().cloned().unwrap_or_default());
        self.app(json!({ "published": publish }))
    }

    fn publish(self, sequence: u64, payload: &str) -> Self {
        self.publish_with(sequence, payload, &Value::Null)
    }

    fn find(self, name: &str, is_ephemeral: bool) -> Self {
        let rules = json!({ "is_ephemeral": is_ephemeral, "filters": [], "acks_each": true });
        self.app(json!({ "consumer-found": [consumer(name), rules] }))
    }

    fn deliver(self, name: &str, sequence: u64, payload: &str) -> Self {
        self.app(json!({ "delivered": {
            "consumer": consumer(name), "sequence": sequence, "attempt": 1, "subject": "s",
            "payload": Digest::of(payload.as_bytes()),
        } }))
    }

    fn ack(self, name: &str, sequence: u64, is_final: bool) -> Self {
        let ack = json!({ "consumer": consumer(name), "sequence": sequence, "is_final": is_final });
        self.app(json!({ "acked": ack }))
    }

    fn backlog(self, name: &str, backlog: &Value) -> Self {
        self.app(json!({ "backlog": [consumer(name), backlog] }))
    }

    fn of_backup(self, event: &str) -> Self {
        self.event(json!({
            "event": event, "stream": "S", "backup": "b", "messages": 1, "last_sequence": 1, "consumers": [],
        }))
    }

    fn restore(self) -> Self {
        let events = ["delete-started", "restore-started", "restore-finished"];
        events.into_iter().fold(self, Self::of_backup)
    }

    fn awaited(self) -> Self {
        self.app(json!("awaited"))
    }

    /// Ends the drill. Stored messages have their payload as their id.
    fn read(self, stored: &[(u64, &str)]) -> Self {
        let mut run = self.app(json!("stopped"));
        for (sequence, payload) in stored {
            let digest = Digest::of(payload.as_bytes());
            run = run.event(json!({ "event": "replica-message", "stream": "S", "node": "n1", "message": {
                "sequence": sequence, "id": payload, "subject": "s", "time_ns": 0, "headers": digest, "payload": digest,
            } }));
        }
        run.event(json!({
            "event": "replica-read", "stream": "S", "node": "n1", "messages": stored.len(), "defects": [],
        }))
    }

    /// Returns the number of lost messages, and the kinds of findings.
    fn check(self, lost: LossScope, config: &Value, stored: &[(u64, &str)]) -> (u64, String) {
        let report = check(&rules(lost, config), &self.read(stored).0);
        let kinds: Vec<_> = report.findings.iter().map(|one| one.kind.id()).collect();
        (report.metrics.lost, kinds.join(" "))
    }

    fn lost(self, config: &Value, stored: &[(u64, &str)]) -> u64 {
        let (lost, kinds) = self.check(LossScope::Nothing, config, stored);
        assert_eq!(kinds, if lost > 0 { "app-lost" } else { "" });
        lost
    }

    fn findings(self) -> String {
        let stored = [(1, "x"), (2, "y")];
        self.check(LossScope::Nothing, &Value::Null, &stored).1
    }
}

fn rules(lost: LossScope, config: &Value) -> Rules {
    let stream = StreamRules {
        replicas: 1,
        consumers: Vec::new(),
        retention: RemovalRules::of(&config.as_object().cloned().unwrap_or_default()).limits,
        source: StreamSource::Publishers,
    };
    Rules {
        lost,
        recovery_time: None,
        write_outage: None,
        min_acknowledged: 0,
        streams: BTreeMap::from([(String::from("S"), stream)]),
    }
}

fn consumer(name: &str) -> Value {
    json!({ "stream": "S", "name": name })
}

#[test]
fn equal_message_at_a_reused_sequence_does_not_hide_a_loss() {
    let run = || {
        let run = Run::start().publish(1, "x").of_backup("backup-finished");
        run.publish(2, "x").restore().publish(2, "x")
    };
    let check = |lost, stored: &[_]| run().check(lost, &Value::Null, stored);
    let (both, failed) = ([(1, "x"), (2, "x")], String::from("app-lost"));
    assert_eq!(check(LossScope::AfterBackup, &both), (1, String::new()));
    assert_eq!(check(LossScope::Nothing, &both), (1, failed.clone()));
    assert_eq!(
        check(LossScope::AfterBackup, &both[1..]),
        (2, failed.clone())
    );
    assert_eq!(check(LossScope::AfterBackup, &both[..1]), (2, failed));
}

#[test]
fn equal_message_without_a_response_does_not_hide_a_loss() {
    // The second message is acknowledged after 1 s, and the third one is sent after 3 s.
    let lost = |is_restored: bool, stored_ms: [i64; 2]| {
        let run = Run::start().at_epoch("2.15.1");
        let run = run.publish(1, "x").of_backup("backup-finished");
        let run = run.wait(1).publish(2, "x").wait(1);
        let run = if is_restored { run.restore() } else { run };
        let run = run.wait(1).publish_without_response("x");
        let mut events = run.read(&[(1, "x"), (2, "x")]).0;
        let mut times = stored_ms.into_iter();
        for one in &mut events {
            if let Event::ReplicaMessage { message, .. } = &mut one.event {
                message.time_ns = times.next().unwrap() * 1_000_000;
            }
        }
        let rules = rules(LossScope::Nothing, &Value::Null);
        check(&rules, &events).metrics.lost
    };
    assert_eq!(lost(true, [0, 3000]), 1);
    assert_eq!(lost(true, [0, 1000]), 0);
    // The clock of all servers is ahead, or that of a later leader.
    assert_eq!(lost(true, [2000, 3000]), 0);
    assert_eq!(lost(true, [2000, 5000]), 1);
    assert_eq!(lost(false, [0, 3000]), 0);
}

#[test]
fn only_acknowledged_deliveries_explain_a_missing_job() {
    for retention in ["workqueue", "interest"] {
        let run = Run::start()
            .find("c", false)
            .publish(1, "x")
            .publish(2, "y");
        let run = run.publish(3, "z").deliver("c", 1, "x").ack("c", 1, true);
        let run = run.deliver("c", 2, "y").ack("c", 2, false);
        assert_eq!(run.lost(&json!({ "retention": retention }), &[]), 2);
    }
    let unwanted = Run::start().publish(1, "x").find("c", false);
    assert_eq!(unwanted.lost(&json!({ "retention": "interest" }), &[]), 0);
}

#[test]
fn limits_removals_and_duplicates_are_no_loss() {
    let (two, last) = (|| Run::start().publish(1, "x").publish(2, "y"), [(2, "y")]);
    assert_eq!(two().lost(&Value::Null, &last), 1);
    assert_eq!(two().lost(&json!({ "max_msgs": 1 }), &last), 0);
    assert_eq!(two().lost(&json!({ "max_msgs_per_subject": 1 }), &last), 0);
    assert_eq!(two().lost(&json!({ "max_msgs_per_subject": 2 }), &last), 1);
    let purge = json!({ "event": "stream-purged", "stream": "S", "below": 2 });
    assert_eq!(two().event(purge).lost(&Value::Null, &[]), 1);
    let own = json!({ "removed": { "stream": "S", "filter": "*", "first": 0, "last": 9 } });
    assert_eq!(two().app(own).publish(3, "z").lost(&Value::Null, &[]), 1);
    let duplicate = json!({ "id": "y", "is_duplicate": true });
    let repeated = || Run::start().publish_with(2, "other", &duplicate);
    assert_eq!(repeated().lost(&Value::Null, &last), 0);
    assert_eq!(repeated().lost(&Value::Null, &[]), 1);
    for (ttl, lost) in [("1us", 0), ("1h", 1), ("never", 1)] {
        let run = Run::start().publish_with(1, "x", &json!({ "ttl": ttl }));
        assert_eq!(run.lost(&Value::Null, &[]), lost, "{ttl}");
    }
}

#[test]
fn publisher_has_to_be_connected_and_publish_after_the_last_step() {
    let run = || Run::start().publish(1, "x");
    assert_eq!(run().awaited().publish(2, "y").findings(), "");
    assert_eq!(run().awaited().findings(), "app-stalled");
    let rare = || run().app(json!({ "started": { "publishes": false } }));
    assert_eq!(rare().awaited().findings(), "");
    let disconnected = rare().app(json!("disconnected"));
    assert_eq!(disconnected.awaited().findings(), "app-stalled");
    let exited = run().app(json!({ "exited": { "reason": "" } }));
    assert_eq!(exited.awaited().findings(), "app-exited");
    let unrecorded = run().app(json!({ "unrecorded": { "reason": "" } }));
    assert_eq!(unrecorded.awaited().findings(), "not-checked");
    assert_eq!(Run::start().awaited().findings(), "not-checked");
}

#[test]
fn each_consumer_has_to_deliver_unless_it_is_empty_or_replaced() {
    let (none, some, missing) = (
        json!({ "messages": 0 }),
        json!({ "messages": 1 }),
        json!("missing"),
    );
    let run = |is_ephemeral| {
        Run::start()
            .find("c", is_ephemeral)
            .deliver("c", 1, "x")
            .restore()
    };
    let end = |run: Run, name, backlog| run.awaited().backlog(name, backlog).findings();
    assert_eq!(run(false).awaited().deliver("c", 2, "y").findings(), "");
    assert_eq!(end(run(false), "c", &some), "app-stalled");
    assert_eq!(end(run(true), "c", &missing), "app-stalled");
    assert_eq!(end(run(false), "c", &none), "not-checked");
    assert_eq!(end(run(false).deliver("c", 2, "y"), "c", &none), "");
    assert_eq!(
        end(run(false).deliver("d", 2, "y"), "c", &some),
        "app-stalled"
    );
    assert_eq!(end(run(false).deliver("d", 2, "y"), "c", &missing), "");
    assert_eq!(end(run(true).deliver("d", 2, "y"), "c", &some), "");
    assert_eq!(end(run(true).find("d", true), "d", &some), "app-stalled");
    let restarted = |is_ephemeral| run(is_ephemeral).app(json!({ "started": {} }));
    assert_eq!(end(restarted(true), "c", &missing), "not-checked");
    assert_eq!(end(restarted(false), "c", &missing), "app-stalled");
}

#[test]
fn deliveries_do_not_count_once_acknowledgements_have_stopped() {
    let run = || {
        let run = Run::start().find("c", false).deliver("c", 1, "x");
        run.ack("c", 1, true).awaited().deliver("c", 2, "y")
    };
    let end = |run: Run| run.backlog("c", &json!({ "messages": 1 })).findings();
    assert_eq!(end(run()), "app-stalled");
    assert_eq!(end(run().ack("c", 2, false)), "");
}

impl Run {
    fn wait(mut self, seconds: u64) -> Self {
        let at_us = self.0.last().unwrap().at_us + seconds * 1_000_000;
        self = self.event(json!({ "event": "remark", "text": "" }));
        self.0.last_mut().unwrap().at_us = at_us;
        self
    }

    /// Another program has backed up or restored the stream just now.
    fn outside(self, operation: &str) -> Self {
        let now = self.now();
        let times = json!({ "backup": "b", "began_us": now, "ended_us": now });
        self.event(json!({ "event": "outside", "stream": "S", "operation": { operation: times } }))
            .wait(0)
    }

    fn find_with(self, name: &str, config: &Value) -> Self {
        let rules = crate::history::ConsumerRules::from_config(config.as_object().unwrap());
        self.app(json!({ "consumer-found": [consumer(name), rules] }))
    }

    /// The kinds of findings about messages and consumers.
    fn violations(self, config: &Value, stored: &[(u64, &str)]) -> String {
        let kinds = self.check(LossScope::AfterBackup, config, stored).1;
        let kinds = kinds.split(' ').filter(|kind| *kind != "not-checked");
        kinds.collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn only_a_successor_of_the_same_life_replaces_a_value() {
    let run = || {
        let run = Run::start()
            .publish(1, "a")
            .publish(2, "b")
            .outside("backup");
        run.publish(3, "c").outside("restore")
    };
    let history = |values: u64| json!({ "max_msgs_per_subject": values });
    assert_eq!(run().violations(&history(1), &[(2, "b")]), "");
    assert_eq!(run().violations(&history(1), &[(3, "c")]), "");
    assert_eq!(run().violations(&history(1), &[]), "app-lost");
    // The backup saw how `c` evicted `a`, but not `c` itself.
    assert_eq!(run().violations(&history(2), &[(2, "b")]), "");
    assert_eq!(
        run().publish(3, "d").violations(&history(1), &[(3, "d")]),
        ""
    );
    // The bucket came back empty, and has passed its old sequences since.
    let again = || {
        run()
            .publish(1, "d")
            .publish(2, "e")
            .publish(3, "f")
            .publish(4, "g")
    };
    assert_eq!(again().violations(&history(1), &[(4, "g")]), "app-lost");
    assert_eq!(
        again().violations(&json!({ "max_msgs": 1 }), &[(4, "g")]),
        "app-lost"
    );
}

#[test]
fn a_restore_explains_only_the_repeats_after_its_backup() {
    let run = || {
        let run = Run::start()
            .find("c", false)
            .publish(1, "x")
            .deliver("c", 1, "x")
            .ack("c", 1, true);
        let run = run
            .wait(5)
            .publish(2, "y")
            .outside("backup")
            .deliver("c", 2, "y")
            .ack("c", 2, true);
        run.wait(5).outside("restore")
    };
    let end = |run: Run| run.violations(&Value::Null, &[(1, "x"), (2, "y")]);
    assert_eq!(end(run().deliver("c", 2, "y")), "");
    assert_eq!(end(run().deliver("c", 1, "x")), "redelivered");
    let recreated = run().app(json!({ "consumer-deleted": consumer("c") }));
    assert_eq!(end(recreated.deliver("c", 1, "x")), "redelivered");
}

#[test]
fn an_ordered_consumer_must_not_skip_reused_sequences() {
    let run = |start: u64| {
        let run = Run::start()
            .find_with("c", &json!({}))
            .publish(1, "x")
            .deliver("c", 1, "x")
            .outside("backup");
        let run = run
            .publish(2, "y")
            .deliver("c", 2, "y")
            .outside("restore")
            .publish(2, "z")
            .publish(3, "w");
        run.find_with(
            "d",
            &json!({ "deliver_policy": "by_start_sequence", "opt_start_seq": start }),
        )
    };
    let end = |run: Run| {
        run.deliver("d", 3, "w")
            .violations(&Value::Null, &[(1, "x"), (2, "z"), (3, "w")])
    };
    assert_eq!(end(run(2).deliver("d", 2, "z")), "");
    assert_eq!(end(run(3)), "undelivered");
    // The delivery overtakes the response to the creation.
    let mut early = run(3).deliver("d", 3, "w");
    let [.., created, delivered] = &mut early.0[..] else {
        unreachable!()
    };
    std::mem::swap(&mut created.event, &mut delivered.event);
    assert_eq!(
        early.violations(&Value::Null, &[(1, "x"), (2, "z"), (3, "w")]),
        "undelivered"
    );
}

#[test]
fn headers_and_created_streams_of_applications_are_compared() {
    let run = |headers: &[u8]| {
        let headers = [Digest::of(headers); 2];
        Run::start().publish_with(1, "x", &json!({ "headers": headers }))
    };
    let end = |run: Run| run.violations(&Value::Null, &[(1, "x")]);
    assert_eq!(end(run(b"x")), "");
    assert_eq!(end(run(b"other")), "altered");
    let stream = |replicas: u64| json!({ "stream": "S", "config": { "num_replicas": replicas } });
    let found = |replicas| {
        (run(b"x").app(json!({ "stream-configured": stream(3) })))
            .app(json!({ "stream-found": stream(replicas) }))
    };
    assert_eq!(end(found(3)), "");
    assert_eq!(end(found(1)), "misconfigured");
}

impl Run {
    fn configure(self, max_deliver: u64, is_requested: bool) -> Self {
        let config = json!({ "durable_name": "c", "max_deliver": max_deliver });
        let config = config.as_object().unwrap().clone();
        let rules = crate::history::ConsumerRules::with_config(config, is_requested);
        self.app(json!({ "consumer-found": [consumer("c"), rules] }))
    }
}

#[test]
fn a_consumer_keeps_a_configuration_that_it_had_since_the_backup() {
    let run = || {
        let run = Run::start().app(json!({ "stream-found": { "stream": "S", "config": {} } }));
        let run = run.configure(1, true).configure(2, true).publish(1, "x");
        run.outside("backup").configure(3, true).outside("restore")
    };
    let end = |run: Run| run.violations(&Value::Null, &[(1, "x")]);
    assert_eq!(end(run().configure(1, false)), "misconfigured");
    assert_eq!(end(run().configure(2, false)), "");
    assert_eq!(end(run().configure(3, false)), "");
    assert_eq!(
        end(run().configure(4, true).configure(3, false)),
        "misconfigured"
    );
}

#[test]
fn an_unread_consumer_is_missing_only_if_the_backup_had_it() {
    let end = |run: Run| {
        let run = run.outside("restore").backlog("c", &json!("missing"));
        run.violations(&Value::Null, &[(1, "x")])
    };
    let run = || Run::start().publish(1, "x");
    assert_eq!(
        end(run().configure(1, true).outside("backup")),
        "consumer-missing"
    );
    assert_eq!(end(run().outside("backup").configure(1, true)), "");
}

impl Run {
    /// Creates a stream, which in the end stores these sequences. The subject of each is its parity.
    fn create(self, stream: &str, config: &Value, stored: &[u64]) -> Self {
        let fields = json!({ "stream": stream, "config": config });
        let mut run = (self.app(json!({ "stream-configured": fields })))
            .app(json!({ "stream-found": fields }));
        for sequence in stored {
            let digest = Digest::of(b"x");
            run = run.event(json!({ "event": "replica-message", "stream": stream, "node": "n1", "message": {
                "sequence": sequence, "id": "", "subject": format!("{}", sequence % 2), "time_ns": 0,
                "headers": digest, "payload": digest,
            } }));
        }
        run.event(json!({ "event": "replica-read", "stream": stream, "node": "n1", "messages": stored.len(), "defects": [] }))
    }
}

#[test]
fn equal_streams_and_their_mirrors_are_judged_within_their_accounts() {
    let end = |original: &[u64], copy: &[u64]| {
        let mut run = Run::start();
        let mirror = json!({ "mirror": { "name": "T", "filter_subject": "1" } });
        for (account, original, copy) in [("", &[1, 2, 3][..], &[1, 3][..]), ("B/", original, copy)]
        {
            let stream = format!("{account}T");
            for sequence in 1..=3 {
                let outcome = json!({ "acknowledged": { "sequence": sequence, "stream": stream } });
                let more = json!({ "subject": format!("{}", sequence % 2), "outcome": outcome });
                run = run.publish_with(sequence, "x", &more);
            }
            run = (run.create(&stream, &json!({}), original)).create(
                &format!("{account}M"),
                &mirror,
                copy,
            );
        }
        run.violations(&Value::Null, &[])
    };
    assert_eq!(end(&[1, 2, 3], &[1, 3]), "");
    assert_eq!(end(&[1, 2], &[1]), "app-lost");
    assert_eq!(end(&[1, 2, 3], &[3]), "mirror-behind");
}

#[test]
fn a_stop_for_a_backup_does_not_start_the_recovery_time() {
    let start = |kind: &str, works_again: bool| {
        let fault = |kind| json!({ "event": "fault-started", "fault": kind, "node": "n1" });
        let mut run = Run::start().event(fault(kind)).wait(1).outside("backup");
        if works_again {
            run = run.publish(1, "x");
        }
        let run = run
            .wait(9)
            .event(fault("kill"))
            .outside("restore")
            .publish(2, "y");
        let run = run.event(json!({ "event": "recovered", "stream": "S" }));
        let (rules, index) = (
            rules(LossScope::AfterBackup, &Value::Null),
            HistoryIndex::new(&run.0),
        );
        recovery_span(&Model::new(&rules, &index)).unwrap().0 / 1_000_000
    };
    assert_eq!([start("stop", true), start("pause", true)], [10, 10]);
    assert_eq!([start("stop", false), start("kill", true)], [0, 0]);
}

#[test]
fn a_stop_inside_a_backup_starts_the_recovery_time_only_without_a_later_fault() {
    let start = |has_later_fault: bool| {
        let fault = |kind| json!({ "event": "fault-started", "fault": kind, "node": "n1" });
        let run = Run::start().wait(1);
        let backup = json!({ "backup": { "backup": "b", "began_us": run.now() } });
        let run = run.wait(0).wait(1).event(fault("stop")).by_script(&backup);
        let mut run = run.publish(1, "x").wait(8);
        if has_later_fault {
            run = run.event(fault("kill"));
        }
        let run = run.outside("restore").event(fault("stop")).publish(2, "y");
        let run = run.event(json!({ "event": "recovered", "stream": "S" }));
        let rules = rules(LossScope::AfterBackup, &Value::Null);
        let span = recovery_span(&Model::new(&rules, &HistoryIndex::new(&run.0)));
        span.unwrap().0 / 1_000_000
    };
    assert_eq!([true, false].map(start), [10, 2]);
}

#[test]
fn a_purge_that_keeps_messages_has_removed_the_older_ones() {
    let run = Run::start().publish(1, "x").publish(2, "y");
    let purge = json!({ "stream": "S", "first": 0, "last": u64::MAX, "keep": 1, "certain_until_us": run.now() });
    let run = run.app(json!({ "removed": purge }));
    assert_eq!(
        run.violations(&Value::Null, &[(1, "x"), (2, "y")]),
        "unexpected"
    );
}

#[test]
fn a_reason_has_to_be_older_than_the_inventory_that_lacks_the_message() {
    let lost = |ranges: Value, subjects: Value, config: Value| {
        let run = Run::start().publish(1, "x").publish(2, "y");
        let left = json!({ "left": {
            "requested_us": run.now(), "last_sequence": 2, "messages": 0, "bytes": 0, "ranges": ranges, "subjects": subjects,
        } });
        let run = run.event(json!({ "event": "outside", "stream": "S", "operation": left }));
        run.publish(3, "z").lost(&config, &[(3, "z")])
    };
    for config in [
        json!({ "max_msgs": 1 }),
        json!({ "max_msgs_per_subject": 1 }),
    ] {
        assert_eq!(lost(json!([[2, 2]]), json!({ "s": 1 }), config.clone()), 0);
        assert_eq!(lost(json!([]), json!({}), config), 1);
    }
}

#[test]
fn a_consumer_must_not_pass_a_message_before_its_eviction() {
    let end = |run: Run| {
        let run = run.ack("c", 3, true).publish(4, "v").publish(5, "w");
        let run = run.app(json!({ "ack-floor": [consumer("c"), [], 3] }));
        run.violations(&json!({ "max_msgs": 3 }), &[(5, "w"), (6, "a"), (7, "b")])
    };
    let run = || {
        let run = Run::start()
            .find("c", false)
            .publish(1, "x")
            .deliver("c", 1, "x");
        run.ack("c", 1, true).publish(2, "y").publish(3, "z")
    };
    assert_eq!(end(run().deliver("c", 3, "z")), "undelivered");
    assert_eq!(end(run().deliver("c", 2, "y").deliver("c", 3, "z")), "");
}

impl Run {
    fn by_script(self, operation: &Value) -> Self {
        self.event(json!({ "event": "outside", "stream": "S", "operation": operation }))
    }

    fn list(self, last: u64, messages: u64, ranges: &[(u64, u64)]) -> Self {
        let left = json!({ "requested_us": self.now(), "last_sequence": last, "messages": messages, "bytes": 0, "ranges": ranges });
        self.by_script(&json!({ "left": left }))
    }

    /// Whether the stream has a gap in its coverage.
    fn has_gap(self, config: &Value, stored: &[(u64, &str)]) -> bool {
        let run = self
            .app(json!({ "stream-found": { "stream": "S", "config": config } }))
            .read(stored);
        let (rules, index) = (
            rules(LossScope::AfterBackup, config),
            HistoryIndex::new(&run.0),
        );
        let parts = coverage::check(&Model::new(&rules, &index), &mut Draft::default());
        assert!(!parts[0].absent.contains_key(&Reason::Lost), "{parts:?}");
        !parts[0].unchecked.is_empty()
    }
}

#[test]
fn a_missing_late_or_truncated_inventory_is_a_gap() {
    let run = || Run::start().publish(1, "x").publish(2, "y");
    let unlisted = || run().by_script(&json!("unlisted"));
    let has_gap = |run: Run| run.has_gap(&json!({ "max_msgs_per_subject": 1 }), &[(3, "z")]);
    assert!(has_gap(unlisted().publish(3, "z")));
    assert!(has_gap(unlisted().publish(3, "z").wait(3).list(
        3,
        1,
        &[(3, 3)]
    )));
    assert!(!has_gap(unlisted().wait(3).publish(3, "z").list(
        3,
        1,
        &[(3, 3)]
    )));
    assert!(has_gap(run().list(2, 1, &[(1, 2)]).publish(3, "z")));
    assert!(!has_gap(run().list(2, 1, &[(2, 2)]).publish(3, "z")));
}

#[test]
fn the_end_of_a_late_index_does_not_show_that_the_backup_had_its_message() {
    let end = |ranges: Value| {
        let run = Run::start()
            .at_epoch("2.10.26")
            .publish(1, "x")
            .outside("backup");
        let run = run.publish(2, "y").publish(3, "z").outside("restore");
        let left = json!({ "left": {
            "requested_us": run.now(), "last_sequence": 3, "last_time_ns": 0, "messages": 2, "bytes": 0, "ranges": ranges,
        } });
        run.by_script(&left).violations(&Value::Null, &[(1, "x")])
    };
    assert_eq!(end(json!([[1, 1]])), "");
    assert_eq!(end(json!([[1, 1], [3, 3]])), "app-lost");
}

#[test]
fn an_expiry_does_not_explain_what_an_empty_stream_lacked_before() {
    let lost = |age_at_restore: u64| {
        let run = Run::start()
            .publish(1, "x")
            .outside("backup")
            .wait(age_at_restore)
            .outside("restore");
        let run = run.list(0, 0, &[]).wait(9).wait(0).publish(1, "y");
        run.violations(&json!({ "max_age": 5_000_000_000_u64 }), &[(1, "y")])
    };
    assert_eq!([lost(1), lost(6)], ["app-lost", ""]);
}

#[test]
fn a_purge_that_a_write_overtakes_is_a_gap_unless_an_application_asked_for_it() {
    let run = || Run::start().publish(1, "x").by_script(&json!("removal"));
    let has_gap = |run: Run| {
        let run = run.publish(2, "y").list(2, 1, &[(2, 2)]);
        run.has_gap(&json!({ "max_msgs_per_subject": 1 }), &[(2, "y")])
    };
    assert!(has_gap(run()));
    assert!(!has_gap(run().app(
        json!({ "removed": { "stream": "S", "first": 0, "last": 1 } })
    )));
}

#[test]
fn messages_from_before_an_application_used_a_stream_are_a_gap() {
    let has_gap = |first: u64, config: Value| {
        let run = Run::start()
            .outside("backup")
            .publish(first, "x")
            .outside("restore");
        run.has_gap(&config, &[])
    };
    assert!(has_gap(8, json!({})));
    assert!(!has_gap(1, json!({})));
    assert!(!has_gap(8, json!({ "first_seq": 8 })));
}

impl Run {
    fn publish_without_response(self, payload: &str) -> Self {
        let outcome = json!({ "outcome": { "unknown": { "reason": "closed" } } });
        self.publish_with(0, payload, &outcome)
    }
}

#[test]
fn a_publish_without_a_response_explains_only_a_sequence_that_it_can_have_got() {
    // Sequence 3 of the restored stream is unclaimed.
    let has_gap = |position: usize| {
        let steps: [fn(Run) -> Run; 6] = [
            |run| run.publish(1, "x"),
            |run| run.publish(2, "y"),
            |run| run.outside("backup"),
            |run| run.wait(1).outside("restore").list(2, 1, &[(2, 2)]),
            |run| run.publish(4, "z"),
            |run| run,
        ];
        let run = (steps.iter().enumerate()).fold(Run::start(), |run, (own, step)| {
            match own == position {
                true => step(run.wait(0).publish_without_response("?").wait(0)),
                false => step(run),
            }
        });
        run.has_gap(&json!({ "max_msgs_per_subject": 1 }), &[(4, "z")])
    };
    assert_eq!(
        [1, 2, 3, 4, 5].map(has_gap),
        [true, false, true, false, true]
    );
}

#[test]
fn a_publish_without_a_response_ends_with_the_last_connection() {
    let has_gap = |connections: usize| {
        let connected = || json!({ "connected": { "node": "n1" } });
        let run = (1..connections).fold(Run::start(), |run, _| run.app(connected()));
        let run = run.publish(1, "x").outside("backup").wait(1);
        let unknown =
            json!({ "sent_at_us": run.now(), "outcome": { "unknown": { "reason": "" } } });
        let run = run.wait(0).app(json!("disconnected")).wait(1);
        let run = run.outside("restore").list(1, 1, &[(1, 1)]);
        let run = run.app(connected()).publish(3, "z");
        let run = run.publish_with(0, "?", &unknown);
        run.has_gap(&json!({ "max_msgs_per_subject": 1 }), &[(3, "z")])
    };
    assert_eq!([1, 2].map(has_gap), [true, false]);
}

#[test]
fn a_publish_without_a_response_explains_only_a_stored_message_with_its_payload() {
    let has_gap = |payload| {
        let run = Run::start().publish(1, "x").publish_without_response("y");
        run.has_gap(&json!({}), &[(1, "x"), (2, payload)])
    };
    assert_eq!(["y", "other"].map(has_gap), [false, true]);
}

#[test]
fn a_restart_counts_as_a_restore_only_if_it_changed_the_stream() {
    let has_gap = |before: u64, stored: &[(u64, &str)]| {
        let run = Run::start().publish(1, "x").outside("backup");
        let run = run.publish(2, "y").wait(1);
        let ranges = Vec::from_iter((before > 0).then_some((1, before)));
        let run = run.list(before, before, &ranges).wait(0).outside("restore");
        let run = run.by_script(&json!("restarted"));
        run.has_gap(&json!({}), stored)
    };
    assert!(has_gap(2, &[(1, "x"), (2, "y")]), "unchanged");
    assert!(!has_gap(2, &[(1, "x")]), "rolled back");
    assert!(!has_gap(0, &[(1, "x")]), "filled");
}

#[test]
fn buffered_publishes_leave_a_restore_of_files_unproved() {
    // The backup needs sequence 2, and the stream keeps three messages.
    let has_gap = |buffered: u64, restored: u64| {
        let run = Run::start().publish(1, "x").publish(2, "y").wait(0);
        let run = run.outside("backup").wait(1);
        let run = (0..buffered).fold(run, |run, _| run.publish_without_response("?"));
        let run = run.outside("restore").by_script(&json!("unannounced"));
        let last = restored + buffered;
        let run = run.list(last, 3, &[(last - 2, last)]);
        let new = [(last + 1, "a"), (last + 2, "b"), (last + 3, "c")];
        let run = (new.iter()).fold(run, |run, (own, text)| run.publish(*own, text));
        let bounds = json!({ "event": "stream-bounds", "stream": "S", "first_sequence": last + 1, "last_sequence": last + 3 });
        run.event(bounds).has_gap(&json!({ "max_msgs": 3 }), &new)
    };
    assert!(!has_gap(1, 2), "the inventory has the backup");
    assert!(has_gap(3, 2), "all was evicted before it");
    assert!(has_gap(2, 1), "the backup was too old");
    assert!(has_gap(3, 0), "the backup was empty");
}

#[test]
fn a_message_that_overtakes_the_inventory_of_a_restore_is_a_gap() {
    let has_gap = |stored_seconds: i64| {
        let run = Run::start().at_epoch("2.15.1").publish(1, "x");
        let run = run.outside("backup").publish(2, "y").wait(2).wait(0);
        let run = run.outside("restore").wait(2);
        let left = json!({ "left": {
            "requested_us": run.now(), "last_sequence": 2, "last_time_ns": stored_seconds * 1_000_000_000,
            "messages": 1, "bytes": 0, "ranges": [[2, 2]],
        } });
        let run = run.by_script(&left).publish(3, "z");
        run.has_gap(&json!({ "max_msgs_per_subject": 1 }), &[(3, "z")])
    };
    assert_eq!([0, 3].map(has_gap), [false, true]);
}

#[test]
fn a_later_purge_or_write_does_not_explain_what_an_inventory_lacked() {
    let step = json!({ "event": "step-started", "number": 1, "text": "purge" });
    let purge = json!({ "event": "stream-purged", "stream": "S", "below": 2 });
    let run = || Run::start().publish(1, "x");
    let lost = |run: Run| {
        (run.event(purge.clone()))
            .check(LossScope::Nothing, &Value::Null, &[])
            .0
    };
    assert_eq!(lost(run().list(1, 0, &[]).event(step.clone())), 1);
    assert_eq!(lost(run().event(step).list(1, 0, &[])), 0);
    // The stream has too many subjects to list them.
    let again = run().list(1, 0, &[]).publish(2, "y");
    assert_eq!(
        again.lost(&json!({ "max_msgs_per_subject": 1 }), &[(2, "y")]),
        1
    );
}

#[test]
fn a_consumer_must_not_pass_a_value_before_it_is_replaced() {
    let on = |run: Run, sequence: u64| {
        let subject = ["s", "t", "s", "u", "t"][usize::try_from(sequence).unwrap() - 1];
        run.publish_with(
            sequence,
            &sequence.to_string(),
            &json!({ "subject": subject }),
        )
    };
    for is_ephemeral in [false, true] {
        let end = |delivered_after: u64| {
            let run = on(Run::start().find("c", is_ephemeral), 1).deliver("c", 1, "1");
            let run = (2..=delivered_after).fold(run, on).deliver("c", 3, "3");
            let run = (delivered_after + 1..=5).fold(run.wait(0), on);
            let kinds = run.violations(&json!({ "max_msgs_per_subject": 1 }), &[(3, "3")]);
            kinds.contains("undelivered")
        };
        assert_eq!([end(3), end(5)], [true, false]);
    }
}

impl Run {
    /// Returns all gaps in the coverage.
    fn gaps(self, stored: &[(u64, &str)]) -> String {
        let run = self.read(stored);
        let (rules, index) = (
            rules(LossScope::AfterBackup, &Value::Null),
            HistoryIndex::new(&run.0),
        );
        let parts = coverage::check(&Model::new(&rules, &index), &mut Draft::default());
        parts.into_iter().flat_map(|part| part.unchecked).collect()
    }

    fn publish_to_other(self, sequence: u64) -> Self {
        let outcome = json!({ "acknowledged": { "sequence": sequence, "stream": "T" } });
        self.wait(0)
            .publish_with(sequence, "result", &json!({ "outcome": outcome }))
    }

    /// Another program has backed up or restored both streams.
    fn outside_both(self, operation: &str) -> Self {
        let times = json!({ "backup": "b", "began_us": self.now(), "ended_us": self.now() });
        let other = json!({ "event": "outside", "stream": "T", "operation": { operation: times } });
        self.event(other).outside(operation)
    }
}

#[test]
fn a_job_whose_result_is_lost_has_to_be_delivered_again() {
    let gaps = |is_repeated: bool| {
        let run = Run::start()
            .find("c", false)
            .publish(1, "x")
            .outside_both("backup");
        let run = run
            .deliver("c", 1, "x")
            .publish_to_other(1)
            .ack("c", 1, true);
        let mut run = run.wait(3).outside_both("restore").publish_to_other(1);
        if is_repeated {
            run = run.deliver("c", 1, "x").ack("c", 1, true);
        }
        let run = run.app(json!({ "ack-floor": [consumer("c"), [], 1] }));
        run.create("T", &json!({}), &[]).gaps(&[(1, "x")])
    };
    let text = "whether 1 message had to be delivered again, because T has lost";
    assert!(gaps(false).contains(text), "{}", gaps(false));
    assert!(!gaps(true).contains(text));
}

#[test]
fn an_application_has_to_resume_each_stream_that_it_used_until_the_fault() {
    let has_gap = |idle_seconds, resumes: bool| {
        let run = (1..=10).fold(Run::start(), |run, n| run.wait(1).publish_to_other(n));
        let fault = json!({ "event": "fault-started", "fault": "kill", "node": "n1" });
        let mut run = run.wait(idle_seconds).event(fault).wait(1);
        if resumes {
            run = run.publish_to_other(11);
        }
        let gaps = run.awaited().publish(1, "x").gaps(&[(1, "x")]);
        gaps.contains("whether it can publish to T again")
    };
    assert_eq!(
        [has_gap(0, false), has_gap(0, true), has_gap(5, false)],
        [true, false, false]
    );
}

#[test]
fn a_stream_that_an_application_deletes_is_no_disaster() {
    let run = || Run::start().by_script(&json!("deletion"));
    let faults = |run: Run| HistoryIndex::new(&run.0).faults.len();
    let own = json!({ "stream-configured": { "stream": "S" } });
    assert_eq!([faults(run()), faults(run().app(own))], [1, 0]);
}

#[test]
fn a_consumer_returns_only_if_an_application_deleted_it_after_the_backup() {
    let delete = |run: Run| run.app(json!({ "consumer-deleted": consumer("c") }));
    let run = || Run::start().publish(1, "x").configure(1, true);
    let end = |run: Run| {
        let fact = json!({ "undeclared-consumers": { "stream": "S", "consumers": ["c"] } });
        (run.outside("restore")).event(json!({ "event": "account", "fact": fact }))
    };
    let (stored, later) = ([(1, "x")], || end(delete(run().outside("backup"))));
    assert_eq!(
        end(delete(run()).outside("backup")).violations(&Value::Null, &stored),
        "unexpected"
    );
    assert_eq!(later().violations(&Value::Null, &stored), "");
    assert!(!later().gaps(&stored).contains("everything"));
}

#[test]
fn streams_and_consumers_that_were_not_listed_are_a_gap() {
    for stream in [Value::Null, json!("S")] {
        let fact = json!({ "event": "account", "fact": { "unlisted": { "stream": stream } } });
        let gaps = Run::start().publish(1, "x").event(fact).gaps(&[(1, "x")]);
        assert!(gaps.contains("no leader listed them"), "{gaps}");
    }
}

#[test]
fn a_queue_that_comes_back_new_without_a_backlog_is_a_gap() {
    let has_gap = |next: u64| {
        let run = Run::start()
            .find("c", false)
            .publish(1, "x")
            .deliver("c", 1, "x")
            .ack("c", 1, true);
        let run = run.outside("backup").outside("restore").publish(next, "y");
        run.has_gap(&json!({ "retention": "workqueue" }), &[(next, "y")])
    };
    assert_eq!([has_gap(1), has_gap(2)], [true, false]);
}

#[test]
fn a_delivery_of_an_earlier_life_passes_no_message_of_the_last_one() {
    let run = Run::start()
        .find("c", false)
        .publish(1, "x")
        .deliver("c", 1, "x")
        .outside("backup");
    let run = run
        .publish(2, "y")
        .publish(3, "z")
        .outside("restore")
        .wait(0)
        .publish(2, "new");
    let run = run
        .deliver("c", 3, "z")
        .wait(0)
        .publish(3, "a")
        .publish(4, "b")
        .publish(5, "c");
    let run = run.app(json!({ "ack-floor": [consumer("c"), [], 2] }));
    assert_eq!(
        run.violations(&json!({ "max_msgs": 2 }), &[(4, "b"), (5, "c")]),
        ""
    );
}

#[test]
fn repeats_above_an_open_message_are_not_checked() {
    let run = Run::start()
        .find("c", false)
        .publish(1, "x")
        .publish(2, "y");
    let run = run
        .deliver("c", 1, "x")
        .deliver("c", 2, "y")
        .ack("c", 2, true)
        .wait(3);
    let run = run
        .outside("backup")
        .wait(3)
        .outside("restore")
        .deliver("c", 2, "y");
    let (rules, index) = (
        rules(LossScope::AfterBackup, &Value::Null),
        HistoryIndex::new(&run.0),
    );
    let parts = coverage::check(&Model::new(&rules, &index), &mut Draft::default());
    assert!(
        parts[1].unchecked[0].starts_with("1 repeat of"),
        "{parts:?}"
    );
}

#[test]
fn a_size_limit_explains_no_loss_in_a_queue_that_has_never_reached_it() {
    let lost = |bytes: u64| {
        let size = json!({ "bytes": bytes });
        let run = (1..=99).fold(Run::start(), |run, n| {
            run.publish_with(n, &n.to_string(), &size)
        });
        let bounds = json!({ "event": "stream-bounds", "stream": "S", "first_sequence": 99, "last_sequence": 99, "bytes": bytes });
        let config = json!({ "retention": "workqueue", "max_bytes": 64 << 20 });
        run.event(bounds).lost(&config, &[(99, "99")])
    };
    assert_eq!([lost(100), lost(1 << 20)], [98, 0]);
}

#[test]
fn only_a_transform_can_change_the_subject_of_a_message() {
    let lost = |config: Value| {
        let run = Run::start().app(json!({ "stream-found": { "stream": "S", "config": config } }));
        let run = run.publish_with(1, "x", &json!({ "subject": "t" }));
        run.check(LossScope::Nothing, &Value::Null, &[(1, "x")]).0
    };
    assert_eq!(lost(json!({})), 1);
    assert_eq!(
        lost(json!({ "subject_transform": { "src": "t", "dest": "s" } })),
        0
    );
}

#[test]
fn a_purge_explains_none_of_the_messages_that_it_keeps() {
    let run = || {
        let purge =
            json!({ "removed": { "stream": "S", "first": 0, "last": u64::MAX, "keep": 2 } });
        let run = Run::start().publish(1, "x").publish(2, "y").publish(3, "z");
        run.app(purge).publish(4, "w")
    };
    assert_eq!(run().lost(&Value::Null, &[(2, "y"), (3, "z"), (4, "w")]), 0);
    assert_eq!(run().lost(&Value::Null, &[(4, "w")]), 2);
}

#[test]
fn a_restore_brings_back_only_what_was_deleted_after_its_backup() {
    let delete = |run: Run, is_confirmed: bool| {
        let until = is_confirmed.then(|| run.now());
        run.app(json!({ "removed": { "stream": "S", "first": 1, "last": 1, "certain_until_us": until } }))
    };
    let run = || Run::start().publish(1, "x").publish(2, "y");
    let end = |run: Run| (run.outside("restore")).violations(&Value::Null, &[(1, "x"), (2, "y")]);
    assert_eq!(end(delete(run(), true).outside("backup")), "unexpected");
    assert_eq!(end(delete(run(), false).outside("backup")), "");
    assert_eq!(end(delete(run().outside("backup"), true)), "");
    // The stream came back empty, so the deletion concerns another message.
    let again = run().outside("backup").outside("restore").publish(1, "z");
    let lost = delete(again, true).check(LossScope::AfterBackup, &Value::Null, &[]);
    assert_eq!(lost.0, 2);
}

#[test]
fn a_gap_is_inconclusive_only_if_the_scenario_forbids_it() {
    let run = |fact: Value| {
        let run = Run::start().publish(1, "x").awaited().publish(2, "y");
        let run = run
            .event(json!({ "event": "account", "fact": { "undeclared": { "streams": ["T"] } } }));
        let mut event = json!({ "event": "account" });
        event["fact"] = fact;
        run.event(event).findings()
    };
    let except = |streams: &[&str]| json!({ "must-check": { "except": streams } });
    assert_eq!(run(json!("repeats-allowed")), "undeclared");
    assert_eq!(run(except(&["T"])), "undeclared");
    assert_eq!(run(except(&[])), "not-checked undeclared");
}

impl Run {
    fn create_durable(self, name: &str, deliver_policy: &str) -> Self {
        let config = json!({ "durable_name": name, "ack_policy": "explicit", "deliver_policy": deliver_policy });
        let rules =
            crate::history::ConsumerRules::with_config(config.as_object().unwrap().clone(), true);
        self.app(json!({ "consumer-found": [consumer(name), rules] }))
    }

    fn delete(self, name: &str) -> Self {
        self.app(json!({ "consumer-deleted": consumer(name) }))
    }

    fn process(self, name: &str, sequence: u64, payload: &str) -> Self {
        self.deliver(name, sequence, payload)
            .ack(name, sequence, true)
    }
}

#[test]
fn a_durable_consumer_is_judged_across_its_lives() {
    let stored = [(1, "x"), (2, "y"), (3, "z")];
    let second_life = |policy| {
        let run = Run::start()
            .create_durable("c", policy)
            .publish(1, "x")
            .process("c", 1, "x");
        run.publish(2, "y")
            .delete("c")
            .create_durable("c", policy)
            .publish(3, "z")
    };
    let continues = second_life("all").process("c", 2, "y").process("c", 3, "z");
    assert_eq!(continues.violations(&Value::Null, &stored), "");
    let repeats = second_life("all").process("c", 1, "x");
    assert_eq!(repeats.violations(&Value::Null, &stored), "redelivered");
    let skips = || second_life("new").process("c", 3, "z");
    assert_eq!(skips().violations(&Value::Null, &stored), "undelivered");
    assert_eq!(
        skips().violations(&json!({ "retention": "interest" }), &[]),
        "undelivered"
    );
}

#[test]
fn a_rejected_deletion_explains_no_missing_message() {
    let interest = json!({ "retention": "interest" });
    let run = || {
        Run::start()
            .create_durable("c", "all")
            .publish(1, "x")
            .delete("c")
    };
    assert_eq!(run().violations(&interest, &[]), "");
    let rejected = run().app(json!({ "deletion-rejected": consumer("c") }));
    assert_eq!(rejected.violations(&interest, &[]), "app-lost");
}

#[test]
fn a_watcher_whose_library_could_not_continue_it_has_stalled() {
    let closed = || {
        let run = Run::start().find("w", true).deliver("w", 1, "x");
        run.app(json!({ "unsubscribed": consumer("w") }))
            .delete("w")
    };
    let resuming = || closed().app(json!({ "resuming": { "stream": "S" } }));
    let findings = |run: Run| run.awaited().backlog("w", &json!("missing")).findings();
    assert_eq!(findings(closed()), "");
    assert_eq!(findings(resuming()), "app-stalled");
    assert_eq!(
        findings(resuming().find("next", true).deliver("next", 2, "y")),
        ""
    );
    assert_eq!(
        findings(resuming().app(json!({ "started": {} }))),
        "not-checked"
    );
}

#[rstest::rstest]
#[case("workqueue", "confirmed", "unexpected")]
#[case("interest", "confirmed", "unexpected")]
#[case("workqueue", "unknown", "")]
#[case("interest", "unknown", "")]
fn a_completed_job_has_to_leave_its_queue(
    #[case] retention: &str,
    #[case] ack: &str,
    #[case] findings: &str,
) {
    let digest = Digest::of(b"job");
    let events = [
        json!({ "event": "publish-started", "subject": "s", "headers": digest, "payload": digest }),
        json!({ "event": "publish-finished", "outcome": { "acknowledged": { "sequence": 1 } } }),
        json!({ "event": "message-acked", "consumer": "c", "outcome": ack }),
    ];
    let mut run = Run::start();
    for mut event in events {
        event["stream"] = json!("S");
        event["id"] = json!("job");
        run = run.event(event);
    }
    let run = run
        .event(json!({ "event": "account", "fact": { "cleanup-timed-out": { "stream": "S" } } }));
    assert_eq!(
        run.violations(&json!({ "retention": retention }), &[(1, "job")]),
        findings
    );
}
