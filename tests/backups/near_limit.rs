//! Restores of a stream that loses its first message before the comparison.

use std::future::pending;
use std::sync::Once;

use lifeboat_engine::internal::backup::{BackupError, Progress, RestoreOptions, restore_stream};
use serde_json::json;
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use crate::support::context::{STREAM, TestContext};

/// Publishes when the comparison begins, and deletes the first message unless that has evicted it.
struct LateClient<'a> {
    context: &'a TestContext,
    turn: Once,
}

impl LateClient<'_> {
    async fn act(&self) {
        self.context.publish_bulk(STREAM, 1, 10_000).await;
        let info = self.context.connection.stream_info(STREAM).await.unwrap();
        if info.state.first_seq == 1 {
            let request = format!("STREAM.MSG.DELETE.{STREAM}");
            self.context
                .api(&request, &json!({ "seq": 1 }))
                .await
                .unwrap();
        }
    }
}

impl Progress for LateClient<'_> {
    fn phase(&self, name: &'static str, _total: Option<u64>) {
        if name == "comparing" {
            self.turn
                .call_once(|| block_in_place(|| Handle::current().block_on(self.act())));
        }
    }

    fn done(&self, _steps: u64) {}
}

async fn restore_with_limit(max_bytes: u64) -> BackupError {
    let context = TestContext::start(1).await;
    context
        .create_stream(STREAM, 1, &json!({ "max_bytes": max_bytes }))
        .await;
    context.publish_bulk(STREAM, 1, 95_000).await;
    context.publish_bulk(STREAM, 10, 10).await;
    let backup = context.back_up(STREAM, "backup").await.directory;
    context.delete_stream(STREAM).await;
    let client = LateClient {
        context: &context,
        turn: Once::new(),
    };
    let options = RestoreOptions::default();
    restore_stream(&context.connection, &backup, &options, &client, pending())
        .await
        .unwrap_err()
}

#[tokio::test(flavor = "multi_thread")]
async fn eviction_of_a_large_message_is_no_mismatch() {
    let error = restore_with_limit(100_000).await;
    assert!(
        matches!(error, BackupError::ComparisonIncomplete { .. }),
        "{error}"
    );
    assert!(error.to_string().contains("`max_bytes`"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_message_far_below_the_limit_is_a_mismatch() {
    let error = restore_with_limit(50_000_000).await;
    assert!(
        error
            .to_string()
            .contains("differs from its backup: message 1 is missing"),
        "{error}"
    );
}
