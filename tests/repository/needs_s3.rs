//! Repositories on MinIO, which `LIFEBOAT_MINIO` names. Each test starts its own on loopback, and uses static keys.

use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use lifeboat_wait::{Probe, until};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::context::{RepoContext, Running};
use super::faults::{Counter, kill_writers};
use super::points::restore_each_point;
use crate::support::context::TIMEOUT;

const KEY: &str = "lifeboat";
const SECRET: &str = "lifeboat-test-secret";

/// The shares of requests that fail, in percent, and the numbers of requests.
#[derive(Default)]
struct Faults {
    /// Get a 503 instead of reaching the store.
    rejected: AtomicU32,
    /// Reach the store, but get a 500 or no response in time.
    unanswered: AtomicU32,
    injected: AtomicU32,
    deletions: AtomicU32,
    denies_deletions: AtomicBool,
    /// The numbers of the next requests for a part that get a 503, and then no response.
    rejected_parts: AtomicU32,
    stalled_parts: AtomicU32,
    /// The number of the next conditional writes that get a 409.
    conflicts: AtomicU32,
    /// As for a bucket with an object lock.
    needs_checksums: AtomicBool,
}

/// MinIO behind a proxy that injects faults.
struct S3 {
    faults: Arc<Faults>,
    /// That of MinIO itself.
    address: SocketAddr,
    _proxy: JoinSet<()>,
    _server: Running,
}

async fn start_minio(context: &RepoContext) -> (Running, SocketAddr) {
    std::fs::create_dir_all(context.path("minio/backups")).unwrap();
    let address = TcpListener::bind("127.0.0.1:0")
        .await
        .unwrap()
        .local_addr()
        .unwrap();
    let mut minio = Command::new(
        std::env::var_os("LIFEBOAT_MINIO").expect("LIFEBOAT_MINIO names the binary of MinIO"),
    );
    minio.args([
        "server",
        "minio",
        "--certs-dir",
        "certs",
        "--quiet",
        "--address",
        &address.to_string(),
    ]);
    minio.envs([("MINIO_ROOT_USER", KEY), ("MINIO_ROOT_PASSWORD", SECRET)]);
    minio
        .envs(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|name| (name, "off")));
    let minio = minio
        .current_dir(context.directory.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let server = Running(minio.spawn().unwrap());
    let ready = until(TIMEOUT, || async {
        match exchange(
            address,
            b"GET /minio/health/cluster HTTP/1.0\r\nhost: localhost\r\n\r\n",
        )
        .await
        {
            Ok(response) if response.starts_with(b"HTTP/1.0 200") => Probe::Ready(()),
            other => Probe::Pending(format!("{:?}", other.map(String::from_utf8))),
        }
    });
    ready.await.unwrap();
    (server, address)
}

async fn start() -> (RepoContext, S3) {
    let mut context = RepoContext::start(1).await;
    let (server, address) = start_minio(&context).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    context.location = String::from("s3://backups/nats/prod/");
    context.environment = vec![
        (
            "AWS_ENDPOINT_URL",
            format!("http://{}", listener.local_addr().unwrap()),
        ),
        ("AWS_ACCESS_KEY_ID", KEY.into()),
        ("AWS_SECRET_ACCESS_KEY", SECRET.into()),
        ("AWS_REGION", "us-east-1".into()),
    ];
    let (faults, mut proxy) = (Arc::new(Faults::default()), JoinSet::new());
    let shared = Arc::clone(&faults);
    proxy.spawn(async move {
        let mut random = fastrand::Rng::with_seed(44);
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(
                client,
                address,
                Arc::clone(&shared),
                random.u32(..100),
            ));
        }
    });
    (
        context,
        S3 {
            faults,
            address,
            _proxy: proxy,
            _server: server,
        },
    )
}

async fn exchange(address: SocketAddr, request: &[u8]) -> std::io::Result<Vec<u8>> {
    let (mut server, mut response) = (TcpStream::connect(address).await?, Vec::new());
    server.write_all(request).await?;
    server.read_to_end(&mut response).await?;
    Ok(response)
}

