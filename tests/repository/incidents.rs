//! A disaster never displaces the good backup.

use lifeboat_wait::{Probe, until};
use rstest::rstest;
use serde_json::json;

use super::context::RepoContext;
use crate::support::context::TIMEOUT;

#[derive(Debug, Clone, Copy)]
enum Disaster {
    Deleted,
    Empty,
    /// The new stream has more messages than the old one.
    Refilled,
    /// An older backup was restored, and new messages have reused its sequences.
    RolledBack,
    Purged,
}

#[rstest]
#[case::deleted(Disaster::Deleted)]
#[case::empty(Disaster::Empty)]
#[case::refilled(Disaster::Refilled)]
#[case::rolled_back(Disaster::RolledBack)]
#[case::purged(Disaster::Purged)]
#[tokio::test]
async fn the_point_before_is_kept_and_has_to_be_chosen(#[case] disaster: Disaster) {
    let context = RepoContext::start(1).await;
    for stream in ["S", "OTHER"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 5, 10).await;
    }
    context.add_point();
    context.publish_bulk("S", 5, 20).await;
    context.add_point();
    let good = context.content("S").await;

    if !matches!(disaster, Disaster::Purged) {
        context.delete_stream("S").await;
    }
    match disaster {
        Disaster::Deleted => {}
        Disaster::Purged => drop(context.api("STREAM.PURGE.S", &json!({})).await.unwrap()),
        Disaster::Empty | Disaster::Refilled => context.create_stream("S", 1, &json!({})).await,
        Disaster::RolledBack => drop(context.json("restore stream S --at 1", 0)),
    }
    if matches!(disaster, Disaster::Refilled | Disaster::RolledBack) {
        context.publish_bulk("S", 15, 30).await;
    }
    let result = context.add_point_after_loss();
    assert_eq!(result["incidents"][0]["point_before"], 2, "{result}");
    assert!(result["warnings"][0].as_str().unwrap().starts_with("S "));
    assert_eq!(context.add_point()["warnings"], json!([]));
    context.run("repo prune --keep 0s", 0);
    assert_eq!(context.numbers(), [2, 4]);
    assert_eq!(
        context.add_point()["incidents"].as_array().unwrap().len(),
        1
    );

    assert!(
        context
            .run("restore test", 0)
            .stdout
            .contains("15 messages")
    );
    for line in ["restore account", "restore stream S", "repo export out"] {
        let refused = context.run(line, 15);
        assert!(
            refused.stderr.contains("point 2 has it with 10 messages"),
            "{}",
            refused.stderr
        );
    }
    context.run("repo export other --include OTHER", 0);
    context.run("repo export latest --at latest", 0);
    let streams = &context.json("repo export good --at last-good", 0)["point"]["streams"];
    assert_eq!(
        [&streams["S"]["messages"], &streams["OTHER"]["messages"]],
        [10, 5]
    );
    assert!(
        context
            .run("audit --fail-on warning", 10)
            .stdout
            .contains("-gone S: ")
    );
    context.run("restore stream S --at last-good --if-exists replace", 0);
    assert_eq!(context.content("S").await, good);

    context.run("repo prune --keep 0s --forget S --dry-run", 0);
    context.run("repo export refused", 15);
    context.add_point();
    context.run("repo export recovered", 0);
    context.run("repo prune --forget S", 0);
    assert_eq!(
        context.json("repo list --stream S", 0)["stream"]["messages"]["2"],
        10
    );
    context.run("repo prune --keep 0s", 0);
    assert_eq!(context.numbers(), [6]);
    assert_eq!(context.objects("data/*/*").len(), 2);
    context.delete_stream("S").await;
    context.run("restore stream S", 0);
    assert_eq!(context.content("S").await, good);
}

