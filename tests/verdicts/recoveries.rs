//! Wrong and right recoveries in labs: steps and an outside client change the account, and the result has to say which is which.

use std::collections::BTreeSet;
use std::time::Duration;

use async_nats::{Client, ConnectOptions};
use futures_util::StreamExt as _;
use lifeboat_wait::{Probe, until};
use rstest::rstest;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::support::{Lifeboat, expect_valid};
use Action::{Acknowledge, Api, Consumer, Drained, Peek, Program, Publish, Recreate, Step, Update};

const WITHIN: Duration = Duration::from_secs(30);
/// More fields of the stream `ORDERS`, and tables after it.
const PLAIN: &str = "consumers = ['billing']\nidle_consumers = ['audit']";
const QUEUE: &str = "consumers = ['billing']\nconfig = { retention = 'workqueue' }";
const SOURCED: &str = "[[stream]]\nname = 'ALL'\nsources = ['ORDERS']\nconsumers = ['report']";
const MIRRORED: &str = "[[stream]]\nname = 'COPY'\nmirror = 'ORDERS'\nidle_consumers = ['report']";
const REPLICATED: &str = "replicas = 3\nconsumers = ['billing']\nidle_consumers = ['audit']";

const AFTER_BACKUP: &str = "# What follows the backup may be lost.\nconsumers = ['billing']";