/// Forwards one request.
async fn forward(
    client: TcpStream,
    server: SocketAddr,
    faults: Arc<Faults>,
    chance: u32,
) -> std::io::Result<()> {
    let (mut client, mut head) = (BufReader::new(client), String::new());
    while !head.ends_with("\r\n\r\n") && client.read_line(&mut head).await? > 0 {}
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    client.read_exact(&mut body).await?;
    let is_deletion = head.starts_with("DELETE") || head.contains("?delete");
    faults
        .deletions
        .fetch_add(u32::from(is_deletion), Ordering::Relaxed);
    let failure = |status: &str| {
        faults.injected.fetch_add(1, Ordering::Relaxed);
        format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n").into_bytes()
    };
    if is_deletion && faults.denies_deletions.load(Ordering::Relaxed) {
        return client.write_all(&failure("403 Forbidden")).await;
    }
    if chance < faults.rejected.load(Ordering::Relaxed) {
        return client.write_all(&failure("503 Slow Down")).await;
    }
    let takes = |left: &AtomicU32| {
        (left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| {
            left.checked_sub(1)
        }))
        .is_ok()
    };
    if head.contains(".tar") && takes(&faults.rejected_parts) {
        return client.write_all(&failure("503 Slow Down")).await;
    } else if head.contains(".tar") && takes(&faults.stalled_parts) {
        return client.read_to_end(&mut body).await.map(drop);
    } else if head.contains("if-none-match") && takes(&faults.conflicts) {
        return client.write_all(&failure("409 Conflict")).await;
    } else if head.starts_with("PUT")
        && !head.contains("x-amz-checksum-")
        && faults.needs_checksums.load(Ordering::Relaxed)
    {
        let body = "<?xml version=\"1.0\"?><Error><Message>It needs Content-MD5 or a checksum</Message></Error>";
        let response = format!(
            "HTTP/1.1 400 Bad Request\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        return client.write_all(response.as_bytes()).await;
    }
    let head = head.replacen("\r\n", "\r\nconnection: close\r\n", 1);
    let mut response = exchange(server, &[head.as_bytes(), &body].concat()).await?;
    if 99 - chance < faults.unanswered.load(Ordering::Relaxed) {
        response = failure("500 Internal Server Error");
        if chance.is_multiple_of(4) {
            return client.read_to_end(&mut body).await.map(drop);
        }
    }
    client.write_all(&response).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn points_restore_their_moment_and_writers_delete_nothing() {
    let (context, s3) = start().await;
    restore_each_point(&context, 1, "").await;
    // This needs an upload in several parts.
    context.create_stream("LARGE", 1, &json!({})).await;
    context.publish_bulk("LARGE", 20, 1_000_000).await;
    // The restores have replaced ORDERS.
    context.add_point_after_loss();
    assert_eq!(s3.faults.deletions.load(Ordering::Relaxed), 0);
    let listed = context.numbers();
    s3.faults.denies_deletions.store(true, Ordering::Relaxed);
    context.run("repo prune --keep 0s", 14);
    assert_eq!(context.numbers(), listed);
    s3.faults.denies_deletions.store(false, Ordering::Relaxed);
    assert!(context.json("repo prune --keep 0s --forget '*'", 0)["parts"].as_u64() > Some(0));
    let content = context.content("LARGE").await;
    context.delete_stream("LARGE").await;
    context.run("restore stream LARGE", 0);
    assert_eq!(context.content("LARGE").await, content);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_point_survives_killed_writers_and_prunes() {
    let (context, _s3) = start().await;
    kill_writers(&context, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_point_survives_errors_timeouts_and_an_outage() {
    let (mut context, s3) = start().await;
    let (counter, faults) = (Counter::start(&context).await, &s3.faults);
    context.environment.push(("AWS_TIMEOUT", "1s".into()));
    let writer = context.follow("100ms");
    context.environment.pop();
    context.wait_current().await;
    let set = |rejected, unanswered| {
        faults.rejected.store(rejected, Ordering::Relaxed);
        faults.unanswered.store(unanswered, Ordering::Relaxed);
    };
    set(15, 30);
    while faults.injected.load(Ordering::Relaxed) < 25 {
        context.wait_current().await;
    }
    set(100, 0);
    context
        .wait_metric(
            "failed_rounds",
            context.metric("failed_rounds").unwrap() + 1.0,
        )
        .await;
    set(0, 0);
    context.wait_current().await;
    drop(writer);
    counter.check_points(&context).await;

    context
        .environment
        .push(("AWS_SECRET_ACCESS_KEY", "wrong-secret".into()));
    let denied = context.run("repo list", 14);
    assert!(
        denied.stderr.contains("403") && !denied.stderr.contains("wrong-secret"),
        "{}",
        denied.stderr
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_commands_outlast_conflicts_errors_stalls_and_an_object_lock() {
    let (mut context, s3) = start().await;
    context.environment.push(("AWS_TIMEOUT", "3s".into()));
    // A folder, as the console of S3 creates it.
    let folder = format!("{}/backups/nats/prod/", context.environment[0].1);
    let mut curl = Command::new("curl");
    curl.args([
        "-fsS",
        "--noproxy",
        "*",
        "-X",
        "PUT",
        "-H",
        "content-length: 0",
        "--aws-sigv4",
        "aws:amz:us-east-1:s3",
        "--user",
    ]);
    curl.args([
        &format!("{KEY}:{SECRET}"),
        "-H",
        "x-amz-content-sha256: UNSIGNED-PAYLOAD",
        &folder,
    ]);
    assert!(curl.status().unwrap().success());
    context.create_stream("LARGE", 1, &json!({})).await;
    context.publish_bulk("LARGE", 10, 1_000_000).await;
    let faults = &s3.faults;
    faults.conflicts.store(2, Ordering::Relaxed);
    faults.needs_checksums.store(true, Ordering::Relaxed);
    faults.rejected_parts.store(8, Ordering::Relaxed);
    context.add_point();

    let content = context.content("LARGE").await;
    context.delete_stream("LARGE").await;
    // Each of the five chunks gets more errors than a quick client retries.
    faults.rejected_parts.store(40, Ordering::Relaxed);
    faults.stalled_parts.store(2, Ordering::Relaxed);
    context.run("restore stream LARGE", 0);
    assert_eq!(faults.stalled_parts.load(Ordering::Relaxed), 0);
    assert_eq!(context.content("LARGE").await, content);

    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr();
    (context.environment).push(("AWS_ENDPOINT_URL", format!("http://{}", closed.unwrap())));
    context.run("repo list", 14);
}

/// Gives the program keys that are limited to the first statements of the policy in the manual.
fn use_policy(context: &mut RepoContext, s3: &S3, statements: usize) {
    let manual =
        std::fs::read_to_string(crate::support::root().join("docs/backup/object-storage.md"))
            .unwrap();
    let text = manual
        .split("```")
        .find_map(|block| block.strip_prefix("json"));
    let mut policy: serde_json::Value = serde_json::from_str(text.unwrap()).unwrap();
    policy["Statement"]
        .as_array_mut()
        .unwrap()
        .truncate(statements);
    let mut curl = Command::new("curl");
    curl.args([
        "-sS",
        "--noproxy",
        "*",
        "--aws-sigv4",
        "aws:amz:us-east-1:sts",
    ]);
    curl.args([
        "--user",
        &format!("{KEY}:{SECRET}"),
        &format!("http://{}/", s3.address),
    ]);
    curl.args(["--data", "Action=AssumeRole&Version=2011-06-15"]);
    curl.args(["--data-urlencode", &format!("Policy={policy}")]);
    let response = String::from_utf8(curl.output().unwrap().stdout).unwrap();
    for (name, tag) in [
        ("AWS_ACCESS_KEY_ID", "AccessKeyId>"),
        ("AWS_SECRET_ACCESS_KEY", "SecretAccessKey>"),
        ("AWS_SESSION_TOKEN", "SessionToken>"),
    ] {
        let value = response.split('<').find_map(|part| part.strip_prefix(tag));
        context
            .environment
            .push((name, value.expect(&response).into()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_policy_in_the_manual_suffices() {
    let (mut context, s3) = start().await;
    context.location = String::from("s3://backups/nats");
    context.create_stream("S", 1, &json!({})).await;
    use_policy(&mut context, &s3, 3);
    context.add_point();
    context.publish_bulk("S", 10, 1_000_000).await;
    context.add_point();
    context.run("repo prune --keep 0s", 14);
    assert_eq!(context.numbers(), [1, 2]);
    use_policy(&mut context, &s3, 4);
    assert_eq!(context.json("repo prune --keep 0s", 0)["parts"], 1);
    use_policy(&mut context, &s3, 2);
    context.run("backup account", 14);
    context.run("repo verify", 0);
    context.delete_stream("S").await;
    context.run("restore account", 0);
    context.wait_messages("S", 10).await;
}
