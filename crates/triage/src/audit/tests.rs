//! Tests of the checks with states as servers report them. They need no server.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};
use time::OffsetDateTime;
use time::macros::datetime;

use super::checks::check::check;
use super::coverage::{BackupCoverage, coverage, messages_since};
use super::facts::{Facts, StreamFacts};
use super::rules::Rules;
use super::upstreams::{MirrorProgress, Upstream};
use lifeboat_client::internal::{ReplicaState, UpstreamInfo};
use lifeboat_engine::internal::losses::{Backup, Backups};
use lifeboat_engine::internal::survey::Replica;
use lifeboat_model::internal::finding::{Finding, Findings, Severity, Topic, topics};

const NOW: OffsetDateTime = datetime!(2026-11-25 12:00:00 UTC);

fn rules(max_age: Option<Duration>) -> Rules {
    Rules {
        now: NOW,
        max_age,
        max_lag: 0,
        max_last_seen: None,
    }
}

/// Returns a stream with ten messages up to sequence 12. Its leader is on n1.
fn stream(replicas: u64, followers: &Value) -> StreamFacts {
    let info = json!({
        "config": { "name": "S", "num_replicas": replicas, "storage": "file" },
        "created": "2026-11-01T00:00:00Z",
        "state": {
            "messages": 10, "bytes": 1000, "first_seq": 3, "last_seq": 12, "first_ts": "2026-11-02T00:00:00Z",
        },
        "cluster": { "leader": "n1", "replicas": followers },
    });
    StreamFacts {
        name: String::from("S"),
        info: Some(serde_json::from_value(info).unwrap()),
        ..StreamFacts::default()
    }
}

fn healthy_stream() -> StreamFacts {
    stream(
        3,
        &json!([{ "name": "n2", "current": true }, { "name": "n3", "current": true }]),
    )
}

fn with_config(mut stream: StreamFacts, key: &str, value: Value) -> StreamFacts {
    stream.info.as_mut().unwrap().config[key] = value;
    stream
}

fn consumer(config: &Value, group: &Value) -> lifeboat_client::internal::ConsumerInfo {
    let info = json!({ "name": "C", "config": config, "cluster": group, "ack_floor": { "stream_seq": 4, "consumer_seq": 4 } });
    serde_json::from_value(info).unwrap()
}

fn facts(stream: StreamFacts) -> Facts {
    Facts {
        streams: vec![stream],
        ..Facts::default()
    }
}

/// Adds a sealed backup of the stream, with its age in hours and its last sequence.
fn with_backup(mut facts: Facts, hours: i64, last_sequence: u64) -> Facts {
    let backup = Backup {
        path: PathBuf::from("/backups/S"),
        taken_at: NOW - time::Duration::hours(hours),
        messages: 1,
        last_sequence,
        missing: Findings::default(),
    };
    let newest = BTreeMap::from([(String::from("S"), backup)]);
    let rejected = Vec::new();
    facts.backups = Some(Backups { newest, rejected });
    facts
}

fn kinds(findings: &[Finding]) -> Vec<(Severity, Topic)> {
    let findings = findings.iter();
    findings
        .map(|finding| (finding.severity, finding.topic))
        .collect()
}

fn check_kinds(facts: &Facts) -> Vec<(Severity, Topic)> {
    kinds(&check(facts, &rules(None)))
}

#[test]
fn healthy_stream_has_no_findings() {
    assert_eq!(check_kinds(&facts(healthy_stream())), []);
    assert_eq!(
        check_kinds(&with_backup(facts(healthy_stream()), 1, 12)),
        []
    );
}

