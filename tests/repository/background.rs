//! A stream that would delay the points of the others is saved in the background.

use std::time::Duration;

use futures_util::StreamExt as _;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{AccountOptions, BackupOptions};
use lifeboat_repository::internal::{Recipients, Repository, Round, Writer};
use rstest::rstest;
use serde_json::json;

use super::context::RepoContext;
use crate::backups::bounded::start_editing_link;
use crate::support::Called;
use crate::support::context::TIMEOUT;

/// A writer with a point of these empty streams.
async fn start_empty(streams: &[&str]) -> (RepoContext, Writer) {
    let context = RepoContext::start(1).await;
    for stream in streams {
        context.create_stream(stream, 1, &json!({})).await;
    }
    let repository = Repository::open_or_create(&context.location, &Recipients::default()).await;
    let options = AccountOptions {
        names: Default::default(),
        jobs: 2,
        resume: false,
        stream: BackupOptions::default(),
    };
    let mut writer = Writer::new(repository.unwrap(), options, context.path(""));
    writer.add_point(&context.connection, &()).await.unwrap();
    (context, writer)
}

/// A writer with a point of the empty streams LARGE and SMALL. LARGE has grown beyond the room of a round since.
async fn start() -> (RepoContext, Writer) {
    let (context, writer) = start_empty(&["LARGE", "SMALL"]).await;
    fill(&context, "LARGE").await;
    (context, writer)
}

async fn fill(context: &RepoContext, stream: &str) {
    for _ in 0..102 {
        context
            .publish(&format!("{stream}.x"), &"x".repeat(1_000_000))
            .await;
    }
}

async fn follow_until_complete(writer: &mut Writer, connection: &Connection) -> Round {
    let rounds = async {
        loop {
            if let Ok(round) = writer.follow(connection, Duration::from_millis(200)).await
                && round.missing.is_empty()
            {
                return round;
            }
        }
    };
    tokio::time::timeout(3 * TIMEOUT, rounds).await.unwrap()
}

#[track_caller]
fn exported_messages(context: &RepoContext, at: &str, code: i32) -> [u64; 2] {
    let target = format!("out-{}", fastrand::u32(..));
    context.run(&format!("repo export {target} --at {at}"), code);
    ["LARGE", "SMALL"].map(|stream| {
        let path = context
            .lifeboat
            .home
            .path()
            .join(format!("{target}/{stream}/stream.tar.s2"));
        crate::support::read_archive(&path).unwrap().messages.len() as u64
    })
}

