//! The events of a namespace and the logs of its servers, for reports.

use std::fs;

use lifeboat_harness::observed::find_panic;
use serde_json::{Value, json};

use super::state::Release;
use crate::error::{Result, io_error};
use crate::json::text;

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
