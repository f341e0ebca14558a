//! Finds what the steps have left undone or broken, and the clients of a drill do not notice. They have logins of their own,
//! bypass the service, and see no volume.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use serde_json::Value;

use super::pod::Pod;
use super::state::{Baseline, Release};
use super::store_history::EmptyStart;
use crate::chart::{Change, ClientView, Logins, Server, Target, target_of};
use crate::error::{Error, Result};
use crate::json::{entries, items, name_of, text};

/// The most changes that an error lists.
const MAX_CHANGES: usize = 10;
/// The entry of `may_change` that lets servers start empty.
const STORES: &str = "stores";
/// The entry of `may_change` that lets an upgrade change what the overrides remove.
const OVERRIDDEN: &str = "overridden";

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

fn find<'a>(objects: &'a [Value], (kind, name): (&str, &str)) -> Option<&'a Value> {
    (objects.iter()).find(|one| one["kind"] == kind && name_of(one) == name)
}

/// Returns what a pod reads of a `ConfigMap` or a `Secret`. A server-side apply changes its version in any case.
fn content(object: Option<&Value>) -> Option<[&Value; 2]> {
    object.map(|one| [&one["data"], &one["binaryData"]])
}

/// Returns when a field of an object was last set. Removing a field leaves no time.
fn changed_at(object: &Value) -> &str {
    let changes = items(&object["metadata"]["managedFields"]).iter();
    changes.map(|one| text(&one["time"])).max().unwrap_or("")
}

/// Whether a pod can lack the last change of an object. The times are those of the API server, in whole seconds.
fn can_lack_change(created: &str, installed: Option<&Value>, now: Option<&Value>) -> bool {
    let version =
        |object: Option<&Value>| object.map(|one| one["metadata"]["resourceVersion"].clone());
    let (before, after) = (installed.map_or("", changed_at), now.map_or("", changed_at));
    version(installed) != version(now) && (after <= before || created <= after)
}

fn targets(pods: &[Pod]) -> Vec<Target<'_>> {
    Vec::from_iter(
        pods.iter()
            .map(|pod| (&pod.labels, &pod.container["ports"])),
    )
}

/// Whether an entry of `may_change` names a change or its owner. It can end in `*`.
fn names(entry: &str, change: &str) -> bool {
    match entry.strip_suffix('*') {
        Some(start) => change.starts_with(start),
        None => (change.strip_prefix(entry))
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(": ")),
    }
}

impl Release {
    fn current_pods(&self) -> Vec<Pod> {
        let slots = self.slots().into_values();
        slots
            .filter(|slot| slot.has_pod)
            .map(|slot| slot.pod)
            .collect()
    }

    /// Returns the server as it would start now, and its objects. The first one is the `StatefulSet`.
    async fn read_current(&self) -> Result<(Server, Vec<Value>)> {
        let list = [
            "get",
            "configmaps,secrets,services,networkpolicies.networking.k8s.io",
            "--selector=owner!=helm",
            "--output=json",
            "--show-managed-fields",
        ];
        let (mut set, list) = tokio::try_join!(self.stateful_set(), self.kubectl.json(&list))?;
        set["kind"] = Value::from("StatefulSet");
        let objects = [&[set], items(&list["items"])].concat();
        let server = Server::of_objects(objects.clone(), self.namespace());
        let server = server.map_err(|reason| Error::Failed(reason.to_string()))?;
        if server.is_encrypted() && !self.is_encrypted.swap(true, Ordering::Relaxed) {
            self.note(String::from(
                "the stores are now encrypted, so the streams are read through their leaders",
            ));
        }
        if !Logins::are_in(&server) {
            return Err(Error::Failed(String::from(
                "the configuration lacks the users of the drill; render it in the drill, where `helm upgrade` and `helm template` add them",
            )));
        }
        Ok((server, objects))
    }

