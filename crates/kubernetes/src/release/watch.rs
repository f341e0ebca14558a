//! Follows a list of objects through one `kubectl`. Polling would start a process for each request.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use lifeboat_wait::pause_for;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::time::timeout;

use crate::json::{items, text};
use crate::tool::{MAX_OUTPUT, Tool};

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// After this time, a watch begins again with a list. That ends one whose connection has died silently.
const WATCH_FOR: Duration = Duration::from_secs(60);

/// The objects that exist, by UID.
pub(super) type Objects = BTreeMap<String, Value>;

/// Returns the path of a namespace's objects in the API. `kind` is a plural, such as `pods`.
pub(super) fn list_path(namespace: &str, kind: &str) -> String {
    let group = if kind == "statefulsets" {
        "apis/apps"
    } else {
        "api"
    };
    format!("/{group}/v1/namespaces/{namespace}/{kind}")
}

/// Reports all objects at a path of the API after each change, until it is dropped.
pub(super) async fn watch(kubectl: &Tool, path: &str, mut report: impl FnMut(&Objects)) {
    loop {
        if timeout(WATCH_FOR, watch_once(kubectl, path, &mut report))
            .await
            .is_ok()
        {
            pause_for(RETRY_DELAY).await;
        }
    }
}

async fn watch_once(kubectl: &Tool, path: &str, report: &mut impl FnMut(&Objects)) -> Option<()> {
    let uid = |object: &Value| text(&object["metadata"]["uid"]).to_owned();
    let list = kubectl.json(&["get", "--raw", path]).await.ok()?;
    let mut objects = Objects::from_iter(
        items(&list["items"])
            .iter()
            .map(|one| (uid(one), one.clone())),
    );
    report(&objects);
    let path = format!(
        "{path}?watch=1&resourceVersion={}",
        text(&list["metadata"]["resourceVersion"])
    );
    let mut command = kubectl.command(&["get", "--raw", &path]);
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .ok()?;
    let mut lines = BufReader::new(child.stdout.take()?.take(MAX_OUTPUT)).lines();
    loop {
        let mut event: Value = serde_json::from_str(&lines.next_line().await.ok()??).ok()?;
        let object = event["object"].take();
        match text(&event["type"]) {
            "ADDED" | "MODIFIED" => objects.insert(uid(&object), object),
            "DELETED" => objects.remove(&uid(&object)),
            _ => return None,
        };
        report(&objects);
    }
}
