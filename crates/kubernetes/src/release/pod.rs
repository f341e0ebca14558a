//! A pod with a server.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use semver::Version;
use serde_json::Value;

use super::store_history::{Location, Store, StoreHistory};
use crate::json::{items, name_of, text};

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Pod {
    pub(super) name: String,
    pub(super) uid: String,
    /// The name of its `StatefulSet`.
    pub(super) owner: String,
    pub(super) ordinal: usize,
    pub(super) created: String,
    pub(super) labels: Value,
    pub(super) revision: String,
    pub(super) is_terminating: bool,
    pub(super) is_ready: bool,
    pub(super) spec: Value,
    /// The container of the server, and its status.
    pub(super) container: Value,
    pub(super) status: Value,
    /// Why it is not scheduled, or why one of its containers does not run.
    pub(super) obstacle: Option<String>,
}

/// A server that has responded through a port-forward.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Endpoint {
    pub(super) name: String,
    pub(super) version: Version,
    /// The directory of the accounts in its container.
    pub(super) store: PathBuf,
    pub(super) client: SocketAddr,
    pub(super) monitor: SocketAddr,
}

/// All that is known of one ordinal of the `StatefulSet`.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Slot {
    /// Its pod, or its last one.
    pub(super) pod: Pod,
    pub(super) has_pod: bool,
    /// Its server, or its last one.
    pub(super) server: Option<Endpoint>,
    pub(super) has_server: bool,
    pub(super) stores: StoreHistory,
}

impl Pod {
    /// Returns nothing unless a `StatefulSet` has created it, and it has this container.
    pub(super) fn parse(object: &Value, container: &str) -> Option<Self> {
        let (metadata, status) = (&object["metadata"], &object["status"]);
        let named = |list| {
            items(list)
                .iter()
                .find(|one| one["name"] == container)
                .cloned()
        };
        // It keeps this label if its StatefulSet is deleted with `--cascade=orphan`.
        let (owner, ordinal) = metadata["labels"]["statefulset.kubernetes.io/pod-name"]
            .as_str()?
            .rsplit_once('-')?;
        let condition = |kind: &str| {
            items(&status["conditions"])
                .iter()
                .find(|one| one["type"] == kind)
        };
        let unscheduled = condition("PodScheduled").filter(|one| one["status"] == "False");
        let statuses = items(&status["initContainerStatuses"])
            .iter()
            .chain(items(&status["containerStatuses"]));
        let mut waiting = statuses.map(|one| &one["state"]["waiting"]);
        let obstacle = unscheduled.or_else(|| waiting.find(|one| one["message"].is_string()));
        Some(Self {
            name: name_of(object).to_owned(),
            uid: text(&metadata["uid"]).to_owned(),
            owner: owner.to_owned(),
            ordinal: ordinal.parse().ok()?,
            created: text(&metadata["creationTimestamp"]).to_owned(),
            labels: metadata["labels"].clone(),
            revision: text(&metadata["labels"]["controller-revision-hash"]).to_owned(),
            is_terminating: metadata["deletionTimestamp"].is_string(),
            is_ready: condition("Ready").is_some_and(|one| one["status"] == "True"),
            spec: object["spec"].clone(),
            container: named(&object["spec"]["containers"])?,
            status: named(&status["containerStatuses"]).unwrap_or_default(),
            obstacle: obstacle
                .map(|one| format!("{}: {}", text(&one["reason"]), text(&one["message"]))),
        })
    }

    /// Returns the id of the server's container while that runs. Each restart has another one.
    pub(super) fn running_container(&self) -> Option<&str> {
        self.status["containerID"]
            .as_str()
            .filter(|_| self.status["state"]["running"].is_object())
    }

    /// Returns the exit code of the server's current or previous container, if that has this id and has ended.
    pub(super) fn exit_code_of(&self, container: &str) -> Option<i64> {
        let ends = ["state", "lastState"].map(|state| &self.status[state]["terminated"]);
        ends.iter().find(|end| end["containerID"] == container)?["exitCode"].as_i64()
    }

    pub(super) fn restarts(&self) -> u64 {
        self.status["restartCount"].as_u64().unwrap_or(0)
    }

    pub(super) fn claims(&self) -> impl Iterator<Item = &str> {
        let volumes = items(&self.spec["volumes"]).iter();
        volumes.filter_map(|one| one["persistentVolumeClaim"]["claimName"].as_str())
    }

    /// Returns the claim that has a directory of the server, and the path in its volume.
    pub(super) fn claim_of(&self, directory: &Path) -> Option<(&str, PathBuf)> {
        let mounts = items(&self.container["volumeMounts"]).iter();
        let mounts = mounts.filter_map(|mount| {
            Some((
                mount,
                directory.strip_prefix(text(&mount["mountPath"])).ok()?,
            ))
        });
        let (mount, rest) = mounts.min_by_key(|(_, rest)| rest.components().count())?;
        let volume = items(&self.spec["volumes"])
            .iter()
            .find(|one| one["name"] == mount["name"])?;
        let claim = volume["persistentVolumeClaim"]["claimName"].as_str()?;
        let sub_path = text(&mount["subPathExpr"]);
        sub_path
            .is_empty()
            .then(|| (claim, Path::new(text(&mount["subPath"])).join(rest)))
    }
}

impl Slot {
    pub(super) fn set_server(&mut self, server: Endpoint) {
        let location = match self.pod.claim_of(&server.store) {
            Some((name, path)) => Location::Claim {
                name: name.to_owned(),
                path,
            },
            None => Location::Pod(self.pod.uid.clone()),
        };
        self.stores.add(Store {
            server_name: server.name.clone(),
            location,
        });
        self.server = Some(server);
        self.has_server = true;
    }

    pub(super) fn store(&self) -> Option<(&str, PathBuf)> {
        self.pod.claim_of(&self.server.as_ref()?.store)
    }

    /// Returns the name of its server, or that of its pod until a server has responded.
    pub(super) fn name(&self) -> &str {
        self.server
            .as_ref()
            .map_or(&self.pod.name, |server| &server.name)
    }
}
