//! Runs the stages of a restore test in their order.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use futures_util::StreamExt as _;
use futures_util::future::LocalBoxFuture;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::account::{links, stream_name};
use super::backup_checks::{check_account, check_policy};
use super::backup_input::{BackupInput, StreamInput, file_name};
use super::check::{CheckResult, add_skipped_checks, combine};
use super::cluster::{TestCluster, check_free_space};
use super::error::RestoreTestError;
use super::mirror_flow::{RestoredStream, check_mirror_flow};
use super::record::{FORMAT, RestoreTest, StreamTest};
use super::settings::RestoreTestSettings;
use super::stream::{self, Attempt};
use super::usability::check_usability;
use crate::artifacts::RunDirectory;
use crate::model::TestResult;
use lifeboat_engine::internal::backup::{BackupSpan, Progress};
use lifeboat_model::internal::group_by_upstreams;

pub trait RestoreTestListener: Send + Sync {
    fn stage(&self, text: &str);
    fn begin(&self, streams: usize);
    fn stream(&self, name: &str) -> Arc<dyn Progress>;
    fn restored(&self, restore_test: &StreamTest);
}

/// Restores a backup on a temporary cluster and checks it. Errors of the restore are part of the result. If the
/// future is dropped, the cluster is stopped and its data deleted.
///
/// # Errors
/// [`RestoreTestError`] if the test cannot start, or if its result cannot be written.
pub fn run_restore_test<'a>(
    backup: &'a BackupInput,
    settings: &'a RestoreTestSettings,
    listener: &'a dyn RestoreTestListener,
) -> LocalBoxFuture<'a, Result<RestoreTest, RestoreTestError>> {
    Box::pin(async move {
        let label = format!(
            "backup-{}-{}",
            file_name(&backup.path),
            settings.server.version
        );
        // The directory is created first, so that the test does not run if its result cannot be written.
        let run = match &settings.run_directory {
            Some(directory) => RunDirectory::unowned(directory.clone()),
            None => RunDirectory::create(&settings.artifacts_root, &label)?,
        };
        let restore_test = execute(backup, settings, listener, run.path()).await?;
        restore_test.write()?;
        run.keep();
        Ok(restore_test)
    })
}

async fn execute(
    backup: &BackupInput,
    settings: &RestoreTestSettings,
    listener: &dyn RestoreTestListener,
    artifacts: &Path,
) -> Result<RestoreTest, RestoreTestError> {
    let (began, began_at) = (Instant::now(), OffsetDateTime::now_utc());
    let (mut streams, sample) = settings.sample.select(&backup.streams, settings.seed);
    for stream in &mut streams {
        stream.read_config_if_missing().await;
    }
    check_free_space(&streams, settings)?;
    listener.stage(&format!("starting {}", settings.server));
    let cluster = TestCluster::start(&streams, settings).await?;

    listener.begin(streams.len());
    let restore_start = Instant::now();
    let mut attempts = restore_all(&cluster, &streams, settings, listener).await;
    let restore_time = restore_start.elapsed();

    listener.stage("publishing and consuming");
    check_all_usable(&cluster, &streams, &backup.span, &mut attempts).await;
    let expiry = stream::check_expiry(&attempts);
    let stream_tests: Vec<StreamTest> = attempts
        .into_iter()
        .map(|attempt| {
            let mut stream_test = attempt.restore_test;
            add_skipped_checks(&mut stream_test.checks);
            stream_test.result = combine(&stream_test.checks);
            stream_test
        })
        .collect();
    let all_restored = stream_tests.iter().all(|stream| stream.restored);
    let recovery = all_restored.then_some(restore_time);
    let mut checks = check_account(backup);
    checks.extend(expiry);
    checks.extend(check_policy(
        settings.policy,
        &with_read_configs(&backup.streams, &streams),
        began_at,
        sample.is_some(),
        recovery,
    ));
    let mut restore_test = RestoreTest {
        format: FORMAT,
        lifeboat: Some(lifeboat_model::internal::release::version()),
        backup: backup
            .path
            .canonicalize()
            .unwrap_or_else(|_| backup.path.clone()),
        is_account: backup.is_account,
        taken_at: backup
            .taken_at()
            .and_then(|time| time.format(&Rfc3339).ok()),
        made_by: backup.server().map(ToString::to_string),
        server: settings.server.version.to_string(),
        server_sha256: settings.server.sha256.clone(),
        runtime: settings.runtime.to_string(),
        nodes: cluster.cluster.nodes().len(),
        server_config: cluster.config_usage.clone(),
        began_at: began_at.format(&Rfc3339).unwrap_or_default(),
        sample,
        live: None,
        result: TestResult::Inconclusive,
        checks,
        streams: stream_tests,
        recovery_seconds: recovery.map(|recovery| recovery.as_secs_f64()),
        elapsed_seconds: 0.0,
        artifacts: artifacts.to_owned(),
    };
    restore_test.update_result();
    if restore_test.result != TestResult::Pass {
        keep_logs(&cluster, artifacts, listener).await;
    }
    drop(cluster);
    restore_test.elapsed_seconds = began.elapsed().as_secs_f64();
    Ok(restore_test)
}