const PUBLISH: Action = Step("publish = { stream = 'ORDERS', messages = 100 }");
const BACK_UP: Action = Step("backup = { stream = 'ORDERS', as = 'b' }");
const DELETE: Action = Step("delete_stream = { stream = 'ORDERS' }");
const RESTORE: Action = Step("restore = { backup = 'b' }");
const LIMIT: Action = Step("update = { stream = 'ORDERS', config = { max_msgs = 5000 } }");
const CREATE: Action = Api(
    "STREAM.CREATE.ORDERS",
    r#"{ "name": "ORDERS", "subjects": ["orders.>", "returns.>"] }"#,
);
const MISTYPE: Action = Update("ORDERS", r#"{ "subjects": ["order.>", "returns.>"] }"#);
const SAVE: Action = Program("backup stream ORDERS saved");
const DROP: Action = Api("STREAM.DELETE.ORDERS", "");
const RETURN: Action = Program("restore stream saved");
const DELETE_AUDIT: Action = Api("CONSUMER.DELETE.ORDERS.audit", "");

/// What a runbook does. All except `Step` happen outside of the lab. Texts with braces are JSON.
#[derive(Clone, Copy)]
enum Action {
    /// A step of the scenario.
    Step(&'static str),
    /// A request to the JetStream API.
    Api(&'static str, &'static str),
    /// Changes fields of a stream.
    Update(&'static str, &'static str),
    /// Deletes a consumer of `ORDERS`, and creates it with other fields.
    Consumer(&'static str, &'static str),
    /// Deletes `ORDERS`, and creates it and `billing` with the same configurations.
    Recreate,
    /// Publishes this number of equal messages without an id, as an application would.
    Publish(u64),
    /// Pulls a message of `audit`.
    Peek,
    /// Pulls and acknowledges a message of `audit`.
    Acknowledge,
    /// Waits until `billing` has acknowledged all messages.
    Drained,
    /// Runs the program with these arguments against the lab.
    Program(&'static str),
}

#[rstest]
#[case::mistyped_subject(PLAIN, &[MISTYPE], "misconfigured")]
#[case::forgotten_subject(PLAIN, &[Update("ORDERS", r#"{ "subjects": ["orders.>"] }"#)], "misconfigured")]
#[case::messages_expire(PLAIN, &[Update("ORDERS", r#"{ "max_age": 3600000000000 }"#)], "misconfigured")]
#[case::message_limit(PLAIN, &[Update("ORDERS", r#"{ "max_msgs": 100, "discard": "new" }"#)], "misconfigured")]
#[case::small_messages_only(PLAIN, &[Update("ORDERS", r#"{ "max_msg_size": 30 }"#)], "misconfigured")]
#[case::short_duplicate_window(PLAIN, &[Update("ORDERS", r#"{ "duplicate_window": 1000000000 }"#)], "misconfigured")]
#[case::sealed(PLAIN, &[Update("ORDERS", r#"{ "sealed": true }"#)], "misconfigured")]
#[case::update_undone(PLAIN, &[LIMIT, Update("ORDERS", r#"{ "max_msgs": -1 }"#)], "misconfigured")]
#[case::mistake_restored(PLAIN, &[Drained, MISTYPE, BACK_UP, DELETE, RESTORE], "misconfigured")]
#[case::source_removed(SOURCED, &[Step("wait_replicas = { stream = 'ALL' }"), Update("ALL", r#"{ "sources": null }"#)], "misconfigured")]
#[case::idle_consumer_deleted(PLAIN, &[DELETE_AUDIT], "consumer-missing")]
#[case::active_consumer_deleted(PLAIN, &[Api("CONSUMER.DELETE.ORDERS.billing", "")], "consumer-missing")]
#[case::replicated_consumer_deleted(REPLICATED, &[DELETE_AUDIT], "consumer-missing")]
#[case::backlog_skipped(PLAIN, &[Consumer("audit", r#"{ "deliver_policy": "new" }"#)], "position")]
#[case::first_message_skipped(PLAIN, &[Consumer("audit", r#"{ "deliver_policy": "by_start_sequence", "opt_start_seq": 2 }"#)], "position")]
#[case::backlog_consumed_as_a_test(PLAIN, &[Acknowledge], "position")]
#[case::consumer_filtered(PLAIN, &[Consumer("audit", r#"{ "filter_subject": "returns.>" }"#)], "misconfigured")]
#[case::consumer_gives_up(PLAIN, &[Consumer("audit", r#"{ "max_deliver": 1 }"#)], "misconfigured")]
#[case::consumer_in_memory(PLAIN, &[Consumer("audit", r#"{ "mem_storage": true }"#)], "misconfigured")]
#[case::consumer_with_one_replica(REPLICATED, &[Consumer("audit", r#"{ "num_replicas": 1 }"#)], "misconfigured")]
#[case::active_consumer_starts_again(PLAIN, &[Drained, Consumer("billing", "{}")], "redelivered")]
#[case::stream_deleted(PLAIN, &[Api("STREAM.DELETE.ORDERS", "")], "lost-suffix replica-count")]
#[case::stream_created_empty(PLAIN, &[Api("STREAM.DELETE.ORDERS", ""), CREATE], "consumer-missing lost-suffix")]
#[case::stream_purged(PLAIN, &[Drained, Api("STREAM.PURGE.ORDERS", r#"{ "keep": 10 }"#)], "lost-prefix")]
#[case::deleted_stream_returns(PLAIN, &[DELETE, CREATE], "unexpected")]
#[case::queue_starts_again(QUEUE, &[Drained, Recreate, PUBLISH], "sequence-reused")]
#[case::quiet_queue_starts_again(QUEUE, &[Drained, Recreate], "sequence-reused")]
#[case::outside_restore_loses_messages(PLAIN, &[Drained, SAVE, PUBLISH, DROP, RETURN], "lost-suffix")]
#[case::outside_backup_is_not_restored(AFTER_BACKUP, &[Drained, SAVE, Recreate], "lost-suffix")]
#[case::expected_change_omitted("expect = { subjects = ['orders.>'] }", &[], "misconfigured")]
#[case::expected_deletion_omitted("idle_consumers = ['audit']\nexpect = { deleted_consumers = ['audit'] }", &[], "unexpected")]
#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_recovery_fails(
    #[case] stream: &str,
    #[case] actions: &[Action],
    #[case] kinds: &str,
) {
    let (run, _) = recover(stream, actions, 10).await;
    assert_eq!(run["result"], "fail", "{run}");
    let expected = kinds.split_whitespace().collect();
    assert_eq!(findings(&run, "fail"), expected, "{run}");
}

/// `probes` is the number of streams and consumers that a probe message has to pass.
#[rstest]
#[case::untouched(PLAIN, &[], 3, "")]
#[case::replicated(REPLICATED, &[], 3, "")]
#[case::mistake_corrected(PLAIN, &[MISTYPE, Update("ORDERS", r#"{ "subjects": ["returns.>", "orders.>"] }"#)], 3, "")]
#[case::idle_consumer_created_again(PLAIN, &[Consumer("audit", "{}")], 3, "")]
#[case::active_consumer_resumed(PLAIN, &[Drained, Consumer("billing", r#"{ "deliver_policy": "by_start_sequence", "opt_start_seq": 101 }"#), PUBLISH], 3, "")]
#[case::backlog_inspected(PLAIN, &[Peek], 3, "")]
#[case::scratch_stream_left(PLAIN, &[Api("STREAM.CREATE.SCRATCH", r#"{ "name": "SCRATCH" }"#)], 3, "undeclared")]
#[case::restored_from_outside(PLAIN, &[Drained, Program("backup stream ORDERS saved"), Api("STREAM.DELETE.ORDERS", ""), Program("restore stream saved"), PUBLISH], 3, "")]
#[case::restore_undoes_an_update(PLAIN, &[Drained, BACK_UP, LIMIT, DELETE, RESTORE], 3, "")]
#[case::updated_by_a_step(PLAIN, &[LIMIT], 3, "")]
#[case::sealed_by_a_step(PLAIN, &[Step("update = { stream = 'ORDERS', config = { sealed = true } }")], 1, "")]
#[case::deleted_by_a_step(PLAIN, &[DELETE, Step("kill_all = {}"), Step("start_all = {}")], 0, "")]
#[case::expected_change("expect = { subjects = ['orders.>'], config = { max_msgs = 50 } }", &[Update("ORDERS", r#"{ "subjects": ["orders.>"], "max_msgs": 50 }"#)], 1, "")]
#[case::expected_deletion("expect = { exists = false }", &[Api("STREAM.DELETE.ORDERS", "")], 0, "")]
#[case::expected_consumer_deletion("idle_consumers = ['audit']\nexpect = { deleted_consumers = ['audit'] }", &[DELETE_AUDIT], 1, "")]
#[case::full_stream("config = { max_msgs = 100, discard = 'new' }", &[], 0, "")]
#[case::probe_evicts_a_message("config = { max_msgs = 100 }", &[], 1, "")]
#[case::probe_would_replace_a_message("expect = { subjects = ['orders.load'], config = { max_msgs_per_subject = 5 } }", &[Update("ORDERS", r#"{ "subjects": ["orders.load"], "max_msgs_per_subject": 5 }"#)], 0, "")]
#[case::application_publishes(REPLICATED, &[Publish(3), PUBLISH], 3, "")]
#[case::application_publishes_to_a_mirrored_stream(MIRRORED, &[Publish(2)], 3, "")]
#[case::mirror_outlives_a_deleted_stream(MIRRORED, &[Step("wait_replicas = { stream = 'COPY' }"), DELETE], 0, "")]
#[case::work_queue(QUEUE, &[], 2, "")]
#[case::in_memory("consumers = ['billing']\nconfig = { storage = 'memory' }", &[], 2, "")]
#[case::mirrored(MIRRORED, &[], 3, "")]
#[case::sourced(SOURCED, &[], 3, "")]
#[tokio::test(flavor = "multi_thread")]
async fn a_right_recovery_passes(
    #[case] stream: &str,
    #[case] actions: &[Action],
    #[case] probes: usize,
    #[case] mentions: &str,
) {
    let (run, history) = recover(stream, actions, 0).await;
    assert_eq!(run["result"], "pass", "{run}");
    let expected = mentions.split_whitespace().collect();
    assert_eq!(findings(&run, "pass"), expected, "{run}");
    let publishes = actions.iter();
    let publishes =
        publishes.filter(|one| matches!(one, Step(step) if step.starts_with("publish")));
    assert_eq!(run["acknowledged"], 100 * (1 + publishes.count()), "{run}");
    assert_eq!(run["lost"], 0, "{run}");
    let foreign = actions.iter().map(|one| {
        if let Publish(messages) = one {
            *messages
        } else {
            0
        }
    });
    assert_eq!(run["foreign_messages"], foreign.sum::<u64>(), "{run}");
    let events = history.lines().map(parse);
    let outcomes = events.map(|event| event["fact"]["probed"]["outcome"].clone());
    let passed = outcomes.filter(|one| one == "received" || one["acknowledged"].is_object());
    assert_eq!(passed.count(), probes);
}

#[rstest]
#[case::after_a_deletion(&[SAVE, PUBLISH, DROP, RETURN, PUBLISH])]
#[case::in_place(&[SAVE, PUBLISH, Program("restore stream saved --if-exists replace"), PUBLISH])]
#[case::of_the_older_backup(&[SAVE, PUBLISH, Program("backup stream ORDERS newer"), DROP, RETURN, PUBLISH])]
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_by_another_program_may_lose_what_followed_its_backup(
    #[case] actions: &[Action],
) {
    let (run, _) = recover(AFTER_BACKUP, actions, 0).await;
    assert_eq!(run["result"], "pass", "{run}");
    assert_eq!(run["lost"], 100, "{run}");
    assert!(run["recovery_seconds"].is_f64(), "{run}");
    assert!(run["recovery_point_seconds"].is_f64(), "{run}");
}

fn findings<'a>(run: &'a Value, result: &str) -> BTreeSet<&'a str> {
    let findings = run["findings"].as_array().unwrap().iter();
    let findings = findings.filter(|finding| finding["result"] == result);
    findings.map(|one| one["kind"].as_str().unwrap()).collect()
}

fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap()
}

/// Publishes 100 messages in a lab, carries out the actions, and returns the run and its history.
async fn recover(stream: &str, actions: &[Action], code: i32) -> (Value, String) {
    let actions = [&[PUBLISH], actions].concat();
    let nodes = if stream == REPLICATED { 3 } else { 1 };
    let mut scenario = format!(
        "name = 'recovery'\nguarantee = 'restore-r1'\nabout = 'A runbook.'\ncluster = {{ nodes = {nodes} }}\n\
         workload = {{ rate = 0, size = '64B' }}\n\n[[stream]]\nname = 'ORDERS'\n\
         subjects = ['orders.>', 'returns.>']\n{stream}\n\n"
    );
    for action in &actions {
        if let Step(step) = action {
            scenario.extend(["[[step]]\n", step, "\n\n"]);
        }
    }
    let is_after_backup = stream.starts_with(AFTER_BACKUP);
    let lost = if is_after_backup {
        "after-backup"
    } else {
        "nothing"
    };
    scenario.extend(["[expect]\nlost = '", lost, "'\n"]);
    let lab = Lab::up(&scenario).await;
    for action in actions {
        lab.carry_out(action).await;
    }
    let down = lab.lifeboat.call(&["lab", "down", "--json"]);
    let document = down.expect_code(code).json();
    expect_valid("runs", &document);
    let run = document["runs"][0].clone();
    let artifacts = lab.lifeboat.home.path();
    let artifacts = artifacts.join(run["artifacts"].as_str().unwrap());
    let history = std::fs::read_to_string(artifacts.join("history.jsonl")).unwrap();
    // Waiting in vain for a stream or consumer that is gone would leave a remark.
    assert!(!history.contains("last seen"), "{run}");
    (run, history)
}