    pub(super) async fn read_baseline(&self) -> Result<Baseline> {
        let (server, objects) = self.read_current().await?;
        let view = ClientView::of(&server, &objects, &targets(&self.current_pods()));
        let containers = self.serving().into_iter().map(|one| one.1).collect();
        Ok(Baseline {
            objects,
            view,
            containers,
        })
    }

    fn baseline(&self) -> Result<&Baseline> {
        (self.baseline.get())
            .ok_or_else(|| Error::Failed(String::from("the release is not installed")))
    }

    /// Describes a pod that would start with other settings than it has.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn find_outdated_pod(&self) -> Result<Option<String>> {
        let (baseline, objects) = (self.baseline()?, self.read_current().await?.1);
        let set = &objects[0];
        Ok(self.current_pods().iter().find_map(|pod| {
            let mut references = BTreeSet::new();
            add_references(&pod.spec, &mut references);
            let is_first =
                (pod.running_container()).is_some_and(|id| baseline.containers.contains(id));
            let changed = references.into_iter().find(|one| {
                let (installed, now) = (find(&baseline.objects, *one), find(&objects, *one));
                // A later pod can have started with a change that was taken back.
                !(is_first && content(installed) == content(now))
                    && can_lack_change(&pod.created, installed, now)
            });
            let is_old = pod.revision != text(&set["status"]["updateRevision"]);
            let (kind, name) = changed.or(is_old.then(|| ("StatefulSet", name_of(set))))?;
            Some(format!(
                "pod {} is older than the last change of {kind} {name}",
                pod.name
            ))
        }))
    }

    /// Describes how the release now fails its clients, can fail them, or would lose their data. The changes that
    /// `may_change` names become notes.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn find_harm(&self, may_change: &[String]) -> Result<Option<String>> {
        let ((now, objects), port) = (self.read_current().await?, self.server.client_port());
        if now.client_port() != port {
            return Ok(Some(format!(
                "the port for clients has changed from {port} to {}",
                now.client_port()
            )));
        }
        let slots = self.slots();
        let (allowed, may_change): (Vec<_>, Vec<_>) = may_change
            .iter()
            .cloned()
            .partition(|entry| entry == STORES || entry == OVERRIDDEN);
        let allows = |name: &str| allowed.iter().any(|entry| entry == name);
        if let Some(start) = self.find_empty_start(&objects).await? {
            if !allows(STORES) {
                return Ok(Some(format!(
                    "{start}. That loses every stream with one replica. If it is intended, add \"{STORES}\" to `may_change` in [kubernetes]"
                )));
            }
            self.note(format!("as `may_change` allows, {start}"));
        }
        let mut pods = self.current_pods();
        if pods.is_empty() {
            pods.extend(slots.into_values().map(|slot| slot.pod));
        }
        let pods = targets(&pods);
        let broken = objects
            .iter()
            .filter(|one| one["kind"] == "Service")
            .find(|service| {
                let mut ports = items(&service["spec"]["ports"]).iter();
                ports.any(|one| {
                    one["port"] == port && target_of(service, one, &pods) != Some(port.into())
                })
            });
        if let Some(service) = broken.map(name_of) {
            return Ok(Some(format!(
                "port {port} of the service {service} leads to no server; check its selector and its targetPort"
            )));
        }
        let changes = (self.baseline()?.view).changes(&ClientView::of(&now, &objects, &pods));
        let untested = self.describe_hidden_changes(allows(OVERRIDDEN)).await;
        Ok(self.describe_unintended(changes, &may_change).or(untested))
    }

    async fn describe_hidden_changes(&self, is_allowed: bool) -> Option<String> {
        let names = Vec::from_iter(self.hidden_changes.lock().await.clone());
        if names.is_empty() {
            return None;
        }
        let gap = format!(
            "a part of the upgrade is not tested, because overrides hide changes of {}",
            names.join(", ")
        );
        if is_allowed {
            self.note(format!("as `may_change` allows, {gap}"));
            return None;
        }
        Some(format!(
            "{gap}. Test those elsewhere, and add \"{OVERRIDDEN}\" to `may_change` in [kubernetes]"
        ))
    }

    /// Describes a server that has started without its data, other than through a fault of the drill.
    async fn find_empty_start(&self, objects: &[Value]) -> Result<Option<String>> {
        for slot in self.slots().values() {
            for start in slot.stores.empty_starts() {
                let is_harm = match start {
                    EmptyStart::LeftClaim | EmptyStart::Moved { .. } => true,
                    EmptyStart::Renamed { .. } => self.server.is_clustered(),
                    EmptyStart::WithoutClaim => self.is_upgraded(objects).await?,
                };
                if is_harm {
                    return Ok(Some(format!(
                        "the server of pod {} has started empty, because {start}",
                        slot.pod.name
                    )));
                }
            }
        }
        Ok(None)
    }

    /// Whether Helm has a later revision, or a script has changed the pods or their files.
    async fn is_upgraded(&self, objects: &[Value]) -> Result<bool> {
        let has_changed = |installed: &Value| {
            let now = find(objects, (text(&installed["kind"]), name_of(installed)));
            ["/data", "/spec/template/spec"]
                .iter()
                .any(|part| installed.pointer(part) != now.and_then(|object| object.pointer(part)))
        };
        let revisions = [
            "get",
            "secrets",
            "--selector=owner=helm,status=superseded",
            "--output=name",
        ];
        Ok(self.baseline()?.objects.iter().any(has_changed)
            || !self.kubectl.run(&revisions).await?.is_empty())
    }

    fn describe_unintended(&self, changes: Vec<Change>, may_change: &[String]) -> Option<String> {
        for entry in
            (may_change.iter()).filter(|entry| !changes.iter().any(|one| names(entry, &one.name)))
        {
            self.note(format!(
                "`may_change` has \"{entry}\", but nothing of that name has changed"
            ));
        }
        let describe = |one: &Change| format!("{} is {}", one.name, one.state);
        let (intended, others): (Vec<_>, Vec<_>) = (changes.into_iter())
            .partition(|one| may_change.iter().any(|entry| names(entry, &one.name)));
        for one in &intended {
            self.note(format!("as `may_change` allows, {}", describe(one)));
        }
        let (shown, more) = others.split_at(others.len().min(MAX_CHANGES));
        let more = (!more.is_empty()).then(|| format!("{} more", more.len()));
        (!shown.is_empty()).then(|| {
            format!(
                "your clients may no longer work ({}). If they are prepared for that, add {} to `may_change` in [kubernetes]",
                Vec::from_iter(shown.iter().map(describe).chain(more)).join("; "),
                Vec::from_iter(others.iter().map(|one| Value::from(&*one.name).to_string())).join(", ")
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_entry_names_a_setting_its_owner_or_their_start() {
        let entries = [
            "user a: password",
            "user a",
            "user *",
            "user",
            "user a: pass",
            "user ab",
        ];
        let found = entries.map(|entry| names(entry, "user a: password"));
        assert_eq!(found, [true, true, true, false, false, false]);
        assert!(!names("user a: password", "user a"));
    }

    #[test]
    fn a_pod_has_only_the_changes_that_are_known_to_be_older() {
        let object = |version: &str, time: &str| json!({ "metadata": { "resourceVersion": version, "managedFields": [{ "time": time }] } });
        let installed = object("1", "10");
        let lacks =
            |created, now: Option<Value>| can_lack_change(created, Some(&installed), now.as_ref());
        assert!(!lacks("10", Some(object("1", "10"))), "unchanged");
        assert!(!lacks("21", Some(object("2", "20"))), "restarted later");
        assert!(lacks("20", Some(object("2", "20"))), "in the same second");
        assert!(lacks("21", Some(object("2", "10"))), "a key was removed");
        assert!(lacks("21", None), "deleted");
        assert!(!can_lack_change("21", None, None), "optional");
        assert!(
            !can_lack_change("21", None, Some(&object("2", "20"))),
            "added"
        );
    }
}
