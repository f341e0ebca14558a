//! Interrupted backups and restores leave no partial files or streams.

use std::future::pending;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use lifeboat_archive::internal::offline::{BackupFiles, VerifyResult, verify};
use lifeboat_archive::internal::{ArchiveFormat, Level};
use lifeboat_engine::internal::backup::{
    BackupError, BackupOptions, BackupSummary, Progress, RestoreOptions, back_up_stream,
    restore_stream,
};
use lifeboat_wait::{Probe, until};
use rstest::rstest;
use serde_json::json;
use tokio::sync::Notify;

use crate::support::context::{STREAM, TIMEOUT, TestContext};
use crate::support::entries;

/// The number and size of the messages: 64 MiB, four times the window of a server. So a transfer cannot end before the
/// test task runs again.
const BULK: (u64, usize) = (512, 128 << 10);

/// Notifies after the first chunk of a phase.
struct FirstChunk {
    phase: &'static str,
    is_active: AtomicBool,
    arrived: Notify,
}

impl FirstChunk {
    fn of(phase: &'static str) -> Self {
        Self {
            phase,
            is_active: AtomicBool::new(false),
            arrived: Notify::new(),
        }
    }
}

impl Progress for FirstChunk {
    fn phase(&self, name: &'static str, _total: Option<u64>) {
        self.is_active.store(name == self.phase, Ordering::Relaxed);
    }

    fn done(&self, _steps: u64) {
        if self.is_active.load(Ordering::Relaxed) {
            self.arrived.notify_one();
        }
    }
}

/// Starts a standalone server with a large stream.
async fn start_with_large_stream() -> TestContext {
    let context = TestContext::start(1).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, BULK.0, BULK.1).await;
    context
}

/// Runs a backup until its first chunk. It continues when the returned future is awaited.
async fn begin_backup<'a>(
    context: &'a TestContext,
    target: &'a Path,
) -> impl Future<Output = Result<BackupSummary, BackupError>> {
    let first = Arc::new(FirstChunk::of("receiving"));
    let options = BackupOptions::default();
    let mut backup = back_up_stream(&context.connection, STREAM, target, options, first.clone());
    tokio::select! {
        biased;
        () = first.arrived.notified() => {}
        result = &mut backup => panic!("ended too early: {result:?}"),
    }
    backup
}

/// Backs up the stream. Retries while the server still runs the previous snapshot.
async fn retry_backup(context: &TestContext) -> PathBuf {
    let target = context.path("retried");
    until(TIMEOUT, || async {
        let options = BackupOptions::default();
        match back_up_stream(&context.connection, STREAM, &target, options, Arc::new(())).await {
            Ok(summary) => Probe::Ready(summary.directory),
            Err(error) => Probe::Pending(error.to_string()),
        }
    })
    .await
    .unwrap()
}

#[tokio::test]
#[ignore = "slow"]
async fn a_dropped_backup_removes_its_files() {
    let context = start_with_large_stream().await;
    {
        let target = context.path("backup");
        let _backup = begin_backup(&context, &target).await;
        let [partial] = &entries(context.directory.path())[..] else {
            panic!("expected one partial backup");
        };
        assert!(partial.starts_with(".lifeboat-partial."), "{partial}");
    }
    assert_eq!(entries(context.directory.path()), [""; 0]);
    retry_backup(&context).await;
    assert_eq!(entries(context.directory.path()), ["retried"]);
}