#[test]
fn single_replica_is_critical_without_a_fresh_backup() {
    let single = || facts(stream(1, &json!([])));
    let critical = (Severity::Critical, topics::R1_STREAM);
    assert_eq!(check_kinds(&single()), [critical]);
    let covered = with_backup(single(), 25, 7);
    let found = check(&covered, &rules(None));
    assert_eq!(kinds(&found), [(Severity::Warning, topics::R1_STREAM)]);
    assert_eq!(found[0].place.node.as_deref(), Some("n1"));
    assert_eq!(
        found[0].text,
        "only copy is on n1: lost with its disk; 10 messages, 1000 B; a backup 1d 1h old, 5 messages since"
    );
    let day = rules(Some(Duration::from_secs(24 * 3600)));
    assert_eq!(
        kinds(&check(&covered, &day)),
        [critical, (Severity::Warning, topics::BACKUP_STALE)]
    );
    let day_and_more = rules(Some(Duration::from_secs(26 * 3600)));
    assert_eq!(
        kinds(&check(&covered, &day_and_more)),
        [(Severity::Warning, topics::R1_STREAM)]
    );
}

#[test]
fn backup_ahead_of_its_stream_does_not_lower_the_severity() {
    let ahead = with_backup(facts(stream(1, &json!([]))), 1, 13);
    assert_eq!(
        check_kinds(&ahead),
        [
            (Severity::Critical, topics::R1_STREAM),
            (Severity::Warning, topics::BACKUP_AHEAD)
        ]
    );
    let covered = coverage(&ahead, &ahead.streams[0], &rules(None));
    assert!(matches!(covered, BackupCoverage::Ahead(_)));
    assert_eq!(messages_since(&ahead.streams[0], covered), None);
}

#[test]
fn reports_a_stream_that_is_younger_than_its_backup() {
    let month_old = with_backup(facts(healthy_stream()), 24 * 31, 7);
    assert_eq!(
        check_kinds(&month_old),
        [(Severity::Warning, topics::BACKUP_OF_EARLIER_STREAM)]
    );
    let single = with_backup(facts(stream(1, &json!([]))), 24 * 31, 7);
    assert!(check_kinds(&single).contains(&(Severity::Critical, topics::R1_STREAM)));
    // A restored stream has messages that are older than itself.
    let mut restored = month_old;
    let info = restored.streams[0].info.as_mut().unwrap();
    info.state.first_ts = Some(NOW - Duration::from_secs(24 * 3600 * 60));
    assert_eq!(
        check_kinds(&restored),
        [(Severity::Warning, topics::BACKUP_STALE)]
    );
}

#[test]
fn backup_is_stale_after_a_week_if_its_stream_has_newer_messages() {
    let found = |days: i64, last_sequence| {
        check_kinds(&with_backup(
            facts(healthy_stream()),
            24 * days,
            last_sequence,
        ))
    };
    assert_eq!(found(6, 11), []);
    assert_eq!(found(8, 12), []);
    assert_eq!(found(8, 11), [(Severity::Warning, topics::BACKUP_STALE)]);
}

#[test]
fn memory_streams_depend_on_replicas_and_backups() {
    let memory = |stream| facts(with_config(stream, "storage", json!("memory")));
    let single = memory(stream(1, &json!([])));
    assert_eq!(
        check_kinds(&single),
        [(Severity::Critical, topics::MEMORY_STREAM)]
    );
    assert_eq!(
        check_kinds(&memory(healthy_stream())),
        [(Severity::Warning, topics::MEMORY_STREAM)]
    );
    assert_eq!(
        check_kinds(&with_backup(memory(healthy_stream()), 1, 12)),
        [(Severity::Note, topics::MEMORY_STREAM)]
    );
}

#[test]
fn reports_unhealthy_replicas_by_node() {
    let group = stream(
        5,
        &json!([
            { "name": "n2", "current": false, "offline": true, "lag": 9 },
            { "name": "n3", "current": false },
            { "name": "n4", "current": true, "lag": 2 },
        ]),
    );
    let found = check(&facts(group), &rules(None));
    let nodes: Vec<_> = found
        .iter()
        .map(|finding| (finding.topic, finding.place.node.as_deref()))
        .collect();
    assert_eq!(
        nodes,
        [
            (topics::UNDER_REPLICATED, None),
            (topics::UNDER_REPLICATED, Some("n3")),
            (topics::REPLICA_OFFLINE, Some("n2")),
            (topics::REPLICA_BEHIND, Some("n3")),
            (topics::REPLICA_BEHIND, Some("n4")),
        ]
    );
    assert!(found[0].text.starts_with("4 of 5 replicas"));
    assert!(found[4].text.ends_with("2 operations behind"));
    let two = stream(2, &json!([{ "name": "n2", "current": true }]));
    assert_eq!(
        check_kinds(&facts(two)),
        [(Severity::Warning, topics::R2_STREAM)]
    );
}