#[tokio::test]
async fn a_purge_is_undone_and_the_backups_continue() {
    let context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    context.publish_bulk("S", 5, 10).await;
    context.add_point();
    context.connection.purge_stream("S", 2).await.unwrap();
    assert_eq!(
        context.add_point_after_loss()["incidents"][0]["lost_messages"],
        3
    );
    let dry_run = "restore stream S --at last-good --if-exists replace --dry-run";
    let plan = context.run(dry_run, 0).stderr;
    assert!(plan.contains("to undo: S lost 3"), "{plan}");
    context.run("restore stream S --at 1 --if-exists replace", 0);
    let result = context.add_point();
    assert_eq!(result["point"]["added_messages"], 5);
    assert_eq!(result["incidents"], json!([]), "{result}");
    context.run("audit", 0);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_writer_follows_streams_through_restarts_and_a_wipe() {
    let context = RepoContext::start(1).await;
    let mut writer = context.follow("100ms");
    context.create_stream("S", 1, &json!({})).await;
    context.publish_bulk("S", 5, 10).await;
    // On some servers, this changes the creation time at the next start.
    let config = json!({ "name": "S", "subjects": ["S.>"], "description": "updated" });
    context
        .connection
        .update_stream("S", &config)
        .await
        .unwrap();
    context.wait_current().await;
    let point = context.metric("point");
    // The verification that follows the last point ends beside the rounds.
    let is_idle = until(TIMEOUT, || async {
        let requests = context.metric("requests");
        for _ in 0..3 {
            context.wait_current().await;
        }
        if context.metric("requests") == requests {
            Probe::Ready(())
        } else {
            Probe::Pending(format!("further requests after {requests:?}"))
        }
    });
    is_idle.await.unwrap();
    assert_eq!(context.metric("point"), point);

    let node = context.cluster.node("n1");
    node.stop().await.unwrap();
    node.start().await.unwrap();
    context.wait_messages("S", 5).await;
    context.wait_current().await;
    assert_eq!(context.metric("incidents"), Some(0.0));
    let good = context.content("S").await;

    node.kill().await.unwrap();
    node.wipe().await.unwrap();
    node.start().await.unwrap();
    context.wait_metric("incidents", 1.0).await;
    let before = context.json("repo list", 0)["incidents"][0]["point_before"].clone();
    context.run(&format!("restore account --at {before}"), 0);
    assert_eq!(context.content("S").await, good);

    context.wait_current().await;
    let id = rustix::process::Pid::from_child(&writer.0);
    rustix::process::kill_process(id, rustix::process::Signal::TERM).unwrap();
    assert_eq!(writer.0.wait().unwrap().code(), Some(0));
    assert_eq!(context.lifeboat.leftovers(), [""; 0]);
}

#[tokio::test]
#[ignore = "slow"]
async fn an_unavailable_stream_keeps_its_state_and_stops_no_other() {
    let context = RepoContext::start(3).await;
    for (stream, replicas) in [("ONE", 1), ("THREE", 3)] {
        context.create_stream(stream, replicas, &json!({})).await;
        context.publish_bulk(stream, 5, 10).await;
    }
    let _writer = context.follow("200ms");
    context.wait_current().await;
    let holder = context.connection.stream_info("ONE").await.unwrap();
    context
        .cluster
        .node(holder.leader().unwrap())
        .stop()
        .await
        .unwrap();
    context.wait_metric("missing", 1.0).await;
    context.wait_messages("THREE", 5).await;
    context.publish_bulk("THREE", 5, 10).await;
    context.wait_current().await;
    let exported = context.json("repo export account", 12);
    let streams = &exported["point"]["streams"];
    assert_eq!(
        (&streams["ONE"]["messages"], &streams["THREE"]["messages"]),
        (&json!(5), &json!(10))
    );
    assert!(
        exported["missing"][0]
            .as_str()
            .unwrap()
            .starts_with("stream ONE is from"),
        "{exported}"
    );
    assert_eq!(context.metric("incidents"), Some(0.0));
}

#[tokio::test]
async fn a_small_loss_keeps_its_point_and_stops_no_export() {
    let context = RepoContext::start(1).await;
    context
        .create_stream("S", 1, &json!({ "max_msgs": 10 }))
        .await;
    let consumer = json!({ "durable_name": "billing", "ack_policy": "explicit" });
    context
        .connection
        .create_consumer("S", &consumer)
        .await
        .unwrap();
    for _ in 0..2 {
        context.publish_bulk("S", 8, 10).await;
        context.consume("S", "billing", 8, |_| true).await;
        assert_eq!(context.add_point()["incidents"], json!([]));
    }
    context.remove("S", 10).await;
    assert_eq!(
        context.json("backup account --allow-deletions S", 0)["incidents"],
        json!([])
    );
    context.remove("S", 11).await;
    context
        .api("CONSUMER.DELETE.S.billing", &json!({}))
        .await
        .unwrap();
    let incident = &context.add_point_after_loss()["incidents"][0];
    assert_eq!(
        [&incident["lost_messages"], &incident["lost_consumers"]],
        [&json!(1), &json!(["billing"])]
    );
    context.run("repo prune --keep 0s", 0);
    assert_eq!(context.numbers(), [3, 4]);
    let warned = context.run("repo export newest", 12).stderr;
    assert!(
        warned.contains("S lost 1 message") && warned.contains("consumer S/billing was deleted"),
        "{warned}"
    );
}

#[tokio::test]
async fn a_stream_and_an_erased_message_can_leave_the_repository() {
    let context = RepoContext::start(1).await;
    for stream in ["S", "OLD"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 5, 10).await;
    }
    context.add_point();
    context.remove("S", 2).await;
    context.add_point_after_loss();
    context.run("repo prune --drop OLD", 15);
    context.run("repo prune --drop-history S", 2);
    context.run("backup stream S --full", 0);
    context.run("repo prune --drop OLD --drop-history S --dry-run", 0);
    assert_eq!(context.objects("data/*/*").len(), 4);
    let pruned = context.json("repo prune --drop OLD --drop-history S", 0);
    assert_eq!(pruned["incidents"], json!([]));
    assert_eq!(
        context.objects("data/*/*"),
        context.objects("data/S/000000000003-*")
    );
    context.run("repo verify", 0);
    context.run("restore stream S --at 1 --rename T", 2);
    assert_eq!(context.add_point()["snapshots"], json!(["OLD"]));
    let streams = &context.json("repo export all", 0)["point"]["streams"];
    assert_eq!(
        [&streams["S"]["messages"], &streams["OLD"]["messages"]],
        [4, 5]
    );
}

