//! Repairs that the property test of the engine does not reach, and the notes of backups in every command.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lifeboat_engine::internal::backup::{
    AccountOptions, AccountProgress, BackupError, BackupOptions, BackupSummary, Progress,
    RestoreSummary, back_up_account, back_up_stream,
};
use lifeboat_model::internal::NameFilter;
use rstest::rstest;
use serde_json::json;
use tokio::sync::Notify;
use tokio::task::{JoinSet, block_in_place};

use super::bounded::start_link;
use crate::support::context::{STREAM, TestContext, read_json};
use crate::support::{Lifeboat, read_archive};

const TIMEOUT: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn every_command_shows_the_notes_of_the_manifest() {
    let context = TestContext::start_version(1, "2.14.6").await;
    let fields = json!({ "storage": "memory" });
    context.create_stream(STREAM, 1, &fields).await;
    context.publish_bulk(STREAM, 3, 10).await;
    let (account, stream) = (context.path("b"), context.path("b").join(STREAM));
    let converted = context.path("converted");
    let [account, stream, converted] =
        [&account, &stream, &converted].map(|path| path.to_str().unwrap());
    let mut outputs = vec![context.call(&["backup", "account", account])];
    let manifest = read_json(&context.path("b").join(STREAM).join("lifeboat.json"));
    let note = manifest["notes"][0]["text"].as_str().unwrap();
    assert!(note.contains("one by one"), "{note}");
    for backup in [account, stream] {
        for command in ["verify", "info"] {
            let called = context.call_offline(&[command, backup, "--json"]);
            assert!(called.json()["notes"][0].as_str().unwrap().ends_with(note));
            outputs.push(called);
        }
    }
    context.delete_stream(STREAM).await;
    outputs.extend([
        context.call_offline(&["cat", stream]),
        context.call_offline(&["convert", stream, converted, "--to", "message"]),
        context.call_offline(&["restore", "test", account]),
        context.call(&["restore", "stream", converted, "--dry-run"]),
        context.call(&["restore", "account", account]),
    ]);
    for called in outputs {
        let called = called.expect_code(0);
        let output = called.stdout + &called.stderr;
        assert!(output.contains(note), "{output}");
    }
}

/// No list of the queue is complete, because each message is gone before the request for it arrives.
#[rstest]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn jobs_that_last_less_than_a_round_trip_are_saved(
    #[values("2.12.8", "2.15.1")] version: &str,
) {
    const JOBS: usize = 4;
    let context = TestContext::start_version(1, version).await;
    let fields = json!({ "retention": "workqueue" });
    context.create_stream(STREAM, 1, &fields).await;
    let config = json!({ "durable_name": "worker", "ack_policy": "explicit" });
    let connection = &context.connection;
    connection.create_consumer(STREAM, &config).await.unwrap();
    let mut workers = JoinSet::new();
    for job in 0..JOBS {
        let (client, consumer) = (
            context.client.clone(),
            connection.consumer(STREAM, "worker"),
        );
        let subject = format!("{STREAM}.{job}");
        client.request(subject, "job".into()).await.unwrap();
        workers.spawn(async move {
            loop {
                for delivery in consumer.pull(1, TIMEOUT).await.unwrap().deliveries {
                    let subject = delivery.message.subject.clone();
                    client.request(subject, "job".into()).await.unwrap();
                    consumer.acknowledge(&delivery, TIMEOUT).await.unwrap();
                }
            }
        });
    }
    let mut connect = context.connect_arguments();
    connect[1] = start_link(connect[1].clone(), |_| Duration::from_millis(15)).await;
    let directory = context.path("backup");
    // Nothing proves this backup complete, but it has the jobs all the same.
    let backup = [
        "backup",
        "stream",
        STREAM,
        directory.to_str().unwrap(),
        "--allow=jobs-in-transit",
    ]
    .map(String::from);
    let called = block_in_place(|| Lifeboat::new().call(&[&backup[..], &connect].concat()));
    let _saved = called.expect_code(0);
    workers.shutdown().await;

    context.delete_stream(STREAM).await;
    let _restored = context.restore(&directory, None).await;
    let (worker, mut delivered) = (connection.consumer(STREAM, "worker"), BTreeSet::new());
    while delivered.len() < JOBS {
        let deliveries = worker.pull(100, Duration::from_secs(1)).await.unwrap();
        assert!(!deliveries.deliveries.is_empty(), "only {delivered:?}");
        for delivery in deliveries.deliveries {
            worker.acknowledge(&delivery, TIMEOUT).await.unwrap();
            delivered.insert(delivery.message.subject);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn resumed_backup_has_the_messages_that_left_a_queue_since_the_first_run() {
    let context = TestContext::start_version(1, "2.15.1").await;
    let queue = json!({ "retention": "workqueue" });
    context.create_stream("INBOX", 1, &queue).await;
    let copy = json!({ "subjects": [], "sources": [{ "name": "INBOX" }] });
    context.create_stream("KEPT", 1, &copy).await;
    let (finished, interrupted) = (context.path("finished"), context.path("interrupted"));
    let back_up = |path: &std::path::Path, options: &[&str]| {
        context.call(&[&["backup", "account", path.to_str().unwrap()], options].concat())
    };
    for path in [&finished, &interrupted] {
        let _saved = back_up(path, &["--include", "KEPT"]).expect_code(0);
    }
    let hidden = context.path(".lifeboat-partial-interrupted");
    std::fs::rename(&interrupted, hidden).unwrap();
    context.publish_bulk("INBOX", 5, 10).await;
    context.wait_messages("KEPT", 5).await;
    context.wait_messages("INBOX", 0).await;

    let resume = ["--include", "*", "--resume"];
    let _resumed = back_up(&interrupted, &resume).expect_code(0);
    let saved = read_archive(&interrupted.join("KEPT/stream.arc.s2")).unwrap();
    assert_eq!(saved.messages.len(), 5);
    // The streams of a finished backup stay as they are.
    let stderr = back_up(&finished, &resume).expect_code(12).stderr;
    assert!(stderr.contains("moved from INBOX to KEPT"), "{stderr}");
    let verify = ["verify", finished.to_str().unwrap()];
    let _incomplete = context.call_offline(&verify).expect_code(12);
    let _still_incomplete = back_up(&finished, &resume).expect_code(12);
}

/// Turns the next order into a job when the backup of the orders begins.
struct Dispatcher<'a>(&'a TestContext);

impl Dispatcher<'_> {
    async fn dispatch(&self) {
        let consumer = self.0.connection.consumer(STREAM, "dispatcher");
        let orders = consumer.pull(1, TIMEOUT).await.unwrap().deliveries;
        self.0.publish_bulk("JOBS", 1, 10).await;
        consumer.acknowledge(&orders[0], TIMEOUT).await.unwrap();
    }
}

impl AccountProgress for Dispatcher<'_> {
    fn stream(&self, name: &str) -> Arc<dyn Progress> {
        if name == STREAM {
            block_in_place(|| tokio::runtime::Handle::current().block_on(self.dispatch()));
        }
        Arc::new(())
    }

    fn begin(&self, _streams: usize) {}
    fn saved(&self, _summary: &BackupSummary) {}
    fn kept(&self, _name: &str) {}
    fn restored(&self, _summary: &RestoreSummary) {}
    fn failed(&self, _name: &str, _error: &BackupError) {}
}

