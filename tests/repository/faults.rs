//! Kills, other writers, prunes and damage lose nothing silently. `LIFEBOAT_KILLS` is the number of kills.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lifeboat_wait::pause_for;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::context::{RepoContext, Running};
use crate::support::context::log;
use crate::support::read_archive;

/// Publishes the sequence of each message as its payload, to a stream that keeps the last 300.
pub(super) struct Counter(Arc<AtomicBool>, JoinHandle<()>);

impl Counter {
    pub(super) async fn start(context: &RepoContext) -> Self {
        context
            .create_stream("S", 1, &json!({ "max_msgs": 300 }))
            .await;
        let (client, stop) = (context.client.clone(), Arc::new(AtomicBool::new(false)));
        let is_stopped = Arc::clone(&stop);
        let task = tokio::spawn(async move {
            for sequence in (1_u64..).take_while(|_| !is_stopped.load(Ordering::Relaxed)) {
                client
                    .request("S.n", sequence.to_string().into())
                    .await
                    .unwrap();
                pause_for(Duration::from_millis(5)).await;
            }
        });
        Self(stop, task)
    }

    /// Checks that every listed point has the messages that were not evicted before the next one, and that the last one restores the stream.
    pub(super) async fn check_points(self, context: &RepoContext) {
        self.0.store(true, Ordering::Relaxed);
        self.1.await.unwrap();
        context.add_point();
        context.run("repo verify", 0);
        let (numbers, mut next) = (context.numbers(), None);
        log(&format!("{} points", numbers.len()));
        for number in numbers.into_iter().rev() {
            context.run(&format!("repo export out --at {number}"), 0);
            let directory = context.lifeboat.home.path().join("out");
            let content = read_archive(&directory.join("S/stream.tar.s2")).unwrap();
            let (messages, last) = (content.messages, content.last_sequence);
            let next = next.replace(last).unwrap_or(last);
            let mut due = next.saturating_sub(300) + 1..=last;
            assert!(
                last <= next && due.all(|sequence| messages.contains_key(&sequence)),
                "point {number}: {:?}",
                messages.keys()
            );
            assert!(
                messages
                    .iter()
                    .all(|(sequence, message)| message.payload == sequence.to_string()),
                "point {number}"
            );
            fs::remove_dir_all(directory).unwrap();
        }
        let content = context.content("S").await;
        context.delete_stream("S").await;
        context.run("restore account", 0);
        assert_eq!(context.content("S").await, content);
    }
}

