//! A stream can have the counts and the last message of its earlier point, and still other messages.

use lifeboat_harness::StoreArea;
use rstest::rstest;
use serde_json::json;

use super::context::RepoContext;
use crate::backups::bounded::start_editing_link;
use crate::support::context::TestContext;
use crate::support::read_archive;

/// Sends the requests for the first message to a subject on which nobody listens.
fn lose_first_message(sent: &mut [u8]) {
    let find = |part: &[u8]| sent.windows(part.len()).position(|one| one == part);
    if let (Some(start), Some(_)) = (find(b"$JS.API.STREAM.MSG.GET"), find(br#""seq":1}"#)) {
        sent[start] = b'_';
    }
}

/// The mirror has five messages of its old upstream and one of the new one. Its next copy has the same last message.
#[rstest]
#[case::same_sequences(1, "replaced")]
#[case::later_start(2, "emptied")]
#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_that_copies_a_replaced_upstream_again_is_saved_again(
    #[case] first: u64,
    #[case] kind: &str,
) {
    let context = RepoContext::start(1).await;
    let mirror = json!({ "subjects": [], "mirror": { "name": "S" } });
    context.create_stream("S", 1, &json!({})).await;
    context.create_stream("M", 1, &mirror).await;
    context.publish_bulk("S", 5, 10).await;
    context.wait_messages("M", 5).await;
    let old = context.back_up("M", "old").await.directory;
    context.delete_stream("M").await;
    context.delete_stream("S").await;
    context.create_stream("S", 1, &json!({})).await;
    context.publish_bulk("S", 6, 10).await;
    context.restore(&old, None).await;
    context.wait_messages("M", 6).await;
    context.json("backup stream M", 0);

    context.delete_stream("M").await;
    if first > 1 {
        context.remove("S", 1).await;
    }
    context.create_stream("M", 1, &mirror).await;
    context.wait_messages("M", 7 - first).await;
    let content = context.content("M").await.messages;
    if first == 1 {
        let mut connect = context.connect_arguments();
        let no_delay = |_| std::time::Duration::ZERO;
        connect[1] = start_editing_link(connect[1].clone(), no_delay, lose_first_message).await;
        let backup = format!("backup stream M --retries=0 --repo {}", context.location);
        let backup = [shlex::split(&backup).unwrap(), connect].concat();
        let called = tokio::task::block_in_place(|| context.lifeboat.call(&backup));
        assert!(called.stderr.contains("MSG.GET.M"), "{}", called.stderr);
        assert_eq!(context.numbers(), [1]);
    }
    assert_eq!(
        context.json("backup stream M", 10)["incidents"][0]["kind"],
        kind
    );
    context.delete_stream("M").await;
    context.run("restore stream M --at latest", 0);
    assert_eq!(context.content("M").await.messages, content);
}

/// Counts, sizes and both ends of the earlier messages stay the same.
#[rstest]
#[case::idle(0)]
#[case::with_new_messages(2)]
#[tokio::test]
async fn a_message_that_returns_in_place_of_another_is_saved(#[case] added: u64) {
    let context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    context.publish_bulk("S", 5, 10).await;
    let whole = context.back_up("S", "whole").await.directory;
    for removed in [2, 3] {
        context.delete_stream("S").await;
        context.restore(&whole, None).await;
        context.remove("S", removed).await;
        context.publish_bulk("S", added * (removed - 2), 10).await;
        context.run("backup account", if removed > 2 { 10 } else { 0 });
    }
    let content = context.content("S").await.messages;
    context.delete_stream("S").await;
    context.run("restore stream S --at latest", 0);
    assert_eq!(context.content("S").await.messages, content);
}

