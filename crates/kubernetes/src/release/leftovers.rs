//! Finds what the steps have left undone or broken, and the clients of a drill do not notice. They have logins of their own,
//! bypass the service, and see no volume.

use std::collections::BTreeSet;

use serde_json::Value;

use super::pod::Pod;
use super::state::Release;
use crate::chart::Server;
use crate::error::{Error, Result};
use crate::json::{entries, items, name_of, text};

/// Adds the kind and the name of each `ConfigMap` and `Secret` that a part of a pod refers to.
fn add_references<'a>(part: &'a Value, found: &mut BTreeSet<(&'a str, &'a str)>) {
    for (key, value) in entries(part) {
        let name = value["secretName"].as_str().or(value["name"].as_str());
        match key.as_str() {
            "configMap" | "configMapRef" | "configMapKeyRef" => {
                found.extend(name.map(|name| ("ConfigMap", name)))
            }
            "secret" | "secretRef" | "secretKeyRef" => {
                found.extend(name.map(|name| ("Secret", name)))
            }
            _ => add_references(value, found),
        }
    }
    items(part)
        .iter()
        .for_each(|one| add_references(one, found));
}

/// Whether a pod uses an object that has changed since it was created. Both times are those of the API server.
fn is_older(pod: &Pod, object: &Value) -> bool {
    let mut references = BTreeSet::new();
    add_references(&pod.spec, &mut references);
    let mut changes = items(&object["metadata"]["managedFields"]).iter();
    references.contains(&(text(&object["kind"]), name_of(object)))
        && changes.any(|one| text(&one["time"]) > pod.created.as_str())
}

impl Release {
    fn current_pods(&self) -> Vec<Pod> {
        let slots = self.slots().into_values();
        slots
            .filter(|slot| slot.has_pod)
            .map(|slot| slot.pod)
            .collect()
    }

    /// Returns the `ConfigMap`s and `Secret`s, without those in which Helm keeps its revisions.
    async fn settings(&self) -> Result<Value> {
        let list = [
            "get",
            "configmaps,secrets",
            "--selector=owner!=helm",
            "--output=json",
            "--show-managed-fields",
        ];
        self.kubectl.json(&list).await
    }

    /// Describes a pod that would start with other settings than it has.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn find_outdated_pod(&self) -> Result<Option<String>> {
        let (set, objects) = tokio::try_join!(self.stateful_set(), self.settings())?;
        let pods = self.current_pods();
        Ok(pods.iter().find_map(|pod| {
            let changed = match items(&objects["items"])
                .iter()
                .find(|one| is_older(pod, one))
            {
                None if pod.revision == text(&set["status"]["updateRevision"]) => return None,
                changed => changed.unwrap_or(&set),
            };
            Some(format!(
                "pod {} is older than the last change of {}",
                pod.name,
                name_of(changed)
            ))
        }))
    }

    /// Describes how the release now fails its clients, or would lose their data.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn find_harm(&self) -> Result<Option<String>> {
        let (mut set, settings) = tokio::try_join!(self.stateful_set(), self.settings())?;
        set["kind"] = Value::from("StatefulSet");
        let objects = items(&settings["items"])
            .iter()
            .cloned()
            .chain([set])
            .collect();
        let now = Server::of_objects(objects, self.namespace())
            .map_err(|reason| Error::Failed(reason.to_string()))?;
        let (port, slots) = (self.server.client_port(), self.slots());
        if now.client_port() != port {
            return Ok(Some(format!(
                "the port for clients has changed from {port} to {}",
                now.client_port()
            )));
        }
        let unclaimed = slots
            .values()
            .find(|slot| slot.has_pod && slot.has_had_claim && slot.store().is_none());
        if let Some(slot) = unclaimed {
            return Ok(Some(format!(
                "the store of pod {} is no longer on a claim, so it is lost with the pod",
                slot.pod.name
            )));
        }
        let (before, after) = (self.logins.clients(&self.server), self.logins.clients(&now));
        let lost = Vec::from_iter(before.difference(&after).map(String::as_str));
        if !lost.is_empty() {
            let text = format!(
                "these can no longer use account {}: {}",
                self.logins.account,
                lost.join(", ")
            );
            // Single users come and go.
            match before.is_disjoint(&after) {
                true => {
                    return Ok(Some(format!(
                        "all of the earlier clients are locked out; {text}"
                    )));
                }
                false => self.note(text),
            }
        }
        self.find_broken_service().await
    }

    async fn find_broken_service(&self) -> Result<Option<String>> {
        let path = format!("/api/v1/namespaces/{}/services", self.namespace());
        let (list, pods) = (
            self.kubectl.json(&["get", "--raw", &path]).await?,
            self.current_pods(),
        );
        let number = self.server.client_port();
        let leads_to = |service: &Value, port: &Value, pod: &Pod| {
            let mut named = items(&pod.container["ports"])
                .iter()
                .filter(|one| one["name"] == port["targetPort"]);
            entries(&service["spec"]["selector"]).all(|(key, value)| pod.labels[key] == *value)
                && (port["targetPort"] == number || named.any(|one| one["containerPort"] == number))
        };
        let broken = items(&list["items"]).iter().find(|service| {
            let mut ports = items(&service["spec"]["ports"])
                .iter()
                .filter(|port| port["port"] == number);
            !pods.is_empty()
                && ports.any(|port| !pods.iter().any(|pod| leads_to(service, port, pod)))
        });
        Ok(broken.map(|one| format!("port {number} of the service {} leads to no server; check its selector and its targetPort", name_of(one))))
    }
}
