//! Drills on the user's own streams and consumers: healthy ones pass, and defects are found.

use std::fs;
use std::path::{Path, PathBuf};

use lifeboat_check::checker::{FindingKind, Rules, StreamRules, check};
use lifeboat_check::history::{AccountFact, Event, TimedEvent, read_history};
use lifeboat_check::model::TestResult;
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{STREAM, TestContext};
use crate::support::{Lifeboat, expect_valid, root};

const HEAD: &str = "name = 'own'\nguarantee = 'own'\nabout = 'Own streams.'\n";

/// Copies the example definitions, and returns the path of their scenario.
fn example(lifeboat: &Lifeboat) -> String {
    let (from, to) = (
        root().join("tests/fixtures/definitions"),
        lifeboat.home.path(),
    );
    fs::create_dir(to.join("streams")).unwrap();
    for file in fs::read_dir(from.join("streams")).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), to.join("streams").join(file.file_name())).unwrap();
    }
    let text = fs::read_to_string(from.join("healthy.toml")).unwrap();
    lifeboat.scenario("healthy.toml", &text)
}

fn run(lifeboat: &Lifeboat, scenario: &str, code: i32) -> Value {
    let called = lifeboat.call(&["drill", "run", scenario, "--json", "--no-progress"]);
    let document = called.expect_code(code).json();
    expect_valid("runs", &document);
    document["runs"][0].clone()
}

/// The findings of a run, one `kind: text` in each line.
fn findings(run: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let findings = run["findings"].as_array().unwrap().iter();
    let lines = findings.map(|one| format!("{}: {}", text(&one["kind"]), text(&one["text"])));
    lines.collect::<Vec<_>>().join("\n")
}

fn digest(lifeboat: &Lifeboat, scenario: &str) -> String {
    let called = lifeboat.call(&["drill", "list", scenario, "--json"]);
    let digest = &called.expect_code(0).json()[0]["digest"];
    digest.as_str().unwrap().to_owned()
}

/// A recorded run, which can be checked again without some of its events.
struct Recording {
    rules: Rules,
    events: Vec<TimedEvent>,
}

impl Recording {
    fn of(artifacts: &Path) -> Self {
        let path = artifacts.join("scenario.toml");
        let scenario =
            lifeboat_drill::internal::scenario::load(&path, &fs::read_to_string(&path).unwrap());
        let scenario = scenario.unwrap();
        let streams = scenario.setup.streams.into_iter().map(|stream| {
            let rules = StreamRules {
                replicas: stream.replicas,
                consumers: stream.consumers,
                retention: stream.retention,
                source: stream.source,
            };
            (stream.name, rules)
        });
        let rules = Rules {
            lost: scenario.expect.lost,
            recovery_time: None,
            write_outage: None,
            min_acknowledged: 1,
            streams: streams.collect(),
        };
        let events = read_history(&artifacts.join("history.jsonl")).unwrap();
        Self { rules, events }
    }

    fn failures(&self, events: &[TimedEvent]) -> Vec<FindingKind> {
        let findings = check(&self.rules, events).findings.into_iter();
        let failures = findings.filter(|finding| finding.result != TestResult::Pass);
        failures.map(|finding| finding.kind).collect()
    }

    /// Checks the history as if the server had skipped the third message of a consumer, or had
    /// sent it that many times in vain.
    fn without_delivery(&self, name: &str, missed: u64) -> Vec<FindingKind> {
        let id_of = |timed: &TimedEvent| {
            if let Event::MessageDelivered {
                consumer, message, ..
            } = &timed.event
            {
                (consumer == name).then(|| message.id.clone())
            } else if let Event::MessageAcked { consumer, id, .. } = &timed.event {
                (consumer == name).then(|| id.clone())
            } else {
                None
            }
        };
        let skipped = self.events.iter().filter_map(id_of).nth(2).unwrap();
        let mut events = self.events.clone();
        events.retain(|timed| id_of(timed).as_ref() != Some(&skipped));
        let fact = AccountFact::DeliveryGap {
            stream: skipped.split_once('-').unwrap().0.to_owned(),
            consumer: name.to_owned(),
            last: 2,
            next: Some(3 + missed),
        };
        let (at_us, event) = (events.last().unwrap().at_us, Event::Account { fact });
        events.push(TimedEvent { at_us, event });
        self.failures(&events)
    }