/// The server sends no error when a stream is deleted during its snapshot.
#[tokio::test]
#[ignore = "slow"]
async fn a_backup_fails_if_its_stream_is_deleted() {
    let context = start_with_large_stream().await;
    let target = context.path("backup");
    let backup = begin_backup(&context, &target).await;
    // No chunks are acknowledged in the meantime, so the server has not sent most of them.
    context.delete_stream(STREAM).await;
    let error = backup.await.unwrap_err();
    assert!(
        matches!(&error, BackupError::StreamDeleted { .. }),
        "{error:?}"
    );
    assert_eq!(entries(context.directory.path()), [""; 0]);
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn a_backup_reports_messages_that_were_purged_meanwhile(
    #[values("2.15.1", "2.14.6", "2.12.8")] version: &str,
) {
    let context = TestContext::start_version(1, version).await;
    context.create_stream(STREAM, 1, &json!({})).await;
    context.publish_bulk(STREAM, BULK.0, BULK.1).await;
    let target = context.path("backup");
    let backup = begin_backup(&context, &target).await;
    context
        .api(&format!("STREAM.PURGE.{STREAM}"), &json!({}))
        .await
        .unwrap();
    let summary = backup.await.unwrap();
    let manifest = &summary.manifest;
    // Servers up to 2.14 abort the snapshot, and the next one is of an empty stream.
    let (min_attempts, messages) = match context.format() {
        ArchiveFormat::Message => (1, BULK.0),
        ArchiveFormat::Block => (2, 0),
    };
    assert!(summary.attempts >= min_attempts, "{version}: {summary:?}");
    assert_eq!(
        manifest.messages + manifest.removed_meanwhile,
        messages,
        "{version}"
    );
    let files = BackupFiles::open(&target).unwrap();
    let report = verify(&files, Level::Content, None).unwrap();
    assert_eq!(report.result, VerifyResult::Sound, "{version}: {report:?}");
}

/// The server sends neither the old value, which it has evicted, nor the new one, which is newer than the snapshot.
#[tokio::test]
#[ignore = "slow"]
async fn a_backup_has_the_keys_that_are_updated_meanwhile() {
    let context = TestContext::start_version(1, "2.15.1").await;
    let config = json!({ "max_msgs_per_subject": 1 });
    context.create_stream(STREAM, 1, &config).await;
    let put = async |key: u64| {
        // Random, so that compression does not shorten the transfer.
        let mut value = vec![0; BULK.1];
        fastrand::Rng::with_seed(key).fill(&mut value);
        let subject = format!("{STREAM}.{key}");
        context.client.request(subject, value.into()).await.unwrap();
    };
    for key in 1..=BULK.0 {
        put(key).await;
    }
    let target = context.path("backup");
    let backup = begin_backup(&context, &target).await;
    put(BULK.0 - 1).await;
    let summary = backup.await.unwrap();
    assert_eq!(summary.manifest.messages, BULK.0);
    let notes = summary.notes.sentences().join("\n");
    assert!(notes.contains("was completed"), "{notes}");
}

/// A dropped restore cannot clean up. Its name may be reserved until the stream is deleted.
#[tokio::test]
#[ignore = "slow"]
async fn a_dropped_restore_can_be_repeated_after_a_deletion() {
    let context = start_with_large_stream().await;
    let before = context.connection.stream_info(STREAM).await.unwrap().state;
    let backup = retry_backup(&context).await;
    context.delete_stream(STREAM).await;
    let options = RestoreOptions::default();
    {
        let first = FirstChunk::of("sending");
        let mut restore = pin!(restore_stream(
            &context.connection,
            &backup,
            &options,
            &first,
            pending()
        ));
        tokio::select! {
            biased;
            () = first.arrived.notified() => {}
            result = &mut restore => panic!("ended too early: {result:?}"),
        }
    }
    // The server creates the stream only after the last chunk.
    assert!(context.is_name_free(STREAM).await);
    context.delete_stream(STREAM).await;
    let restored = restore_stream(&context.connection, &backup, &options, &(), pending())
        .await
        .unwrap();
    assert_eq!(restored.messages, before.messages);
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn a_stopped_restore_deletes_its_stream(#[values(1, 3)] nodes: usize) {
    let context = TestContext::start(nodes).await;
    context.create_stream(STREAM, nodes, &json!({})).await;
    context.publish_bulk(STREAM, BULK.0, BULK.1).await;
    let backup = retry_backup(&context).await;
    context.delete_stream(STREAM).await;
    let first = FirstChunk::of("sending");
    let stop = first.arrived.notified();
    let options = RestoreOptions::default();
    let result = restore_stream(&context.connection, &backup, &options, &first, stop).await;
    assert!(
        matches!(result, Err(BackupError::Interrupted)),
        "{result:?}"
    );
    assert!(context.is_name_free(STREAM).await);
    let restored = restore_stream(&context.connection, &backup, &options, &(), pending()).await;
    assert_eq!(restored.unwrap().messages, BULK.0);
}

/// Delays the first chunk of a restore until the server has aborted it.
#[derive(Default)]
struct StalledOnce {
    is_sending: AtomicBool,
    uploads: AtomicUsize,
}

impl Progress for StalledOnce {
    fn phase(&self, name: &'static str, _total: Option<u64>) {
        self.is_sending.store(name == "sending", Ordering::Relaxed);
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "this function is not async, and the server aborts without a sign"
    )]
    fn done(&self, _steps: u64) {
        if self.is_sending.swap(false, Ordering::Relaxed)
            && self.uploads.fetch_add(1, Ordering::Relaxed) == 0
        {
            std::thread::sleep(Duration::from_secs(7));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_restore_is_repeated_after_the_server_aborted_it() {
    let context = start_with_large_stream().await;
    let backup = context.back_up(STREAM, "backup").await.directory;
    context.delete_stream(STREAM).await;
    let (options, progress) = (RestoreOptions::default(), StalledOnce::default());
    let restoring = restore_stream(&context.connection, &backup, &options, &progress, pending());
    assert_eq!(restoring.await.unwrap().messages, BULK.0);
    assert_eq!(progress.uploads.load(Ordering::Relaxed), 2);
}
