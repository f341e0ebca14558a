//! The events of a namespace and the logs of its servers, for reports.

use std::fs;

use lifeboat_harness::internal::{find_panic, monitor_at};
use serde_json::{Value, json};

use super::pod::Slot;
use super::state::Release;
use crate::error::{Result, io_error};
use crate::json::text;

/// How servers report that they can't load or store a stream. Their health checks name only the effects.
const JETSTREAM_ERRORS: [&str; 4] = [
    "Error recreating stream",
    "Stream create failed",
    "resource limits exceeded",
    "out of resources",
];

fn find_jetstream_error(log: &str) -> Option<&str> {
    let since_start = log.rsplit("Starting nats-server").next()?;
    let line = since_start
        .lines()
        .find(|line| JETSTREAM_ERRORS.iter().any(|error| line.contains(error)))?;
    // A line begins like `[7] 2026/03/01 12:00:00.000000 [WRN] `.
    line.splitn(3, "] ").last().map(str::trim)
}

/// A server that starts with more data than its limit logs nothing of that.
async fn find_exceeded_limit(slot: &Slot) -> Option<String> {
    let server = slot.server.as_ref().filter(|_| slot.has_server)?;
    let report: Value = monitor_at(&slot.pod.name, server.monitor)
        .get("/jsz")
        .await
        .ok()?;
    let stored = report["storage"].as_u64()?;
    let limit = report["config"]["max_storage"].as_u64()?;
    (stored > limit).then(|| format!("{stored} bytes are stored, but max_file_store is {limit}"))
}

impl Release {
    /// Returns the events by time.
    async fn events(&self) -> Result<Vec<Value>> {
        let mut events = Vec::from_iter(self.list("events").await?.iter().map(|event| {
            let object = &event["involvedObject"];
            json!({
                "at": event["metadata"]["creationTimestamp"],
                "type": text(&event["type"]),
                "object": format!("{} {}", text(&object["kind"]), text(&object["name"])),
                "reason": text(&event["reason"]),
                "message": text(&event["message"]),
                "count": event["count"].as_u64().or(event["series"]["count"].as_u64()).unwrap_or(1),
            })
        }));
        events.sort_by(|one, other| text(&one["at"]).cmp(text(&other["at"])));
        Ok(events)
    }

    /// Writes `kubernetes-events.json` to the artifacts.
    ///
    /// # Errors
    /// If the events can't be read or written.
    pub async fn save_events(&self) -> Result<()> {
        let (path, events) = (
            self.artifacts.join("kubernetes-events.json"),
            Value::from(self.events().await?),
        );
        fs::write(&path, format!("{events:#}\n")).map_err(io_error(path.display()))
    }

    fn log(&self, pod: &str) -> String {
        let log = fs::read(self.artifacts.join("nodes").join(pod).join("server.log"));
        String::from_utf8_lossy(&log.unwrap_or_default()).into_owned()
    }

    /// Returns the end of a sentence that explains why pods do not start: the last line of a server that has exited, or else
    /// the last warning that concerns no other pod.
    pub(super) async fn last_words(&self, obstacles: &str) -> String {
        let exited = self
            .slots()
            .into_values()
            .find(|slot| slot.has_pod && slot.pod.restarts() > 0 && !slot.has_server);
        if let Some(pod) = exited.map(|slot| slot.pod.name) {
            let log = self.log(&pod);
            let line = log.lines().rfind(|line| !line.trim().is_empty());
            return format!("; the log of {pod} ends with: {}", line.unwrap_or_default());
        }
        if let Some(error) = self.jetstream_error().await {
            return format!("; {error}");
        }
        let events = self.events().await.unwrap_or_default();
        let warning = events.iter().rfind(|event| {
            let pod = text(&event["object"]).strip_prefix("Pod ");
            event["type"] == "Warning" && pod.is_none_or(|pod| obstacles.contains(pod))
        });
        warning.map_or_else(String::new, |one| {
            format!(
                "; last warning, of {}: {}",
                text(&one["object"]),
                text(&one["message"])
            )
        })
    }

    /// Describes a server that is beyond its storage limit, or has failed to load a stream since its last start.
    pub async fn jetstream_error(&self) -> Option<String> {
        for slot in self.slots().values() {
            let pod = &slot.pod.name;
            let logged = || find_jetstream_error(&self.log(pod)).map(str::to_owned);
            if let Some(error) = find_exceeded_limit(slot).await.or_else(logged) {
                return Some(format!("the server of pod {pod} reports: {error}"));
            }
        }
        None
    }

    /// Returns each server that has panicked, and its message.
    pub fn panics(&self) -> Vec<(String, String)> {
        let slots = self.slots();
        let panics = slots.values().filter_map(|slot| {
            Some((
                slot.name().to_owned(),
                find_panic(&self.log(&slot.pod.name))?.to_owned(),
            ))
        });
        panics.collect()
    }

    /// Describes the containers that Kubernetes has started again in their current pods.
    pub fn restarts(&self) -> Vec<String> {
        let restarted = self
            .slots()
            .into_values()
            .filter(|slot| slot.has_pod && slot.pod.restarts() > 0);
        Vec::from_iter(restarted.map(|slot| {
            let (pod, last) = (&slot.pod, &slot.pod.status["lastState"]["terminated"]);
            format!(
                "restarts of the server in pod {}: {}; the last one after {} with exit code {}",
                pod.name,
                pod.restarts(),
                text(&last["reason"]),
                last["exitCode"]
            )
        }))
    }
}