/// Starts a server with three orders, of which the first one has become a job.
async fn start_with_orders(version: &str) -> TestContext {
    let context = TestContext::start_version(1, version).await;
    let queue = json!({ "retention": "workqueue" });
    context.create_stream("JOBS", 1, &queue).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, 3, 10).await;
    let config = json!({ "durable_name": "dispatcher", "ack_policy": "explicit" });
    let connection = &context.connection;
    connection.create_consumer(STREAM, &config).await.unwrap();
    Dispatcher(&context).dispatch().await;
    context
}

fn one_at_a_time() -> AccountOptions {
    AccountOptions {
        names: NameFilter::default(),
        jobs: 1,
        resume: false,
        stream: BackupOptions::default(),
    }
}

#[rstest]
#[ignore = "slow"]
#[case::on_2_12("2.12.8")]
#[case::on_2_15("2.15.1")]
#[tokio::test(flavor = "multi_thread")]
async fn order_is_delivered_again_if_its_job_came_after_the_backup_of_the_queue(
    #[case] version: &str,
) {
    let context = start_with_orders(version).await;
    let (backup, options) = (context.path("backup"), one_at_a_time());
    let dispatcher = Dispatcher(&context);
    let saved = back_up_account(&context.connection, &backup, &options, &dispatcher).await;
    assert_eq!(saved.unwrap().streams["JOBS"].manifest.messages, 1);
    context.delete_stream(STREAM).await;
    let _restored = context.restore(&backup.join(STREAM), None).await;
    let orders = context.remaining_deliveries("dispatcher").await;
    assert_eq!(orders, BTreeSet::from([2, 3]));
}

/// Signals that the first stream is saved.
#[derive(Default)]
struct FirstSaved(Notify);

impl AccountProgress for FirstSaved {
    fn saved(&self, _summary: &BackupSummary) {
        self.0.notify_one();
    }

    fn stream(&self, _name: &str) -> Arc<dyn Progress> {
        Arc::new(())
    }