#[tokio::test]
async fn a_prune_keeps_the_old_points_if_the_newest_is_damaged() {
    let context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    for _ in 0..2 {
        context.publish_bulk("S", 5, 10).await;
        context.add_point();
    }
    let part = context.objects("data/S/*").remove(1);
    let size = std::fs::read(&part).unwrap().len();
    std::fs::write(part, vec![0; size]).unwrap();
    context.run("repo prune --keep 0s", 13);
    assert_eq!(context.numbers(), [1, 2]);
}

#[tokio::test]
#[ignore = "slow"]
async fn another_account_is_refused_until_it_is_adopted() {
    let own = RepoContext::start(1).await;
    let mut other = RepoContext::start(3).await;
    other.location.clone_from(&own.location);
    for context in [&own, &other] {
        context.create_stream("S", 1, &json!({})).await;
        context.publish_bulk("S", 5, 10).await;
    }
    assert_eq!(own.add_point()["warnings"], json!([]));
    for line in [
        "backup account",
        "backup stream S",
        "backup account --every 1s",
    ] {
        assert!(other.run(line, 15).stderr.contains("--adopt-account"));
    }
    assert!(
        other
            .run("audit", 10)
            .stdout
            .contains("this is another account")
    );
    let plan = other
        .run("restore stream S --if-exists replace --dry-run", 0)
        .stdout;
    assert!(
        plan.contains("on a single server; the target is account"),
        "{plan}"
    );
    other.run("backup account --adopt-account", 10);
    other.add_point();
    own.run("backup account", 15);
}