#[test]
fn unavailable_stream_is_critical_even_with_a_backup() {
    let mut leaderless = healthy_stream();
    let info = leaderless.info.as_mut().unwrap();
    info.cluster.as_mut().unwrap().leader = None;
    let leaderless = with_backup(facts(leaderless), 1, 12);
    assert_eq!(
        check_kinds(&leaderless),
        [(Severity::Critical, topics::NO_LEADER)]
    );
    let unresponsive = StreamFacts {
        name: String::from("S"),
        no_response_reason: String::from("no responders"),
        nodes: vec![String::from("n2")],
        ..StreamFacts::default()
    };
    let found = check(&with_backup(facts(unresponsive), 1, 12), &rules(None));
    assert_eq!(
        kinds(&found),
        [(Severity::Critical, topics::STREAM_UNREACHABLE)]
    );
    assert_eq!(found[0].place.node.as_deref(), Some("n2"));
}

/// Compares the replicas of a stream twice. The replica on n3 has this many of the ten messages, or is missing.
fn with_n3_messages(mut stream: StreamFacts, messages: Option<u64>) -> StreamFacts {
    let state = |messages: u64| ReplicaState {
        messages,
        bytes: 1000,
        first_seq: 3,
        last_seq: 12,
        num_deleted: 10 - messages,
    };
    let replica = |messages| {
        let mut replica = Replica::default();
        replica.state = state(messages);
        replica
    };
    let nodes = ["n1", "n2", "n3"].map(String::from);
    let replicas = [Some(10), Some(10), messages].map(|messages| messages.map(replica));
    stream.record_replicas(nodes.iter().zip(replicas));
    stream.record_replicas(nodes.iter().zip(replicas));
    stream
}

#[test]
fn incomplete_replica_reported_as_current_is_critical_without_a_backup() {
    let unequal = topics::REPLICA_DIVERGENCE;
    let found = check(
        &facts(with_n3_messages(healthy_stream(), Some(8))),
        &rules(None),
    );
    assert_eq!(kinds(&found), [(Severity::Critical, unequal)]);
    assert_eq!(found[0].place.node.as_deref(), Some("n3"));
    let covered = with_backup(facts(with_n3_messages(healthy_stream(), Some(8))), 1, 12);
    assert_eq!(check_kinds(&covered), [(Severity::Warning, unequal)]);
    // A replica whose stream was deleted from its disk has no messages.
    let found = check(
        &facts(with_n3_messages(healthy_stream(), None)),
        &rules(None),
    );
    assert_eq!(kinds(&found), [(Severity::Critical, unequal)]);
    assert!(
        found[0].text.contains("on n3 has no messages;"),
        "{found:?}"
    );
    assert_eq!(
        check_kinds(&facts(with_n3_messages(healthy_stream(), Some(10)))),
        []
    );
    // The leader already reports the replica as not current.
    let behind = stream(
        3,
        &json!([{ "name": "n2", "current": true }, { "name": "n3", "current": false }]),
    );
    assert_eq!(
        check_kinds(&facts(with_n3_messages(behind, Some(8)))),
        [
            (Severity::Warning, unequal),
            (Severity::Warning, topics::UNDER_REPLICATED),
            (Severity::Warning, topics::REPLICA_BEHIND)
        ]
    );
}