/// The list of its gaps is too long to request. A disk that has lost a deletion leaves all counts as they were.
#[rstest]
#[case::idle(0)]
#[case::with_new_messages(2)]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn counts_replace_a_long_list_of_gaps_only_until_a_restart(#[case] added: u64) {
    let context = RepoContext::new(TestContext::start_version(1, "2.15.1").await);
    context.create_stream("S", 1, &json!({})).await;
    context.publish_bulk("S", 5, 10).await;
    for _ in 0..101 {
        for _ in 0..1000 {
            context.client.publish("S.gap", "".into()).await.unwrap();
        }
        context.publish("S.gap", "").await;
    }
    context.publish("S.x", "after the gap").await;
    let purge = json!({ "filter": "S.gap" });
    context.api("STREAM.PURGE.S", &purge).await.unwrap();
    context.add_point();
    context.publish("S.x", "counted").await;
    assert_eq!(context.add_point()["snapshots"], json!([]));

    let node = context.cluster.node("n1");
    node.stop().await.unwrap();
    let disk = context.path("disk");
    node.copy_store(&StoreArea::All, &disk).await.unwrap();
    node.start().await.unwrap();
    context.wait_messages("S", 7).await;
    context.remove("S", 2).await;
    context.add_point_after_loss();
    node.kill().await.unwrap();
    node.replace_store(&StoreArea::All, &disk).await.unwrap();
    node.start().await.unwrap();
    context.wait_messages("S", 7).await;
    context.remove("S", 3).await;
    context.publish_bulk("S", added, 10).await;
    context.add_point_after_loss();
    context.run("repo export out --at latest", 0);
    let exported = context.lifeboat.home.path().join("out/S/stream.tar.s2");
    let sequences = read_archive(&exported).unwrap().messages.into_keys();
    assert_eq!(Vec::from_iter(sequences.take(4)), [1, 2, 4, 5]);
}

/// The restore changes only the creation time. Later, no job is left that would show the same history.
#[tokio::test]
#[ignore = "slow"]
async fn a_queue_that_was_restored_to_the_same_state_is_no_incident_later() {
    let context = RepoContext::new(TestContext::start_version(1, "2.10.26").await);
    let queue = json!({ "retention": "workqueue" });
    context.create_stream("S", 1, &queue).await;
    context.publish_bulk("S", 3, 10).await;
    let whole = context.back_up("S", "whole").await.directory;
    context.add_point();
    context.delete_stream("S").await;
    context.restore(&whole, None).await;
    let node = context.cluster.node("n1");
    node.restart().await.unwrap();
    context.wait_messages("S", 3).await;
    assert_eq!(context.add_point()["incidents"], json!([]));
    context.publish_bulk("S", 1, 10).await;
    for job in 1..=3 {
        context.remove("S", job).await;
    }
    assert_eq!(context.add_point()["incidents"], json!([]));
}

/// After an update between two restarts, this server reports the first of them as the creation of the stream.
#[tokio::test]
#[ignore = "slow"]
async fn a_consumer_shows_that_a_stream_with_a_new_creation_time_is_the_same() {
    let context = RepoContext::new(TestContext::start_version(1, "2.12.8").await);
    context
        .create_stream("S", 1, &json!({ "max_msgs": 3 }))
        .await;
    let (connection, node) = (&context.connection, context.cluster.node("n1"));
    // An unused consumer of all subjects would miss the evicted messages.
    let consumer = json!({ "durable_name": "c", "filter_subject": "S.other" });
    connection.create_consumer("S", &consumer).await.unwrap();
    context.publish_bulk("S", 3, 10).await;
    context.add_point();
    let mut before = connection.stream_info("S").await.unwrap();
    context.publish_bulk("S", 3, 10).await;
    node.restart().await.unwrap();
    before.config["description"] = json!("edited");
    context
        .connect()
        .await
        .update_stream("S", &before.config)
        .await
        .unwrap();
    node.restart().await.unwrap();
    let after = context.connect().await.stream_info("S").await.unwrap();
    assert_ne!(after.created, before.created);
    let findings = context.json("audit", 0)["findings"].to_string();
    assert!(!findings.contains("messages-gone"), "{findings}");
    assert_eq!(context.add_point()["incidents"], json!([]));
}

#[tokio::test]
async fn a_mirror_that_was_created_again_is_saved_with_its_new_subjects() {
    let context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    context.publish_bulk("S", 5, 10).await;
    let mut saved = None;
    for transforms in [json!([]), json!([{ "src": "S.>", "dest": "eu.>" }])] {
        let mirror = json!({ "name": "S", "subject_transforms": transforms });
        let config = json!({ "subjects": [], "mirror": mirror });
        context.create_stream("COPY", 1, &config).await;
        context.wait_messages("COPY", 5).await;
        assert_eq!(context.add_point()["incidents"], json!([]));
        saved = Some(context.content("COPY").await.messages);
        context.delete_stream("COPY").await;
    }
    context.run("restore stream COPY --at latest", 0);
    assert_eq!(Some(context.content("COPY").await.messages), saved);
}