    fn begin(&self, _streams: usize) {}
    fn kept(&self, _name: &str) {}
    fn restored(&self, _summary: &RestoreSummary) {}
    fn failed(&self, _name: &str, _error: &BackupError) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn job_that_moved_between_two_runs_is_restored_or_reported() {
    let context = start_with_orders("2.15.1").await;
    let back_up = |name: &str, options: &[&str]| {
        let path = context.path(name);
        context.call(&[&["backup", "account", path.to_str().unwrap()], options].concat())
    };
    let (options, first) = (one_at_a_time(), FirstSaved::default());
    let interrupted = context.path("interrupted");
    tokio::select! {
        biased;
        () = first.0.notified() => {}
        _ = back_up_account(&context.connection, &interrupted, &options, &first) => panic!("not interrupted"),
    }
    let resume = ["--include", "*", "--resume"];
    for name in ["finished", "quiet"] {
        let _saved = back_up(name, &["--include", "JOBS"]).expect_code(0);
    }
    let _nothing_moved = back_up("quiet", &resume).expect_code(0);
    Dispatcher(&context).dispatch().await;

    let stderr = back_up("finished", &resume).expect_code(12).stderr;
    assert!(stderr.contains("moved from ORDERS"), "{stderr}");
    let stdout = back_up("interrupted", &resume).expect_code(0).stdout;
    assert!(stdout.contains("saved by an earlier run"), "{stdout}");
    let mut entries = crate::support::entries(&interrupted);
    entries.sort();
    assert_eq!(entries, ["JOBS", STREAM]);
    context.delete_stream(STREAM).await;
    let _restored = context.restore(&interrupted.join(STREAM), None).await;
    let orders = context.remaining_deliveries("dispatcher").await;
    assert_eq!(orders, BTreeSet::from([2, 3]));
}

/// Earlier releases kept no positions of the first run, so only a report keeps the job from being lost silently.
#[tokio::test(flavor = "multi_thread")]
async fn job_that_moved_is_reported_after_a_second_interruption() {
    let context = TestContext::start_version(1, "2.15.1").await;
    for name in ["A", "B", "C"] {
        context.create_stream(name, 1, &json!({})).await;
        context.publish_bulk(name, 1, 10).await;
    }
    let (backup, connection) = (context.path("backup"), &context.connection);
    let interrupt = async |resume| {
        let options = AccountOptions {
            resume,
            ..one_at_a_time()
        };
        let first = FirstSaved::default();
        tokio::select! {
            biased;
            () = first.0.notified() => {}
            _ = back_up_account(connection, &backup, &options, &first) => panic!("not interrupted"),
        }
    };
    interrupt(false).await;
    let unfinished = lifeboat_archive::internal::offline::resumable_path(&backup);
    std::fs::remove_file(unfinished.join("lifeboat-start.json")).unwrap();
    let config = json!({ "durable_name": "worker", "ack_policy": "explicit" });
    connection.create_consumer("B", &config).await.unwrap();
    let worker = connection.consumer("B", "worker");
    let jobs = worker.pull(1, TIMEOUT).await.unwrap().deliveries;
    context.publish_bulk("A", 1, 10).await;
    worker.acknowledge(&jobs[0], TIMEOUT).await.unwrap();
    interrupt(true).await;
    let resumed = context.call(&["backup", "account", backup.to_str().unwrap(), "--resume"]);
    let stderr = resumed.expect_code(12).stderr;
    assert!(stderr.contains("moved from B"), "{stderr}");
}

/// Signals that a snapshot has begun.
#[derive(Default)]
struct FirstBytes(Notify);

impl Progress for FirstBytes {
    fn phase(&self, _name: &'static str, _total: Option<u64>) {}
    fn note(&self, _text: &str) {}

    fn done(&self, _steps: u64) {
        self.0.notify_one();
    }
}

/// The server reads the large messages over a slow link, and meanwhile evicts the state that follows them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn subject_keeps_its_state_among_more_subjects_than_a_page_has() {
    const LARGE: u64 = 48;
    const SUBJECTS: u64 = 100_100;
    let context = TestContext::start_version(1, "2.15.1").await;
    let limit = json!({ "max_msgs": LARGE + 1 + SUBJECTS });
    context.create_stream(STREAM, 1, &limit).await;
    context.publish_bulk(STREAM, LARGE, 256 << 10).await;
    let (client, state) = (&context.client, format!("{STREAM}.state"));
    client.request(state.clone(), "old".into()).await.unwrap();
    for number in 1..=SUBJECTS {
        let subject = format!("{STREAM}.{number}");
        match number.is_multiple_of(100) {
            true => drop(client.request(subject, "".into()).await.unwrap()),
            false => client.publish(subject, "".into()).await.unwrap(),
        }
    }
    let server = context.cluster.client_urls().remove(0);
    let link = start_link(server, |bytes| Duration::from_micros(bytes / 4)).await;
    let connection = context.connect_to(vec![link]).await;
    let (backup, began) = (context.path("backup"), Arc::new(FirstBytes::default()));
    let mut options = BackupOptions::default();
    options.snapshot.window_bytes = Some(256 << 10);
    let evict = async {
        began.0.notified().await;
        client.request(state.clone(), "new".into()).await.unwrap();
        context.publish_bulk(STREAM, LARGE, 1).await;
    };
    let saving = back_up_stream(&connection, STREAM, &backup, options, began.clone());
    assert_eq!(
        tokio::join!(saving, evict).0.unwrap().missing.sentences(),
        [""; 0]
    );

    context.delete_stream(STREAM).await;
    let _restored = context.restore(&backup, None).await;
    let (call, last) = (
        format!("STREAM.MSG.GET.{STREAM}"),
        json!({ "last_by_subj": state }),
    );
    context.api(&call, &last).await.unwrap();
}