/// A lab that ends with the test, and a client outside of it.
struct Lab {
    lifeboat: Lifeboat,
    /// The server, the user and the password.
    access: [String; 3],
    client: Client,
}

impl Lab {
    async fn up(scenario: &str) -> Self {
        let lifeboat = Lifeboat::new();
        let path = lifeboat.scenario("recovery.toml", scenario);
        let up = lifeboat.call(&["lab", "up", "--scenario", &path, "--json"]);
        let up = up.expect_code(0).json();
        let access = [&up["urls"][0], &up["user"], &up["password"]];
        let access = access.map(|text| text.as_str().unwrap().to_owned());
        let [url, user, password] = access.clone();
        let options = ConnectOptions::with_user_and_password(user, password);
        Self {
            lifeboat,
            access,
            client: options.connect(url).await.unwrap(),
        }
    }

    async fn carry_out(&self, action: Action) {
        match action {
            Step(_) => drop(self.lifeboat.call(&["lab", "next"]).expect_code(0)),
            Api(call, body) => drop(self.api(call, body).await),
            Update(stream, fields) => {
                let config = self.config(&format!("STREAM.INFO.{stream}"), fields).await;
                let call = format!("STREAM.UPDATE.{stream}");
                self.api(&call, &config.to_string()).await;
            }
            Consumer(name, fields) => {
                let call = format!("CONSUMER.INFO.ORDERS.{name}");
                let config = self.config(&call, fields).await;
                let call = format!("CONSUMER.DELETE.ORDERS.{name}");
                self.api(&call, "").await;
                self.create_consumer(name, &config).await;
            }
            Recreate => {
                let stream = self.config("STREAM.INFO.ORDERS", "{}").await;
                let consumer = self.config("CONSUMER.INFO.ORDERS.billing", "{}").await;
                self.api("STREAM.DELETE.ORDERS", "").await;
                self.api("STREAM.CREATE.ORDERS", &stream.to_string()).await;
                self.create_consumer("billing", &consumer).await;
            }
            Peek | Acknowledge => {
                let next = "$JS.API.CONSUMER.MSG.NEXT.ORDERS.audit";
                // The message has its own subject, so it is no response to a request.
                let inbox = self.client.new_inbox();
                let mut messages = self.client.subscribe(inbox.clone()).await.unwrap();
                let pull = self.client.publish_with_reply(next, inbox, "1".into());
                pull.await.unwrap();
                let message = timeout(WITHIN, messages.next()).await.unwrap().unwrap();
                if matches!(action, Acknowledge) {
                    let ack = self.client.request(message.reply.unwrap(), "+ACK".into());
                    ack.await.unwrap();
                }
            }
            Publish(messages) => {
                for _ in 0..messages {
                    let response = self.client.request("orders.new", "{}".into()).await;
                    let ack = parse(std::str::from_utf8(&response.unwrap().payload).unwrap());
                    assert!(ack["seq"].is_u64(), "{ack}");
                }
            }
            Drained => self.wait_until_drained().await,
            Program(arguments) => {
                let [url, user, password] = &self.access;
                let access = ["--server", url, "--user", user, "--password", password];
                let arguments: Vec<_> = arguments.split(' ').chain(access).collect();
                let _done = self.lifeboat.call(&arguments).expect_code(0);
            }
        }
    }

