//! Keeps port-forwards to a server open.
//!
//! `kubectl` exits whenever one of its connections fails, as a request for monitoring does after its timeout. So clients have
//! a port-forward of their own.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use lifeboat_harness::internal::monitor_at;
use lifeboat_wait::pause_for;
use semver::Version;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::pod::Endpoint;
use crate::json::text;
use crate::tool::{CALL_WITHIN, Tool};

/// The least time between two starts. A server that starts or shuts down refuses connections.
const START_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Reports the server with its addresses whenever one of them changes, until it is dropped.
pub(super) async fn forward(
    kubectl: Tool,
    pod: String,
    [client_port, monitor_port]: [u16; 2],
    report: impl Fn(Endpoint),
) {
    let ((set_client, mut client), (set_monitor, mut monitor)) =
        (watch::channel(None), watch::channel(None));
    let follow = async {
        let (name, version, store) = loop {
            let address = *monitor.borrow();
            if let Some(address) = address
                && let Some(server) = identify(&pod, address).await
            {
                break server;
            }
            pause_for(RETRY_DELAY).await;
        };
        loop {
            if let Some((client, monitor)) =
                client.borrow_and_update().zip(*monitor.borrow_and_update())
            {
                let (name, version, store) = (name.clone(), version.clone(), store.clone());
                report(Endpoint {
                    name,
                    version,
                    store,
                    client,
                    monitor,
                });
            }
            tokio::select! {
                _changed = client.changed() => {}
                _changed = monitor.changed() => {}
            }
        }
    };
    tokio::join!(
        keep_open(&kubectl, &pod, client_port, &set_client),
        keep_open(&kubectl, &pod, monitor_port, &set_monitor),
        follow
    );
}

/// Returns the name, the version and the store of a server.
async fn identify(pod: &str, monitor: SocketAddr) -> Option<(String, Version, PathBuf)> {
    let settings: Value = monitor_at(pod, monitor).get("/varz").await.ok()?;
    let store = settings["jetstream"]["config"]["store_dir"].as_str()?;
    Some((
        text(&settings["server_name"]).to_owned(),
        text(&settings["version"]).parse().ok()?,
        store.into(),
    ))
}

async fn keep_open(
    kubectl: &Tool,
    pod: &str,
    port: u16,
    address: &watch::Sender<Option<SocketAddr>>,
) {
    loop {
        let began = Instant::now();
        open(kubectl, pod, port, address).await;
        pause_for(START_INTERVAL.saturating_sub(began.elapsed())).await;
    }
}

async fn open(
    kubectl: &Tool,
    pod: &str,
    port: u16,
    address: &watch::Sender<Option<SocketAddr>>,
) -> Option<()> {
    let mut command = kubectl.command(&[
        "port-forward",
        "--address=127.0.0.1",
        &format!("pod/{pod}"),
        &format!(":{port}"),
    ]);
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .ok()?;
    let mut lines = BufReader::new(child.stdout.take()?).lines();
    // It is like `Forwarding from 127.0.0.1:40021 -> 4222`.
    let line = timeout(CALL_WITHIN, lines.next_line()).await.ok()?.ok()??;
    address.send_replace(Some(line.split(' ').find_map(|word| word.parse().ok())?));
    while let Ok(Some(_)) = lines.next_line().await {}
    Some(())
}