    /// Checks the history as if a stream had lost its first five messages.
    fn without_prefix(&self, name: &str) -> Vec<FindingKind> {
        let (mut events, mut sequences) = (self.events.clone(), Vec::new());
        events.retain_mut(|timed| {
            if let Event::ReplicaMessage {
                stream, message, ..
            } = &timed.event
                && stream == name
            {
                sequences.push(message.sequence);
                return sequences.len() > 5;
            } else if let Event::ReplicaRead {
                stream, messages, ..
            } = &mut timed.event
                && stream == name
            {
                *messages -= 5;
            }
            true
        });
        for timed in &mut events {
            if let Event::StreamBounds {
                stream,
                first_sequence,
                ..
            } = &mut timed.event
                && stream == name
            {
                *first_sequence = sequences[5];
            }
        }
        self.failures(&events)
    }

    /// Checks the history as if a stream had lost its message before the last one of a subject.
    fn without_message(&self, name: &str, prefix: &str) -> Vec<FindingKind> {
        let mut events = self.events.clone();
        let matching = events.iter().enumerate().filter(|(_, timed)| {
            matches!(&timed.event, Event::ReplicaMessage { stream, message, .. }
                if stream == name && message.subject.starts_with(prefix))
        });
        events.remove(matching.map(|(index, _)| index).nth_back(1).unwrap());
        for timed in &mut events {
            if let Event::ReplicaRead {
                stream, messages, ..
            } = &mut timed.event
            {
                *messages -= u64::from(stream == name);
            }
        }
        self.failures(&events)
    }
}

#[test]
fn healthy_drill_passes_and_each_removed_message_is_found() {
    let lifeboat = Lifeboat::new();
    let scenario = example(&lifeboat);
    let checked = lifeboat.call(&["drill", "check", &scenario]).expect_code(0);
    let original = digest(&lifeboat, &scenario);
    let run = run(&lifeboat, &scenario, 0);
    for text in [
        "stream METRICS: its messages are not checked: it acknowledges no message",
        "stream HUB: its messages are not checked: its upstream ORDERS is in another account",
        "stream ORDERS: its placement tag ssd is left out",
    ] {
        assert!(checked.stdout.contains(text), "{}", checked.stdout);
        assert!(findings(&run).contains(text), "{}", findings(&run));
    }
    assert!(!findings(&run).contains("filter"), "{}", findings(&run));
    assert!(!checked.stdout.contains("never-printed"));

    fs::remove_dir_all(lifeboat.home.path().join("streams")).unwrap();
    let artifacts = lifeboat
        .home
        .path()
        .join(run["artifacts"].as_str().unwrap());
    let copy = artifacts.join("scenario.toml");
    assert_eq!(digest(&lifeboat, copy.to_str().unwrap()), original);

    expect_defects_are_found(&Recording::of(&artifacts));
}

fn expect_defects_are_found(recording: &Recording) {
    assert_eq!(recording.failures(&recording.events), []);
    for consumer in ["billing", "dashboard", "mail", "late"] {
        let found = recording.without_delivery(consumer, 0);
        assert_eq!(found, [FindingKind::Undelivered], "{consumer}");
    }
    // These streams remove what is consumed, so a skipped message is gone.
    for consumer in ["zero", "one", "print", "scan"] {
        let found = recording.without_delivery(consumer, 0);
        assert!(
            matches!(found[..], [one] if one.id().starts_with("lost-")),
            "{consumer}: {found:?}"
        );
    }
    for (consumer, missed, is_explained) in [
        ("dashboard", 1, true),
        ("one", 1, true),
        ("billing", 4, false),
        ("billing", 5, true),
        ("mail", 100, false),
    ] {
        let found = recording.without_delivery(consumer, missed);
        assert_eq!(found.is_empty(), is_explained, "{consumer}: {found:?}");
    }
    // Their limits are far away, or would leave more messages.
    assert!(
        recording
            .without_prefix("ORDERS")
            .contains(&FindingKind::LostPrefix)
    );
    assert_eq!(
        recording.without_prefix("RECENT"),
        [FindingKind::MirrorBehind]
    );
    for (stream, subject, expected) in [
        ("ORDERS", "returns.", FindingKind::LostMiddle),
        ("EVENTS", "shard.2.", FindingKind::LostMiddle),
        ("RECENT", "orders.us.", FindingKind::MirrorBehind),
        ("LATEST", "latest.asia", FindingKind::MirrorBehind),
    ] {
        let found = recording.without_message(stream, subject);
        assert!(found.contains(&expected), "{stream}: {found:?}");
    }
}

