//! Backups and restores that are killed at random moments. `LIFEBOAT_KILLS` is the number of attempts.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use lifeboat_archive::internal::Level;
use lifeboat_archive::internal::offline::{
    AccountFiles, BackupFiles, VerifyResult, verify, verify_account,
};
use lifeboat_wait::{Probe, pause_for, until};
use rstest::rstest;
use serde_json::json;

use crate::support::context::{STREAM, StreamContent, TIMEOUT, TestContext, log};
use crate::support::{Lifeboat, entries};

/// Returns the number of attempts.
fn attempts(default: usize) -> usize {
    let requested = std::env::var("LIFEBOAT_KILLS").ok();
    requested
        .and_then(|text| text.parse().ok())
        .unwrap_or(default)
}

fn start(context: &TestContext, lifeboat: &Lifeboat, arguments: &[&str]) -> Child {
    let connect = context.connect_arguments();
    let connect: Vec<&str> = connect.iter().map(String::as_str).collect();
    lifeboat
        .command(&[arguments, &connect].concat())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

fn signal(child: &Child, name: &str) {
    let sent = Command::new("kill")
        .args([name, &child.id().to_string()])
        .status();
    assert!(sent.unwrap().success());
}

/// Waits for a random part of this time, or a little longer.
async fn random_pause(random: &mut fastrand::Rng, elapsed: Duration) {
    pause_for(elapsed.mul_f64(random.f64() * 1.1)).await;
}

/// Checks that every directory is either a sound backup, or has a temporary name and counts as damaged. Deletes them,
/// and returns the number of sound ones.
fn check_backups(directory: &Path) -> usize {
    let mut complete = 0;
    for name in entries(directory) {
        let path = directory.join(&name);
        let (result, sealed) = if AccountFiles::is_account(&path) {
            let files = AccountFiles::open(&path).unwrap();
            let report = verify_account(&files, Level::Content, None).unwrap();
            (report.result, report.sealed)
        } else {
            match BackupFiles::open(&path) {
                Ok(files) => {
                    let report = verify(&files, Level::Content, None).unwrap();
                    (report.result, report.sealed)
                }
                // The directory does not have all files of a backup yet.
                Err(_) => (VerifyResult::Damaged, false),
            }
        };
        if name.starts_with(".lifeboat-partial") {
            assert_eq!(result, VerifyResult::Damaged, "{name}");
        } else {
            assert_eq!((result, sealed), (VerifyResult::Sound, true), "{name}");
            complete += 1;
        }
        fs::remove_dir_all(&path).unwrap();
    }
    complete
}

async fn kill_backups(context: &TestContext, arguments: &[&str], count: usize, seed: u64) {
    let lifeboat = Lifeboat::new();
    let mut random = fastrand::Rng::with_seed(seed);
    let began = Instant::now();
    let mut child = start(context, &lifeboat, arguments);
    assert!(child.wait().unwrap().success());
    let elapsed = began.elapsed();
    assert_eq!(check_backups(context.directory.path()), 1);
    let mut complete = 0;
    for _ in 0..count {
        let mut child = start(context, &lifeboat, arguments);
        random_pause(&mut random, elapsed).await;
        child.kill().unwrap();
        child.wait().unwrap();
        complete += check_backups(context.directory.path());
    }
    log(&format!(
        "{arguments:?}: {complete} of {count} ended before they were killed"
    ));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_killed_stream_backup_counts_as_damaged() {
    let context = TestContext::start(1).await;
    context.create_sample_stream(1, &json!({})).await;
    context.publish_bulk(STREAM, 300, 100 << 10).await;
    let target = context.path("backup");
    let arguments = ["backup", "stream", STREAM, target.to_str().unwrap()];
    kill_backups(&context, &arguments, attempts(15), 1).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_killed_account_backup_counts_as_damaged() {
    let context = TestContext::start_version(1, "2.14.6").await;
    for stream in ["A", "B", "C", "D"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 50, 100 << 10).await;
    }
    let target = context.path("account");
    let arguments = ["backup", "account", target.to_str().unwrap()];
    kill_backups(&context, &arguments, attempts(10), 2).await;
}

/// How a restore is interrupted.
#[derive(Debug, Clone, Copy)]
enum Interruption {
    ClientInterrupted,
    ClientKilled,
    ClientStalled,
    ServerKilled,
}

/// Waits until the stream does not exist or is complete. After the client was killed, a partial stream with a restore
/// marker is allowed, too.
async fn wait_for_cleanup(
    context: &TestContext,
    before: &StreamContent,
    interruption: Interruption,
) {
    until(TIMEOUT, || async {
        match context.connection.stream_info(STREAM).await {
            Err(error) if error.is_stream_not_found() => {}
            Ok(info) => {
                let is_marked = info.config["metadata"].get("lifeboat-restoring").is_some();
                let is_complete = info.state.messages == before.state.messages;
                let is_expected = is_complete
                    || (is_marked && matches!(interruption, Interruption::ClientKilled));
                if is_expected {
                    return Probe::Ready(());
                }
                return Probe::Pending(format!(
                    "{interruption:?}: {:?} {}",
                    info.state, info.config
                ));
            }
            other => return Probe::Pending(format!("{interruption:?}: {other:?}")),
        }
        match context.connection.stream_names().await {
            Ok(names) if names.is_empty() => Probe::Ready(()),
            other => Probe::Pending(format!("{interruption:?}: {other:?}")),
        }
    })
    .await
    .unwrap();
}

#[rstest]
#[tokio::test]
#[ignore = "slow"]
async fn an_interrupted_restore_can_be_repeated(#[values(1, 3)] nodes: usize) {
    let context = TestContext::start(nodes).await;
    context.create_stream(STREAM, nodes, &json!({})).await;
    context.publish_bulk(STREAM, 400, 100 << 10).await;
    let before = context.content(STREAM).await;
    let backup = context.back_up(STREAM, "backup").await.directory;
    context.delete_stream(STREAM).await;
    let lifeboat = Lifeboat::new();
    let arguments = ["restore", "stream", backup.to_str().unwrap()];
    let began = Instant::now();
    assert!(
        start(&context, &lifeboat, &arguments)
            .wait()
            .unwrap()
            .success()
    );
    let elapsed = began.elapsed();
    context.delete_stream(STREAM).await;
    let mut random = fastrand::Rng::with_seed(nodes as u64);
    let interruptions = [
        Interruption::ClientInterrupted,
        Interruption::ClientKilled,
        Interruption::ClientStalled,
        Interruption::ServerKilled,
    ];
    for number in 0..attempts(4) {
        let interruption = interruptions[number % interruptions.len()];
        let mut child = start(&context, &lifeboat, &arguments);
        random_pause(&mut random, elapsed).await;
        match interruption {
            Interruption::ClientInterrupted => signal(&child, "-INT"),
            Interruption::ClientKilled => child.kill().unwrap(),
            Interruption::ClientStalled => {
                signal(&child, "-STOP");
                // Servers abort a restore after five seconds without data.
                pause_for(Duration::from_secs(6)).await;
                signal(&child, "-CONT");
            }
            Interruption::ServerKilled => {
                let nodes = context.cluster.nodes();
                let node = &nodes[random.usize(..nodes.len())];
                node.kill().await.unwrap();
                node.start().await.unwrap();
            }
        }
        child.wait().unwrap();
        wait_for_cleanup(&context, &before, interruption).await;
        // The same command succeeds afterwards.
        let again = [&arguments[..], &["--if-exists", "skip"]].concat();
        let mut last = String::new();
        until(TIMEOUT, || async {
            let called = context.call(&again);
            match called.code {
                Some(0) => Probe::Ready(()),
                _ => Probe::Pending(called.stderr),
            }
        })
        .await
        .unwrap_or_else(|error| last = error.to_string());
        assert_eq!(last, "", "{interruption:?}");
        assert_eq!(
            context.content(STREAM).await.messages,
            before.messages,
            "{interruption:?}"
        );
        context.delete_stream(STREAM).await;
    }
}