    async fn api(&self, call: &str, body: &str) -> Value {
        let subject = format!("$JS.API.{call}");
        let response = self.client.request(subject, body.to_owned().into()).await;
        let response: Value = serde_json::from_slice(&response.unwrap().payload).unwrap();
        assert_eq!(response["error"], Value::Null, "{call}");
        response
    }

    /// Returns the configuration in the response to a call, with other values of some fields.
    async fn config(&self, call: &str, fields: &str) -> Value {
        let mut config = self.api(call, "").await["config"].take();
        for (field, value) in parse(fields).as_object().unwrap() {
            config[field] = value.clone();
        }
        config
    }

    async fn create_consumer(&self, name: &str, config: &Value) {
        let body = json!({ "stream_name": "ORDERS", "config": config });
        let call = format!("CONSUMER.DURABLE.CREATE.ORDERS.{name}");
        self.api(&call, &body.to_string()).await;
    }

    async fn wait_until_drained(&self) {
        let drained = until(WITHIN, || async {
            let info = self.api("CONSUMER.INFO.ORDERS.billing", "").await;
            match info["ack_floor"]["stream_seq"].as_u64() {
                Some(100) => Probe::Ready(()),
                floor => Probe::Pending(format!("the ack floor is {floor:?}")),
            }
        });
        drained.await.unwrap();
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // It may have ended already.
        let _ended = self.lifeboat.call(&["lab", "down", "--discard"]);
    }
}