#[test]
fn replicas_within_the_thresholds_are_accepted() {
    let followers = json!([
        { "name": "n2", "current": false, "lag": 40, "active": 3_000_000_000_u64 },
        { "name": "n3", "current": true, "lag": 3, "active": 20_000_000_000_u64 },
    ]);
    let mut facts = facts(stream(3, &followers));
    facts.streams[0].info.as_mut().unwrap().state.last_seq = 1000;
    let found = |max_lag, seconds: Option<u64>| {
        let rules = Rules {
            max_lag,
            max_last_seen: seconds.map(Duration::from_secs),
            ..rules(None)
        };
        let findings = check(&facts, &rules);
        let found = findings.into_iter();
        let found = found.map(|finding| (finding.topic, finding.place.node.unwrap_or_default()));
        found.collect::<Vec<_>>()
    };
    let (behind, silent) = (topics::REPLICA_BEHIND, topics::REPLICA_UNRESPONSIVE);
    let [n2, n3] = ["n2", "n3"].map(String::from);
    // A leader that was elected after a replica failed has never heard from it.
    let followers = json!([{ "name": "n2", "current": false, "lag": 1, "active": 0 }]);
    let never_seen = check(
        &self::facts(stream(2, &followers)),
        &Rules {
            max_lag: 1000,
            ..rules(None)
        },
    );
    assert!(never_seen.iter().any(|finding| finding.topic == behind));
    assert_eq!(found(0, None), [(behind, n2.clone()), (behind, n3.clone())]);
    assert_eq!(found(39, Some(30)), [(behind, n2.clone())]);
    assert_eq!(found(40, Some(10)), [(silent, n3.clone())]);
    assert_eq!(found(40, Some(1)), [(silent, n2), (silent, n3)]);
}

#[test]
fn reports_consumers_with_fewer_replicas_or_memory_storage() {
    let durable = |more: &Value| {
        let mut config = json!({ "durable_name": "C", "num_replicas": 0 });
        for (key, value) in more.as_object().unwrap() {
            config[key] = value.clone();
        }
        config
    };
    let single_group = json!({ "leader": "n2" });
    let group = json!({ "leader": "n2", "replicas": [{ "name": "n1" }, { "name": "n3" }] });
    for (config, group, expected) in [
        (durable(&json!({})), &group, None),
        (
            durable(&json!({ "num_replicas": 1 })),
            &single_group,
            Some((Severity::Warning, topics::R1_CONSUMER)),
        ),
        (
            durable(&json!({})),
            &single_group,
            Some((Severity::Warning, topics::R1_CONSUMER)),
        ),
        (
            durable(&json!({ "mem_storage": true })),
            &single_group,
            Some((Severity::Warning, topics::MEMORY_CONSUMER)),
        ),
        (
            durable(&json!({ "mem_storage": true })),
            &group,
            Some((Severity::Note, topics::MEMORY_CONSUMER)),
        ),
    ] {
        let mut stream = healthy_stream();
        stream.consumers = vec![consumer(&config, group)];
        let found = check(&facts(stream), &rules(None));
        assert_eq!(kinds(&found), Vec::from_iter(expected), "{config} {group}");
        if let Some(found) = found.first() {
            assert_eq!(found.place.consumer.as_deref(), Some("C"));
            assert_eq!(found.place.node.as_deref(), Some("n2"));
            assert!(
                found.text.contains("acknowledged up to sequence 4 of 12"),
                "{}",
                found.text
            );
        }
    }
    // If the stream has one replica, the finding about the stream is sufficient.
    let mut single = stream(1, &json!([]));
    single.consumers = vec![consumer(&durable(&json!({})), &single_group)];
    assert_eq!(
        check_kinds(&facts(single)),
        [(Severity::Critical, topics::R1_STREAM)]
    );
}