#[test]
fn consumer_that_is_created_again_for_new_messages_skips_the_others() {
    let lifeboat = Lifeboat::new();
    let text = r#"
        cluster = { nodes = 1 }
        recovery_cluster = { nodes = 1 }
        workload = { rate = 0 }
        expect = { lost = "after-backup" }
        step = [
          { save_config = { as = "saved" } },
          { kill_all = {} },
          { fail_over = {} },
          { promote = { mirror = "S" } },
          { publish = { stream = "S", messages = 100 } },
          { apply_config = { from = "saved" } },
          { publish = { stream = "S", messages = 100 } },
        ]
        [[stream]]
        name = "S"
        subjects = ["s.*"]
        standby = true
        consumers = [
          { name = "all", filter_subject = "s.a" },
          { name = "new", filter_subject = "s.a", deliver_policy = "new", ack_policy = "none" },
        ]
    "#;
    let scenario = lifeboat.scenario("own.toml", &format!("{HEAD}{text}"));
    let findings = findings(&run(&lifeboat, &scenario, 10));
    let expected = "undelivered: consumer new of S: it never received 50 stored messages";
    assert!(findings.starts_with(expected), "{findings}");
    assert_eq!(findings.lines().count(), 1, "{findings}");
}

#[test]
fn workload_waits_for_a_later_stream_and_a_recreated_one_has_lost_its_messages() {
    let lifeboat = Lifeboat::new();
    let text = r#"
        cluster = { nodes = 1 }
        expect = { lost = "nothing" }
        stream = [{ name = "S", subjects = ["s"], consumers = ["c"] }]
        step = [
          { run = "300ms" },
          { create_stream = { stream = "S" } },
          { publish = { stream = "S", messages = 100 } },
          { delete_stream = { stream = "S" } },
          { create_stream = { stream = "S", again = true } },
          { publish = { stream = "S", messages = 100 } },
        ]
    "#;
    let scenario = lifeboat.scenario("own.toml", &format!("{HEAD}{text}"));
    let run = run(&lifeboat, &scenario, 10);
    let findings = findings(&run);
    assert!(findings.starts_with("lost-prefix: stream S"), "{findings}");
    assert_eq!(findings.lines().count(), 1, "{findings}");
    let artifacts = lifeboat
        .home
        .path()
        .join(run["artifacts"].as_str().unwrap());
    let events = Recording::of(&artifacts).events;
    let first = |wanted: fn(&Event) -> bool| events.iter().position(|one| wanted(&one.event));
    let creation = first(|event| matches!(event, Event::StepStarted { number: 2, .. }));
    assert!(
        creation.unwrap() < first(|event| matches!(event, Event::PublishStarted { .. })).unwrap()
    );
}

#[test]
fn digest_follows_the_content_of_the_definitions() {
    let lifeboat = Lifeboat::new();
    let scenario = example(&lifeboat);
    let before = digest(&lifeboat, &scenario);
    let path = lifeboat.home.path().join("streams/nack.yaml");
    let text = fs::read_to_string(&path).unwrap();
    let saved_on_windows = format!("\u{feff}# Comment\n{text}").replace('\n', "\r\n");
    fs::write(&path, saved_on_windows).unwrap();
    assert_eq!(digest(&lifeboat, &scenario), before);
    fs::write(&path, text.replace("maxDeliver: 5", "maxDeliver: 6")).unwrap();
    assert_ne!(digest(&lifeboat, &scenario), before);
}