/// Kills two writers at random moments, and with `prunes` also a prune beside them.
pub(super) async fn kill_writers(context: &RepoContext, prunes: bool) {
    let kills = std::env::var("LIFEBOAT_KILLS").map_or(10, |text| text.parse().unwrap());
    let (counter, mut random) = (Counter::start(context).await, fastrand::Rng::with_seed(44));
    let began = std::time::Instant::now();
    context.add_point();
    let round = began.elapsed().max(Duration::from_millis(100));
    for _ in 0..kills / 2 {
        let writers = [context.follow("100ms"), context.follow("100ms")];
        context.wait_current().await;
        let mut prune = context.command("repo prune --keep 500ms");
        let prune =
            prunes.then(|| Running(prune.stdout(std::process::Stdio::null()).spawn().unwrap()));
        for process in prune.into_iter().chain(writers) {
            pause_for(round.mul_f64(random.f64())).await;
            drop(process);
        }
        context.run("repo verify", 0);
    }
    counter.check_points(context).await;
    assert_eq!(context.lifeboat.leftovers(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "slow"]
async fn every_point_survives_killed_writers() {
    kill_writers(&RepoContext::start(1).await, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "slow"]
async fn every_point_survives_killed_writers_and_prunes() {
    kill_writers(&RepoContext::start(1).await, true).await;
}

#[tokio::test]
async fn a_writer_whose_number_was_pruned_adds_no_broken_point() {
    let context = RepoContext::start(1).await;
    context
        .create_stream("S", 1, &json!({ "max_msgs": 2 }))
        .await;
    context.publish_bulk("S", 1, 10).await;
    // This stream keeps the first point from being deleted.
    context.create_stream("IDLE", 1, &json!({})).await;
    let stalled = context.follow("100ms");
    context.wait_current().await;
    let signal = |signal| {
        rustix::process::kill_process(rustix::process::Pid::from_child(&stalled.0), signal).unwrap()
    };
    signal(rustix::process::Signal::STOP);
    for _ in 0..3 {
        context.publish_bulk("S", 2, 10).await;
        context.add_point();
    }
    context.run("repo prune --keep 0s", 0);
    context.publish_bulk("S", 1, 10).await;
    signal(rustix::process::Signal::CONT);
    context.wait_current().await;
    assert_eq!(context.numbers(), [4, 5]);
    context.run("repo verify", 0);
    assert_eq!(
        context.json("repo export out", 0)["point"]["streams"]["S"]["last_sequence"],
        8
    );
}

/// Creates four points of two streams. Each adds one message to both, and `S` keeps the last two.
async fn four_points() -> RepoContext {
    let context = RepoContext::start(1).await;
    context
        .create_stream("S", 1, &json!({ "max_msgs": 2 }))
        .await;
    context.create_stream("T", 1, &json!({})).await;
    for _ in 0..4 {
        context.publish("S.a", "s").await;
        context.publish("T.a", "t").await;
        context.add_point();
    }
    context
}

fn damage(context: &RepoContext) -> (String, Value) {
    let report = context.json("repo verify", 13);
    let [damage] = &report["damage"].as_array().unwrap()[..] else {
        panic!("{report}");
    };
    (
        damage["object"].as_str().unwrap().to_owned(),
        damage["points"].clone(),
    )
}

#[tokio::test]
async fn a_missing_or_damaged_object_is_named_with_its_points() {
    let context = four_points().await;
    let objects = [
        ("data/S/*", json!([[2, 3]])),
        ("data/T/*", json!([[2, 4]])),
        ("points/*", json!([[2, 2]])),
    ];
    for (pattern, points) in objects {
        let path = &context.objects(pattern)[1];
        let name = path
            .strip_prefix(&context.location)
            .unwrap()
            .to_str()
            .unwrap();
        let content = fs::read(path).unwrap();
        let mut flipped = content.clone();
        flipped[content.len() / 2] ^= 1;
        for changed in [None, Some(&flipped[..]), Some(&content[..100]), Some(&[])] {
            changed
                .map_or_else(|| fs::remove_file(path), |content| fs::write(path, content))
                .unwrap();
            assert_eq!(damage(&context), (name.to_owned(), points.clone()));
            let failed = context.run("restore account --at 2 --dry-run --if-exists skip", 13);
            assert!([failed.stdout, failed.stderr].concat().contains(name));
        }
        fs::write(path, content).unwrap();
    }
    context.run("repo verify", 0);
}

#[tokio::test]
async fn a_prune_keeps_the_older_points_if_the_newest_one_lacks_a_part() {
    let context = four_points().await;
    fs::remove_file(&context.objects("data/T/*")[3]).unwrap();
    context.run("repo prune --keep 0s", 13);
    context.run("repo export out --at 3", 0);
}

#[tokio::test]
async fn a_prune_keeps_parts_whose_directory_is_listed_in_another_case() {
    let context = four_points().await;
    context.create_stream("t", 1, &json!({})).await;
    context.publish("t.a", "t").await;
    context.add_point();
    context.add_point();
    // A file system that ignores the case has the part in the directory of the other stream.
    let part = &context.objects("data/t/*")[0];
    let listed = part
        .parent()
        .unwrap()
        .with_file_name("T")
        .join(part.file_name().unwrap());
    fs::copy(part, &listed).unwrap();
    let pruned = context.json("repo prune --keep 0s", 0);
    assert!(
        pruned["keep_since"].is_string() && listed.exists(),
        "{pruned}"
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn no_backup_has_a_stream_that_is_being_restored() {
    let context = four_points().await;
    let restore = context.connection.start_liveness().await.unwrap();
    let mut config = context.connection.stream_info("T").await.unwrap().config;
    config["metadata"] = json!({ "lifeboat-restoring": restore.subject() });
    context.api("STREAM.UPDATE.T", &config).await.unwrap();
    context.publish("T.a", "t").await;
    let point = context.json("backup account", 12)["point"].take();
    let failure = point["unconfirmed"]["T"]["failure"].to_string();
    assert!(failure.contains("is restoring"), "{point}");
    let _refused = context
        .call_backup("T", &context.path("full"))
        .expect_code(15);
    config["metadata"] = json!({ "lifeboat-restoring": "_INBOX.ended" });
    context.api("STREAM.UPDATE.T", &config).await.unwrap();
    let point = context.json("backup account", 12)["point"].take();
    assert!(
        point["unconfirmed"]["T"]
            .to_string()
            .contains("was interrupted"),
        "{point}"
    );
    let _refused = context.run("backup account --include T", 15);
}

#[tokio::test]
async fn a_writer_starts_again_after_damage() {
    let context = four_points().await;
    fs::remove_file(&context.objects("data/T/*")[0]).unwrap();
    fs::write(&context.objects("points/*")[3], "{").unwrap();
    context.run("repo export out", 13);
    let result = context.add_point_after_loss();
    assert_eq!(
        (&result["point"]["number"], &result["snapshots"]),
        (&json!(5), &json!(["T"])),
        "{result}"
    );
    context.run("repo prune --keep 0s", 0);
    context.run("repo verify", 0);
    assert_eq!(
        context.json("repo export out", 0)["point"]["streams"]["T"]["messages"],
        4
    );
}

#[tokio::test]
async fn a_running_writer_notices_that_its_repository_is_gone() {
    let context = four_points().await;
    let _writer = context.follow("100ms");
    context.wait_current().await;
    fs::remove_dir_all(&context.location).unwrap();
    context.publish("T.a", "t").await;
    context.wait_current().await;
    assert_eq!(context.metric("failed_rounds"), Some(1.0));
    assert_eq!(
        context.json("repo export out", 0)["point"]["streams"]["T"]["messages"],
        5
    );
}

#[tokio::test]
async fn a_part_of_an_interrupted_writer_is_never_used() {
    let context = four_points().await;
    let parts = context.objects("data/T/*");
    let digest = &parts[2].to_str().unwrap().rsplit('-').next().unwrap();
    fs::copy(
        &parts[2],
        parts[1].with_file_name(format!("000000000002-2-2-{digest}")),
    )
    .unwrap();
    context.run("repo export out", 0);
    fs::remove_file(&parts[1]).unwrap();
    let failed = context.run("restore stream T --dry-run", 13);
    assert!(
        failed
            .stderr
            .contains(parts[1].file_name().unwrap().to_str().unwrap()),
        "{}",
        failed.stderr
    );
}

#[tokio::test]
async fn a_later_format_is_neither_read_nor_changed() {
    let context = four_points().await;
    let text = r#"{"version":7}"#;
    let digest = crate::support::context::sha256(text.as_bytes());
    let text = format!(r#"{{"version":7,"sha256":"{digest}"}}"#);
    fs::write(&context.objects("points/*")[3], text).unwrap();
    for line in [
        "backup account",
        "backup account --every 1s",
        "repo export out",
        "repo verify",
        "repo prune --keep 0s",
    ] {
        context.run(line, 16);
    }
}