#[test]
fn reports_sync_intervals_by_server_and_for_single_replicas() {
    let mut facts = facts(stream(1, &json!([])));
    let delays = [
        ("n1", Some(120)),
        ("n2", Some(120)),
        ("n3", None),
        ("n4", Some(5)),
    ];
    facts.sync_delays =
        Some(BTreeMap::from(delays.map(|(name, seconds)| {
            (name.to_owned(), seconds.map(Duration::from_secs))
        })));
    let found = check(&facts, &rules(None));
    let details: Vec<_> = found.iter().map(|finding| &*finding.text).collect();
    assert!(
        details[0].ends_with("; written to disk every 2m"),
        "{details:#?}"
    );
    assert!(
        details[1].starts_with("n4: written to disk every 5s"),
        "{details:#?}"
    );
    assert!(
        details[2].starts_with("n1, n2: written to disk every 2m"),
        "{details:#?}"
    );
    assert_eq!(found.len(), 3);
}

/// Returns a stream in a region.
fn regional(name: &str, region: &str) -> StreamFacts {
    let mut stream = healthy_stream();
    name.clone_into(&mut stream.name);
    let info = stream.info.as_mut().unwrap();
    info.cluster.as_mut().unwrap().name = Some(region.to_owned());
    stream
}

/// Returns a stream in a region that copies the one with ten messages up to sequence 12. `last` has its last sequence if it
/// is a mirror.
fn copy_in(region: &str, upstream: &Value, last: Option<u64>) -> StreamFacts {
    let mut copy = regional("M", region);
    let upstream: UpstreamInfo = serde_json::from_value(upstream.clone()).unwrap();
    let info = copy.info.as_mut().unwrap();
    info.sources = vec![upstream.clone()];
    let progress = last.map(|last| MirrorProgress {
        upstream: 12,
        before: last,
        after: last,
    });
    copy.upstreams = vec![Upstream {
        info: upstream,
        progress,
    }];
    copy
}

fn details(streams: Vec<StreamFacts>) -> Vec<String> {
    let facts = Facts {
        streams,
        ..Facts::default()
    };
    let found = check(&facts, &rules(None)).into_iter();
    found.map(|finding| finding.text).collect()
}

#[test]
fn streams_without_a_current_copy_in_another_region_are_reported() {
    let found = |copies: Vec<StreamFacts>| details([vec![regional("S", "east")], copies].concat());
    let upstream = json!({ "name": "S", "active": 5 });
    let mirror = |region, last| copy_in(region, &upstream, Some(last));
    assert_eq!(found(vec![]), [""; 0], "one region is known");
    assert_eq!(found(vec![mirror("west", 12)]), [""; 0]);
    let behind = "all replicas are in region east, and its mirror M in west lacks up to 3 messages";
    assert_eq!(found(vec![mirror("west", 9)]), [behind]);
    assert_eq!(found(vec![mirror("west", 9), mirror("south", 12)]), [""; 0]);
    let external = json!({ "name": "S", "external": { "api": "$JS.far.API" } });
    let unrelated = copy_in("west", &external, None);
    let alone = &found(vec![mirror("east", 12), unrelated])[0];
    assert!(alone.contains("no other region has a mirror"), "{alone}");
    assert_eq!(found(vec![copy_in("west", &upstream, None)]), [""; 0]);
}

#[test]
fn mirrors_that_do_not_follow_their_upstream_are_reported() {
    let found = |active: i64, last| {
        let external = json!({ "api": "$JS.hub.API" });
        let upstream = json!({ "name": "S", "external": external, "active": active });
        details(vec![copy_in("west", &upstream, Some(last))])
    };
    assert_eq!(found(1_000_000_000, 12), [""; 0]);
    assert_eq!(found(-1, 12), [""; 0], "it has a new leader");
    assert_eq!(
        found(600_000_000_000, 9),
        [
            "it last heard from its upstream S in domain hub 10m ago, so newer messages are missing",
            "it lacks up to 3 messages of its upstream S in domain hub",
        ]
    );
    assert_eq!(
        found(0, 500),
        [
            "its last sequence is 488 higher than that of its upstream S in domain hub, so it will not receive the next 488 messages"
        ]
    );
}