fn divert_snapshots(sent: &mut [u8]) {
    if let Some(start) = memchr::memmem::find(sent, b"$JS.API.STREAM.SNAPSHOT.LARGE") {
        sent[start] = b'_';
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn other_streams_get_points_while_a_snapshot_is_held_back() {
    let (context, mut writer) = start().await;
    let mut held = context.client.subscribe("_JS.API.>").await.unwrap();
    let server = context.cluster.client_urls().remove(0);
    let link = start_editing_link(server, |_| Duration::ZERO, divert_snapshots).await;
    let connection = context.connect_to(vec![link]).await;
    for _ in 0..3 {
        context.publish("SMALL.x", "meanwhile").await;
        let round = writer.follow(&connection, Duration::ZERO).await.unwrap();
        assert_eq!(round.point.added_messages, 1);
        assert!(
            round.missing.first().unwrap().text.contains("background"),
            "{:?}",
            round.missing
        );
    }
    let client = context.client.clone();
    tokio::spawn(async move {
        while let Some(request) = held.next().await {
            let subject = request.subject.replacen('_', "$", 1);
            client
                .publish_with_reply(subject, request.reply.unwrap(), request.payload)
                .await
                .unwrap();
        }
    });
    let complete = follow_until_complete(&mut writer, &connection)
        .await
        .point
        .number;
    assert_eq!(exported_messages(&context, "4", 12), [0, 3]);
    // LARGE was not read in its turn for this one.
    assert_eq!(
        exported_messages(&context, &(complete - 1).to_string(), 12),
        [102, 3]
    );
    context.run("repo verify", 0);
}

/// Between the upload of the part and its point, another writer adds one, and a prune removes all earlier ones.
#[rstest]
#[case::of_another_stream("SMALL", true)]
#[case::of_the_same_stream("LARGE", false)]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_part_waits_for_its_point_unless_it_is_outdated(
    #[case] stream: &str,
    #[case] is_used: bool,
) {
    let (context, mut writer) = start().await;
    let connection = &context.connection;
    writer.follow(connection, Duration::ZERO).await.unwrap();
    let reserved = || context.objects("data/LARGE/000000000002-*.tar");
    let uploaded = lifeboat_wait::until(3 * TIMEOUT, || async {
        match reserved().pop() {
            Some(part) => lifeboat_wait::Probe::Ready(part),
            None => lifeboat_wait::Probe::Pending(String::from("no part")),
        }
    });
    let part = uploaded.await.unwrap();
    context.publish("LARGE.x", "later").await;
    context.run(
        &format!("backup stream {stream}"),
        if is_used { 12 } else { 0 },
    );
    context.run("repo prune --keep 0s", 0);
    let round = follow_until_complete(&mut writer, connection).await;
    assert_eq!((round.incidents.len(), round.snapshots.len()), (0, 0));
    context.run("repo prune --keep 0s", 0);
    assert_eq!(reserved().len(), usize::from(is_used));
    // An interrupted writer has left another part with that number.
    std::fs::write(
        part.with_file_name(format!("000000000002-1-9-{:064}.tar", 0)),
        "",
    )
    .unwrap();
    context.run("repo verify", 0);
    assert_eq!(exported_messages(&context, "latest", 0), [103, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_needs_a_snapshot_in_every_round_still_gets_complete_points() {
    let (context, mut writer) = start().await;
    let rounds = async {
        loop {
            writer.request_full_backup();
            let round = writer
                .follow(&context.connection, Duration::from_secs(1))
                .await
                .unwrap();
            if round.missing.is_empty() {
                return round;
            }
        }
    };
    let round = tokio::time::timeout(6 * TIMEOUT, rounds).await.unwrap();
    assert_eq!(round.point.added_messages, 102);
    assert!(
        round
            .events
            .iter()
            .any(|event| event.text.contains("a repository of its own"))
    );
}

fn divert_reads(sent: &mut [u8]) {
    for start in Vec::from_iter(memchr::memmem::find_iter(
        sent,
        b"$JS.API.STREAM.MSG.GET.HUNG",
    )) {
        sent[start] = b'_';
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn reads_without_a_response_hold_up_no_other_stream() {
    let streams = ["HUNG1", "HUNG2", "HUNG3", "LIVE"];
    let (context, mut writer) = start_empty(&streams).await;
    for stream in streams {
        context.publish_bulk(stream, 10, 10).await;
    }
    let _silent = context.client.subscribe("_JS.API.>").await.unwrap();
    let server = context.cluster.client_urls().remove(0);
    let link = start_editing_link(server, |_| Duration::ZERO, divert_reads).await;
    let connection = context.connect_to(vec![link]).await;
    let round = writer.follow(&connection, Duration::ZERO).await.unwrap();
    assert_eq!(Vec::from_iter(round.point.changed_streams()), ["LIVE"]);
    assert_eq!(round.missing.iter().count(), 3);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn rounds_in_which_every_stream_is_late_count_for_giving_up() {
    let streams = ["HUNG1", "HUNG2"];
    let (context, _writer) = start_empty(&streams).await;
    for stream in streams {
        context.publish_bulk(stream, 10, 10).await;
    }
    let _silent = context.client.subscribe("_JS.API.>").await.unwrap();
    let mut connect = context.connect_arguments();
    connect[1] = start_editing_link(connect[1].clone(), |_| Duration::ZERO, divert_reads).await;
    let line = "backup account --every 200ms --timeout 500ms --give-up-after 4s --repo";
    let mut backup = context.lifeboat.command(&shlex::split(line).unwrap());
    backup.arg(&context.location).args(connect);
    let mut backup = tokio::process::Command::from(backup);
    let ended = tokio::time::timeout(3 * TIMEOUT, backup.kill_on_drop(true).output()).await;
    let stderr = Called::from(ended.unwrap().unwrap()).expect_code(14).stderr;
    assert!(
        stderr.contains("giving up after 4s without a point: stream HUNG1"),
        "{stderr}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_unsaved_stream_stays_missing_until_it_is_excluded_or_gone() {
    let (context, mut writer) = start_empty(&["SMALL"]).await;
    for stream in ["LARGE", "UNWANTED"] {
        context.create_stream(stream, 1, &json!({})).await;
        fill(&context, stream).await;
    }
    writer
        .follow(&context.connection, Duration::ZERO)
        .await
        .unwrap();
    drop(writer);
    context.run("backup stream SMALL", 12);
    context.run("repo verify", 12);
    context.run("repo export out", 12);
    assert!(
        context
            .run("restore stream LARGE", 2)
            .stderr
            .contains("background")
    );
    context.delete_stream("LARGE").await;
    let log = context.run("backup account --exclude UNWANTED", 10).stderr;
    assert!(
        log.contains("LARGE was deleted before its first backup"),
        "{log}"
    );
    context.run("repo verify", 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_state_before_a_wipe_is_not_dropped_unasked() {
    let (context, mut writer) = start_empty(&["LARGE", "SMALL"]).await;
    context.publish("LARGE.x", "old").await;
    writer.add_point(&context.connection, &()).await.unwrap();
    context.delete_stream("LARGE").await;
    context.create_stream("LARGE", 1, &json!({})).await;
    fill(&context, "LARGE").await;
    follow_until_complete(&mut writer, &context.connection).await;
    context.run("repo prune --drop-history LARGE", 15);
    // The point before the incident was known to lack messages.
    assert_eq!(exported_messages(&context, "last-good", 12), [1, 0]);
    context.run("repo prune --drop-history LARGE --forget LARGE", 0);
    assert_eq!(exported_messages(&context, "last-good", 0), [102, 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn no_point_gets_a_part_whose_number_was_dropped() {
    let (context, mut writer) = start_empty(&["LARGE", "SMALL"]).await;
    let connection = &context.connection;
    context.delete_stream("LARGE").await;
    writer.add_point(connection, &()).await.unwrap();
    context.create_stream("LARGE", 1, &json!({})).await;
    fill(&context, "LARGE").await;
    writer.follow(connection, Duration::ZERO).await.unwrap();
    context.run("repo prune --drop LARGE", 15);
    context.run("backup account --exclude LARGE", 0);
    context.run("repo prune --drop LARGE", 0);
    follow_until_complete(&mut writer, connection).await;
    context.run("repo prune --keep 30d", 0);
    assert_eq!(exported_messages(&context, "latest", 0), [102, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repository_that_was_created_again_is_not_continued_blindly() {
    let (context, mut writer) = start_empty(&["LARGE", "SMALL"]).await;
    for _ in 0..2 {
        context.publish("SMALL.x", "first").await;
        writer.add_point(&context.connection, &()).await.unwrap();
    }
    let third = context.objects("**/000000000003*").into_iter();
    let third = Vec::from_iter(third.map(|path| (std::fs::read(&path).unwrap(), path)));
    std::fs::remove_dir_all(&context.location).unwrap();
    for _ in 0..3 {
        context.publish("SMALL.x", "second").await;
        context.add_point();
    }
    follow_until_complete(&mut writer, &context.connection).await;
    assert_eq!(exported_messages(&context, "latest", 0), [0, 5]);
    context.run("repo verify", 0);
    // All objects are intact, but this point continues the parts of the first repository.
    for (content, path) in third {
        std::fs::write(path, content).unwrap();
    }
    assert!(
        context
            .run("repo verify", 13)
            .stdout
            .contains("continues other parts")
    );
}