#[rstest]
#[case(
    "streams/nack.yaml",
    "maxAge:",
    "maxAgee:",
    "Stream orders: spec.maxAgee: unknown field; did you mean `maxAge`?"
)]
#[case(
    "streams/nack.yaml",
    "1h30m",
    "soon",
    "spec.maxAge: soon is not a duration"
)]
#[case(
    "streams/nack.yaml",
    "never-printed",
    "[never-printed",
    "nack.yaml: content: not valid YAML"
)]
#[case(
    "streams/nack.yaml",
    "streamName: ORDERS",
    "streamName: X",
    "stream X, which no file defines"
)]
#[case(
    "streams/nack.yaml",
    "history: 2",
    "replicas: 3",
    "set `replicas` in a [[stream]] named `KV_settings`"
)]
#[case(
    "healthy.toml",
    "streams/",
    "absent/",
    "healthy.toml:4:15: definitions: reading"
)]
#[case(
    "healthy.toml",
    "ack_wait",
    "ackwait",
    "`ackwait` of mail: unknown field; rename it to ack_wait"
)]
#[case(
    "healthy.toml",
    "\"new\"",
    "\"newest\"",
    "`deliver_policy` of late: expected one of all,"
)]
#[case(
    "healthy.toml",
    "max_deliver = 1",
    "rate_limit_bps = 8",
    "move it to `idle_consumers`"
)]
#[case(
    "healthy.toml",
    "name = \"late\"",
    "max_deliver = 1",
    "the table needs a `name`"
)]
#[case(
    "healthy.toml",
    ", filter_subject = \"jobs.print\"",
    "",
    "unless each has its own filter"
)]
#[case(
    "healthy.toml",
    "stream = \"EVENTS\"",
    "stream = \"METRICS\"",
    "no publishers: it acknowledges no message"
)]
#[case(
    "healthy.toml",
    "{ stream = \"JOBS\" }",
    "{ stream = \"ORDERS\" }",
    "an earlier step uses `ORDERS`"
)]
fn invalid_input_is_explained(
    #[case] file: &str,
    #[case] from: &str,
    #[case] to: &str,
    #[case] expected: &str,
) {
    let lifeboat = Lifeboat::new();
    let (scenario, path) = (example(&lifeboat), lifeboat.home.path().join(file));
    fs::write(&path, fs::read_to_string(&path).unwrap().replace(from, to)).unwrap();
    let error = lifeboat
        .call(&["drill", "check", &scenario])
        .expect_code(2)
        .stderr;
    assert!(error.contains(expected), "{error}");
    assert!(!error.contains("never-printed"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn resources_are_applied_and_their_backup_defines_the_same_drill() {
    let (context, lifeboat) = (TestContext::start(1).await, Lifeboat::new());
    let text =
        fs::read_to_string(root().join("tests/fixtures/definitions/streams/nack.yaml")).unwrap();
    let is_portable = |line: &&str| {
        !["maxBytes", "placement", "cluster:", "tags:"]
            .iter()
            .any(|key| line.contains(key))
    };
    let documents = text.split("---").filter(|one| !one.contains("name: HUB"));
    let text = documents.collect::<Vec<_>>().join("---");
    let file = lifeboat.scenario(
        "nack.yml",
        &text
            .lines()
            .filter(is_portable)
            .collect::<Vec<_>>()
            .join("\n"),
    );
    let _applied = context.call(&["config", "apply", &file]).expect_code(0);
    let orders = context.api("STREAM.INFO.ORDERS", &json!({})).await.unwrap();
    assert_eq!(orders["config"]["max_age"], 5_400_000_000_000_u64);
    let billing = context
        .api("CONSUMER.INFO.ORDERS.billing", &json!({}))
        .await
        .unwrap();
    assert_eq!(billing["config"]["max_expires"], 200_000_000);
    let bucket = context
        .api("STREAM.INFO.KV_settings", &json!({}))
        .await
        .unwrap();
    assert_eq!(bucket["config"]["max_msgs_per_subject"], 2);

    let paths: [PathBuf; 2] = ["saved", "backup"].map(|name| context.path(name));
    let [saved, backup] = paths.each_ref().map(|path| path.to_str().unwrap());
    let _saved = context.call(&["config", "save", saved]).expect_code(0);
    let _backup = context.call(&["backup", "account", backup]).expect_code(0);
    let described = [file.as_str(), saved, backup].map(|path| {
        let rest = "step = [{ run = '1s' }]\nexpect = { lost = 'nothing' }";
        let scenario = lifeboat.scenario(
            "own.toml",
            &format!("{HEAD}definitions = ['{path}']\n{rest}"),
        );
        let output = lifeboat
            .call(&["drill", "check", &scenario])
            .expect_code(0)
            .stdout;
        let lines = output.lines().filter(|line| line.contains("defined:"));
        lines.collect::<Vec<_>>().join("\n")
    });
    assert!(
        described[0].contains("reads billing, dashboard"),
        "{}",
        described[0]
    );
    assert_eq!([&described[1], &described[2]], [&described[0]; 2]);
    let again = context.call(&["config", "apply", backup]).expect_code(0);
    assert!(
        again.stdout.starts_with("nothing to do"),
        "{}",
        again.stdout
    );
}

/// Returns the start of a scenario with the data of a backup.
async fn scenario_with_data(context: &TestContext) -> String {
    context.create_sample_stream(1, &json!({})).await;
    let streams = [
        ("JOBS", json!({ "retention": "workqueue" })),
        ("EVENTS", json!({ "retention": "interest" })),
        ("RECENT", json!({ "max_msgs": 30 })),
    ];
    for (stream, fields) in &streams {
        context.create_stream(stream, 1, fields).await;
    }
    for (stream, name) in [("JOBS", "a"), ("EVENTS", "a"), ("EVENTS", "idle")] {
        let config = json!({ "durable_name": name, "ack_policy": "explicit" });
        context
            .connection
            .create_consumer(stream, &config)
            .await
            .unwrap();
    }
    for (stream, _) in &streams {
        context.publish_bulk(stream, 30, 10).await;
    }
    context.consume("JOBS", "a", 5, |_| true).await;
    context.consume("EVENTS", "idle", 10, |_| true).await;
    // The workload would choose this id, too.
    let mut headers = async_nats::HeaderMap::new();
    headers.insert("Nats-Msg-Id", "EVENTS-3");
    let sent = (context.client).request_with_headers("EVENTS.a", headers, "old".into());
    sent.await.unwrap();
    let backup = context.path("backup");
    let backup = backup.to_str().unwrap();
    let _saved = context.call(&["backup", "account", backup]).expect_code(0);
    format!("{HEAD}definitions = '{backup}'\nwith_data = true\ncluster = {{ nodes = 1 }}\n")
}

#[tokio::test]
#[ignore = "slow"]
async fn purged_jobs_and_a_rewound_consumer_of_a_backup_fail_the_drill() {
    let (context, lifeboat) = (TestContext::start(1).await, Lifeboat::new());
    let text = scenario_with_data(&context).await
        + "workload = { rate = 0 }\nexpect = { lost = 'nothing' }\n\
           stream = [{ name = 'JOBS', external_consumers = ['a'] }, { name = 'EVENTS', idle_consumers = ['a', 'idle'] }]";
    let scenario = lifeboat.scenario("own.toml", &format!("{text}\nstep = [{{ run = '1s' }}]"));
    let drill = lifeboat_drill::Drill::load(&scenario).unwrap();
    let drill = drill.artifacts(lifeboat.home.path()).start().await.unwrap();
    let access = drill.access();
    let login = async_nats::ConnectOptions::with_user_and_password(access.user, access.password);
    let client = login.connect(access.urls).await.unwrap();
    let idle = json!({ "stream_name": "EVENTS", "config": { "durable_name": "idle", "ack_policy": "explicit" } });
    for (call, body) in [
        ("STREAM.PURGE.JOBS", json!({})),
        ("CONSUMER.DELETE.EVENTS.idle", json!({})),
        ("CONSUMER.DURABLE.CREATE.EVENTS.idle", idle),
    ] {
        let body = if call.contains("DELETE") {
            String::new()
        } else {
            body.to_string()
        };
        client
            .request(format!("$JS.API.{call}"), body.into())
            .await
            .unwrap();
    }
    let result = drill.finish().await.unwrap();
    let findings = result
        .findings()
        .iter()
        .filter(|one| one.result != TestResult::Pass);
    let kinds: Vec<_> = findings.map(|one| one.kind).collect();
    assert_eq!(
        kinds,
        [FindingKind::LostPrefix, FindingKind::Redelivered],
        "{:?}",
        result.findings()
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn drill_starts_with_the_data_of_a_backup_and_finds_its_loss() {
    let (context, lifeboat) = (TestContext::start(1).await, Lifeboat::new());
    let head = scenario_with_data(&context).await;
    let text = format!(
        "{head}\
         stream = [{{ name = 'EVENTS', idle_consumers = ['idle'] }}]\n\
         step = [{{ run = '1s' }}, {{ stop = {{ node = 'n1' }} }}, {{ start = {{ node = 'n1' }} }}, {{ run = '1s' }}]\n\
         expect = {{ lost = 'nothing', min_acknowledged = 1 }}"
    );
    let passed = run(&lifeboat, &lifeboat.scenario("own.toml", &text), 0);
    let artifacts = Path::new(passed["artifacts"].as_str().unwrap());
    let recording = Recording::of(artifacts);
    assert_eq!(recording.failures(&recording.events), []);
    for stream in [STREAM, "EVENTS"] {
        let failures = recording.without_prefix(stream);
        assert!(
            failures.contains(&FindingKind::LostPrefix),
            "{stream}: {failures:?}"
        );
    }
    // The consumers continue where they were.
    let delivered = |name: &str| {
        let sequences = recording.events.iter().filter_map(|timed| {
            let Event::MessageDelivered {
                stream,
                consumer,
                message,
                ..
            } = &timed.event
            else {
                return None;
            };
            (format!("{stream}/{consumer}") == name).then_some(message.sequence)
        });
        sequences.min().unwrap()
    };
    assert_eq!([delivered("JOBS/a"), delivered("EVENTS/a")], [6, 1]);
    let copy = artifacts.join("scenario.toml");
    let repeated = findings(&run(&lifeboat, copy.to_str().unwrap(), 11));
    assert!(repeated.contains("run the original scenario"), "{repeated}");
}
