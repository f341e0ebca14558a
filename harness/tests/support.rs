//! Shared helpers: JetStream requests, replica checks and process lists.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use async_nats::{Client, ConnectOptions};
use lifeboat_harness::wait::{Probe, until};
use lifeboat_harness::{Cluster, ClusterBuilder, Credentials, Node, ServerRequest};
#[cfg(target_os = "linux")]
use rustix::process::Pid;
use serde_json::{Value, json};

/// The default timeout. It is long enough for two failed elections on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// Starts a cluster, and panics if that fails.
pub(crate) async fn start(builder: ClusterBuilder) -> Cluster {
    builder.start().await.unwrap()
}

/// Connects to one node, with the credentials for the user account.
pub(crate) async fn connect(cluster: &Cluster, node: &str) -> Client {
    connect_to(cluster, vec![cluster.node(node).client_url().unwrap()]).await
}

/// Connects to any node, with the credentials for the user account.
pub(crate) async fn connect_any(cluster: &Cluster) -> Client {
    connect_to(cluster, cluster.client_urls()).await
}

async fn connect_to(cluster: &Cluster, urls: Vec<String>) -> Client {
    options(cluster.credentials()).connect(urls).await.unwrap()
}

/// Connects to any node as another user.
pub(crate) async fn connect_as(cluster: &Cluster, user: &Credentials) -> Client {
    options(user).connect(cluster.client_urls()).await.unwrap()
}

/// Returns the options to connect as this user.
pub(crate) fn options(user: &Credentials) -> ConnectOptions {
    match &user.creds {
        Some(creds) => ConnectOptions::with_credentials(creds).unwrap(),
        None => ConnectOptions::with_user_and_password(user.user.clone(), user.password.clone()),
    }
}

/// Sends a `JetStream` API request, or publishes a message to a stream. Both have a JSON response.
pub(crate) async fn request(client: &Client, subject: &str, body: &Value) -> Result<Value, String> {
    let response = client
        .request(subject.to_owned(), body.to_string().into())
        .await
        .map_err(|error| error.to_string())?;
    let response: Value =
        serde_json::from_slice(&response.payload).map_err(|error| error.to_string())?;
    match response.get("error") {
        None => Ok(response),
        Some(error) => Err(error.to_string()),
    }
}

/// Creates a stream with the subjects `{stream}.>`.
pub(crate) async fn create_stream(client: &Client, stream: &str, replicas: usize) {
    let config = json!({
        "name": stream,
        "subjects": [format!("{stream}.>")],
        "num_replicas": replicas,
        "storage": "file",
        "retention": "limits",
        "discard": "old",
    });
    // A new leader may not respond. The request can be repeated, because the configuration stays the same.
    let subject = format!("$JS.API.STREAM.CREATE.{stream}");
    until(TIMEOUT, || async {
        match request(client, &subject, &config).await {
            Ok(_) => Probe::Ready(()),
            Err(seen) => Probe::Pending(seen),
        }
    })
    .await
    .unwrap();
}

/// Publishes this many messages, and repeats each until it is acknowledged.
pub(crate) async fn publish(client: &Client, stream: &str, count: u64) {
    for number in 0..count {
        // If only the acknowledgement was lost, the message ID prevents a duplicate.
        let id = format!("{}-{number}", client.new_inbox());
        until(TIMEOUT, || async {
            let mut headers = async_nats::HeaderMap::new();
            headers.insert("Nats-Msg-Id", id.as_str());
            let body = number.to_string().into();
            let subject = format!("{stream}.a");
            match client.request_with_headers(subject, headers, body).await {
                Ok(response) => match serde_json::from_slice::<Value>(&response.payload) {
                    Ok(ack) if ack.get("seq").is_some() => Probe::Ready(()),
                    Ok(other) => Probe::Pending(other.to_string()),
                    Err(error) => Probe::Pending(error.to_string()),
                },
                Err(error) => Probe::Pending(error.to_string()),
            }
        })
        .await
        .unwrap();
    }
}

/// Waits until a node's replica of a stream has this many messages.
pub(crate) async fn wait_replica(cluster: &Cluster, node: &str, stream: &str, messages: u64) {
    let account = &cluster.credentials().account;
    until(TIMEOUT, || async {
        let view = cluster.node(node).monitor().unwrap().jetstream().await;
        match view.map(|view| view.stream(account, stream)) {
            Ok(Some(state)) if state.messages == messages => Probe::Ready(()),
            state => Probe::Pending(format!("{state:?}")),
        }
    })
    .await
    .unwrap();
}

/// Returns the running nodes except the meta leader. Killing one of them causes no meta election.
pub(crate) async fn followers(cluster: &Cluster) -> Vec<Node<'_>> {
    let leader = cluster.meta_leader().await.unwrap();
    let mut nodes = cluster.running();
    nodes.retain(|node| node.name() != leader);
    nodes
}

/// Returns the processes with a path in their command line, which are servers and watchdogs. Zombies have no
/// command line, so they are not included.
#[cfg(target_os = "linux")]
pub(crate) fn find_processes(path: &Path) -> Vec<(Pid, String)> {
    let path = path.to_str().unwrap();
    fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .filter_map(|entry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            // The process may have exited since the directory was listed.
            let line = fs::read(entry.path().join("cmdline")).ok()?;
            let line = String::from_utf8_lossy(&line).replace('\0', " ");
            line.contains(path).then_some((pid, line))
        })
        .collect()
}

/// Creates a shell script that prints a server version for `--version`, and runs `body` otherwise.
pub(crate) fn fake_server(directory: &Path, body: &str) -> ServerRequest {
    let path = directory.join("fake-server");
    let script = format!(
        "#!/bin/sh\nif [ \"$1\" = --version ]; then echo 'nats-server: v2.15.1'; exit; fi\n{body}\n"
    );
    fs::write(&path, script).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    ServerRequest {
        path: Some(path),
        ..ServerRequest::default()
    }
}