/// Returns all streams of the backup. Those in the sample include what was read from their archives.
fn with_read_configs(all: &[StreamInput], sample: &[StreamInput]) -> Vec<StreamInput> {
    all.iter()
        .map(|stream| {
            let mut sample = sample.iter();
            let read = sample.find(|read| read.path == stream.path);
            read.unwrap_or(stream).clone()
        })
        .collect()
}

/// Restores all streams. Upstreams are restored before the streams that mirror or source them.
async fn restore_all(
    cluster: &TestCluster,
    streams: &[StreamInput],
    settings: &RestoreTestSettings,
    listener: &dyn RestoreTestListener,
) -> Vec<Attempt> {
    let upstreams =
        |stream: &StreamInput| stream.links().into_iter().map(|one| one.upstream).collect();
    let groups = group_by_upstreams(
        streams
            .iter()
            .map(|one| (one.name.clone(), upstreams(one), one))
            .collect(),
    );
    let mut attempts = Vec::new();
    for group in groups {
        let restores = group.into_iter().map(|stream| async move {
            let progress = listener.stream(&stream.name);
            stream::restore(cluster, stream, settings, progress).await
        });
        let restores = futures_util::stream::iter(restores);
        let mut restores = restores.buffer_unordered(settings.jobs.max(1));
        while let Some(attempt) = restores.next().await {
            listener.restored(&attempt.restore_test);
            attempts.push(attempt);
        }
    }
    let mut missing_limits = cluster.restores.finish().await;
    for attempt in &mut attempts {
        if let Some(description) = missing_limits.remove(&attempt.restore_test.stream) {
            attempt.add_missing_limit(description);
        }
    }
    attempts.sort_by(|a, b| a.restore_test.stream.cmp(&b.restore_test.stream));
    attempts
}

/// Checks that all restored streams work. Messages are published to a stream itself and to its upstreams.
async fn check_all_usable(
    cluster: &TestCluster,
    streams: &[StreamInput],
    span: &BackupSpan,
    attempts: &mut [Attempt],
) {
    let restored: Vec<RestoredStream> = attempts
        .iter()
        .filter(|attempt| attempt.restore_test.restored)
        .filter_map(|attempt| {
            let input = streams
                .iter()
                .find(|one| one.name == attempt.restore_test.stream)?;
            Some(RestoredStream {
                label: input.name.clone(),
                name: stream_name(&input.name).to_owned(),
                connection: cluster.connection_of(input).clone(),
                links: links(input.account.as_deref(), attempt.config.as_ref()?),
                config: attempt.config.clone()?,
                last_sequence: attempt.restore_test.last_sequence,
                backup: attempt.backup.clone()?,
            })
        })
        .collect();
    for attempt in attempts {
        let name = &attempt.restore_test.stream;
        let Some(stream) = restored.iter().find(|stream| stream.label == *name) else {
            continue;
        };
        let flow = check_mirror_flow(stream, &restored, span).await;
        let usability = check_usability(&stream.connection, &stream.name, &stream.config).await;
        // Clients cannot publish to a mirror, so only its upstream counts. Otherwise the worse result counts.
        let check = match flow {
            Some(flow)
                if usability.result == CheckResult::NotApplicable
                    || combine([&flow, &usability]) != combine([&usability]) =>
            {
                flow
            }
            Some(_) | None => usability,
        };
        attempt.restore_test.checks.push(check);
    }
}

async fn keep_logs(cluster: &TestCluster, artifacts: &Path, listener: &dyn RestoreTestListener) {
    let target = artifacts.join("nodes");
    if let Err(error) = cluster.cluster.copy_artifacts(&target).await {
        listener.stage(&format!("cannot copy all server logs: {error}"));
    }
}
