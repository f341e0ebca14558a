//! Stores of servers that crashed while they replaced a configuration. The tests replay the writes of 2.15.4 with the files of
//! two real servers.

use std::fs;
use std::path::{Path, PathBuf};

use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_archive::internal::{Archive, Level};
use lifeboat_harness::{Cluster, StoreArea};
use rstest::rstest;
use serde_json::json;

use crate::support::context::{STREAM, TestContext};
use crate::support::{Called, Lifeboat};

const KEY: &str = "s3cret";

/// Creates a stream and a consumer with a description. Returns the stream's directory in a copy of the store.
async fn create_store(parent: &Path, description: &str, key: Option<&str>) -> PathBuf {
    let mut builder = Cluster::builder().nodes(1);
    if let Some(key) = key {
        builder = builder.encrypted_at_rest(key);
    }
    let context = TestContext::launch(builder).await;
    context
        .create_stream(STREAM, 1, &json!({ "description": description }))
        .await;
    let consumer =
        json!({ "durable_name": "billing", "ack_policy": "explicit", "description": description });
    context
        .connection
        .create_consumer(STREAM, &consumer)
        .await
        .unwrap();
    context.publish_bulk(STREAM, 5, 10).await;
    let node = context.cluster.node("n1");
    node.stop().await.unwrap();
    let copy = parent.join(description);
    assert!(node.copy_store(&StoreArea::All, &copy).await.unwrap());
    let account = &context.cluster.credentials().account;
    copy.join(format!("jetstream/{account}/streams/{STREAM}"))
}

/// Checks that the store is intact, and that its stream and its consumer have a description.
#[track_caller]
fn expect_description(store: &Path, description: &str) {
    let lifeboat = Lifeboat::new();
    let call = |arguments: &[&str]| {
        let mut command = lifeboat.command(arguments);
        command
            .arg(store)
            .arg("--json")
            .env("LIFEBOAT_STORE_KEY", KEY);
        Called::from(command.output().unwrap())
            .expect_code(0)
            .json()
    };
    call(&["verify"]);
    assert_eq!(call(&["info"])["config"]["description"], description);
    let report = call(&["salvage", "--out", "saved"]);
    let saved = lifeboat
        .home
        .path()
        .join(report["streams"][0]["directory"].as_str().unwrap());
    let backup = BackupFiles::open(&saved).unwrap();
    let scan = Archive::open(&backup.archive_path)
        .unwrap()
        .scan(Level::Content)
        .unwrap();
    assert_eq!(report["streams"][0]["messages"], 5);
    assert_eq!(scan.consumers[0].config["description"], description);
}

#[rstest]
#[case::plain(None, None)]
#[case::first_key(None, Some(KEY))]
#[case::other_key(Some(KEY), Some(KEY))]
#[tokio::test]
async fn checksum_selects_the_configuration(
    #[case] old_key: Option<&str>,
    #[case] new_key: Option<&str>,
) {
    let parent = tempfile::tempdir().unwrap();
    let store = create_store(parent.path(), "old", old_key).await;
    let updated = create_store(parent.path(), "new", new_key).await;
    let owners = ["", "obs/billing"];
    let write = |from: &str, to: &str| {
        for owner in owners {
            fs::copy(updated.join(owner).join(from), store.join(owner).join(to)).unwrap();
        }
    };
    let remove = |name: &str| {
        for owner in owners {
            fs::remove_file(store.join(owner).join(name)).unwrap();
        }
    };
    if new_key.is_some() {
        write("meta.key", "meta.key.new");
        expect_description(&store, "old");
    }
    write("meta.inf", "meta.inf.new");
    expect_description(&store, "old");
    write("meta.sum", "meta.sum");
    expect_description(&store, "new");
    // A new stream or consumer has no earlier configuration.
    remove("meta.inf");
    expect_description(&store, "new");
    write("meta.inf", "meta.inf");
    remove("meta.inf.new");
    expect_description(&store, "new");
}