#[tokio::test]
async fn new_values_of_one_key_hide_no_purge_of_the_others() {
    let context = RepoContext::start(1).await;
    let config =
        json!({ "max_msgs_per_subject": 1, "allow_rollup_hdrs": true, "allow_msg_ttl": true });
    context.create_stream("S", 1, &config).await;
    for _ in 0..2 {
        for key in 0..10 {
            context.publish(&format!("S.{key}"), "value").await;
        }
        assert_eq!(context.add_point()["incidents"], json!([]));
    }
    context.api("STREAM.PURGE.S", &json!({})).await.unwrap();
    context.publish_bulk("S", 30, 10).await;
    assert!(
        context
            .run("audit", 10)
            .stdout
            .contains("lacks at least 10 messages")
    );
    assert_eq!(
        context.add_point_after_loss()["incidents"][0]["kind"],
        "emptied"
    );
    context.run("backup stream S --full", 0);
    context.run("repo prune --drop-history S", 15);
    context.run("repo prune --drop-history S --forget S", 0);
}

#[tokio::test]
#[ignore = "slow"]
async fn elections_in_a_restored_stream_are_no_incident() {
    let context = RepoContext::start(3).await;
    context
        .create_stream("S", 3, &json!({ "max_msgs": 2 }))
        .await;
    context.publish_bulk("S", 3, 10).await;
    let _saved = context.call_backup("S", &context.path("b")).expect_code(0);
    let _restored =
        (context.call_restore(&context.path("b"), &["--if-exists", "replace"])).expect_code(0);
    for _ in 0..3 {
        context.publish_bulk("S", 3, 10).await;
        assert_eq!(context.add_point()["incidents"], json!([]));
        context
            .api("STREAM.LEADER.STEPDOWN.S", &json!({}))
            .await
            .unwrap();
        context.wait_messages("S", 2).await;
    }
}

#[rstest]
#[tokio::test]
async fn a_purged_queue_is_an_incident_and_a_finished_one_is_not(
    #[values("workqueue", "interest")] retention: &str,
) {
    let context = RepoContext::start(1).await;
    let fields = json!({ "retention": retention });
    context.create_stream("S", 1, &fields).await;
    let worker = json!({ "durable_name": "worker", "ack_policy": "explicit" });
    let created = context.connection.create_consumer("S", &worker).await;
    created.unwrap();
    context.publish_bulk("S", 30, 10).await;
    context.add_point();
    context.consume("S", "worker", 30, |_| true).await;
    context.wait_messages("S", 0).await;
    context.publish_bulk("S", 30, 10).await;
    assert_eq!(context.add_point()["incidents"], json!([]));

    context.consume("S", "worker", 10, |_| true).await;
    context.api("STREAM.PURGE.S", &json!({})).await.unwrap();
    let audit = context.run("audit --fail-on warning", 10).stdout;
    assert!(audit.contains("lost at least 20 messages"), "{audit}");
    assert_eq!(
        context.add_point_after_loss()["incidents"][0]["lost_messages"],
        20
    );
    context.run("repo prune --keep 0s", 0);
    context.run("restore stream S --at last-good --if-exists replace", 0);
    assert_eq!(context.content("S").await.messages.len(), 30);
}

#[tokio::test]
async fn mirrors_go_back_with_their_upstream_and_sources_are_announced() {
    let context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    let copies = [
        (
            "MIRROR",
            json!({ "subjects": [], "mirror": { "name": "S" } }),
        ),
        (
            "SECOND",
            json!({ "subjects": [], "mirror": { "name": "MIRROR" } }),
        ),
        (
            "ALL",
            json!({ "subjects": [], "sources": [{ "name": "S" }] }),
        ),
    ];
    for (name, fields) in &copies {
        context.create_stream(name, 1, fields).await;
    }
    for messages in [5, 10] {
        context.api("STREAM.PURGE.S", &json!({})).await.unwrap();
        context.publish_bulk("S", 5, 10).await;
        for (name, _) in &copies {
            context.wait_messages(name, messages).await;
        }
        context.run("backup account", if messages > 5 { 10 } else { 0 });
    }
    let streams = &context.json("repo export good --at last-good", 0)["point"]["streams"];
    let ends = ["S", "MIRROR", "SECOND", "ALL"].map(|name| &streams[name]["last_sequence"]);
    assert_eq!(ends, [5, 5, 5, 10]);
    let line = "restore account --at last-good --if-exists replace --dry-run";
    let plan = context.run(line, 12).stdout;
    let harm = "it has copied S up to sequence 10, but that stream ends at 5";
    assert_eq!(plan.matches(harm).count(), 1, "{plan}");
}
