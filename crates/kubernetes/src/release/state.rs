//! A running release, and the cluster of the harness that mirrors its pods.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use lifeboat_harness::internal::PrivateDirectory;
use lifeboat_harness::{Cluster, ServerBinary, ServerSource};
use lifeboat_wait::pause_for;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::observer::Slots;
use super::pod::Slot;
use super::watch::list_path;
use crate::chart::{Chart, ClientView, Guard, Logins, Server};
use crate::cluster::Namespace;
use crate::error::{Error, Result};
use crate::json::{items, text};
use crate::tool::Tool;

const RENAMED_WITHIN_SECONDS: u32 = 10;

/// The release as it was installed. A chart can generate passwords, so this is read from the cluster.
pub(super) struct Baseline {
    pub(super) objects: Vec<Value>,
    pub(super) view: ClientView,
    /// The containers of the servers that have started with these objects.
    pub(super) containers: BTreeSet<String>,
}

/// A copy of a release in a namespace of its own. Dropping it deletes the namespace.
pub struct Release {
    /// They are declared first, so that they end before the namespace.
    pub(super) _tasks: JoinSet<()>,
    pub(super) namespace: Namespace,
    /// It changes when something else has deleted the namespace.
    pub(super) is_deleted: watch::Receiver<bool>,
    /// Both have rights only in the namespace.
    pub(super) kubectl: Tool,
    pub(super) helm: Tool,
    pub(super) guard: Guard,
    pub(super) chart: Chart,
    /// The server as it was installed.
    pub(super) server: Server,
    pub(super) logins: Logins,
    /// Whether the configuration has had a key at the installation or at a later check.
    pub(super) is_encrypted: AtomicBool,
    pub(super) baseline: OnceLock<Baseline>,
    pub(super) slots: Arc<watch::Sender<Slots>>,
    /// The `StatefulSet`s, which can be a moment old.
    pub(super) sets: watch::Receiver<Vec<Value>>,
    pub(super) reader_image: Option<String>,
    /// For each ordinal: the path of the store in its reader, or nothing if it has no claim.
    pub(super) readers: OnceLock<BTreeMap<usize, Result<Option<PathBuf>, String>>>,
    pub(super) artifacts: PathBuf,
    pub(super) notes: Mutex<Vec<String>>,
    /// What the upgrades would change in production, but overrides have removed.
    pub(super) hidden_changes: tokio::sync::Mutex<BTreeSet<String>>,
    pub(super) directory: PrivateDirectory,
}

impl Release {
    /// Returns the name of the namespace.
    pub fn namespace(&self) -> &str {
        &self.namespace.name
    }

    /// Requests the objects of one kind.
    pub(super) async fn list(&self, kind: &str) -> Result<Vec<Value>> {
        let path = list_path(self.namespace(), kind);
        let list = self.kubectl.json(&["get", "--raw", &path]).await?;
        Ok(items(&list["items"]).to_vec())
    }

    pub(super) fn slots(&self) -> Slots {
        self.slots.borrow().clone()
    }

    pub(super) fn slot(&self, ordinal: usize) -> Result<Slot> {
        let slot = self.slots().remove(&ordinal).filter(|slot| slot.has_pod);
        slot.ok_or_else(|| Error::Failed(format!("there is no pod with the ordinal {ordinal}")))
    }

    pub(super) fn note(&self, text: String) {
        self.notes.lock().push(text);
    }

    /// Returns what the user should know, and was not returned yet.
    pub fn take_notes(&self) -> Vec<String> {
        std::mem::take(&mut self.notes.lock())
    }

    /// Returns the names of the pods that have existed, by ordinal.
    pub fn pods(&self) -> BTreeMap<usize, String> {
        self.slots()
            .into_iter()
            .map(|(ordinal, slot)| (ordinal, slot.pod.name))
            .collect()
    }

    /// Returns the name and the container of each server that runs, and is not being shut down.
    pub fn serving(&self) -> BTreeSet<(String, String)> {
        let slots = self.slots.borrow();
        let serving = slots
            .values()
            .filter(|slot| slot.has_server && !slot.pod.is_terminating);
        serving
            .filter_map(|slot| {
                Some((
                    slot.name().to_owned(),
                    slot.pod.running_container()?.to_owned(),
                ))
            })
            .collect()
    }

    /// Returns the servers that the `StatefulSet` asks for, and that do not run.
    pub fn absent_servers(&self) -> Vec<String> {
        let sets = self.with_servers(&self.sets.borrow());
        let wanted = sets
            .first()
            .and_then(|set| set["spec"]["replicas"].as_u64())
            .unwrap_or(0);
        let slots = self.slots().into_values();
        let absent = slots.filter(|slot| {
            (slot.pod.ordinal as u64) < wanted && slot.server.is_some() && !slot.has_server
        });
        absent.map(|slot| slot.name().to_owned()).collect()
    }

    /// Returns the accounts with JetStream that the drill does not use.
    pub fn unused_accounts(&self) -> Vec<String> {
        self.logins.unused_accounts(&self.server)
    }

    /// Returns the image and the version of the first server that has responded.
    pub fn image(&self) -> Option<ServerBinary> {
        self.slots().into_values().find_map(|slot| {
            Some(ServerBinary {
                path: PathBuf::from(text(&slot.pod.container["image"])),
                version: slot.server?.version,
                sha256: text(&slot.pod.status["imageID"])
                    .rsplit(':')
                    .next()?
                    .to_owned(),
                source: ServerSource::Image,
            })
        })
    }

    /// Returns a cluster with a node for each pod, in the order of their ordinals.
    ///
    /// # Errors
    /// If no server has responded, or its name is invalid.
    pub async fn cluster(&self) -> Result<Cluster> {
        let image = self
            .image()
            .ok_or_else(|| Error::Failed(String::from("the release has no server")))?;
        let cluster = Cluster::observed(
            &self.chart.release,
            image,
            self.logins.credentials(),
            !self.server.is_clustered(),
        );
        let cluster = cluster.map_err(|error| Error::Failed(error.to_string()))?;
        self.update(&cluster).await?;
        Ok(cluster)
    }

    /// Gives a cluster the current names, states and addresses of the servers.
    ///
    /// # Errors
    /// If a name is invalid.
    pub async fn update(&self, cluster: &Cluster) -> Result<()> {
        let slots = self.slots();
        // Nodes are numbered without gaps.
        for (ordinal, slot) in (0..).map_while(|ordinal| slots.get_key_value(&ordinal)) {
            let addresses = slot
                .server
                .as_ref()
                .filter(|_| slot.has_server)
                .map(|one| (one.client, one.monitor));
            let observed = cluster.observe(*ordinal, slot.name(), addresses).await;
            observed.map_err(|error| Error::Failed(format!("pod {}: {error}", slot.pod.name)))?;
        }
        Ok(())
    }

    pub(super) fn with_servers(&self, sets: &[Value]) -> Vec<Value> {
        let has_server = |set: &&Value| {
            items(&set["spec"]["template"]["spec"]["containers"])
                .iter()
                .any(|one| one["name"] == *self.server.container)
        };
        sets.iter().filter(has_server).cloned().collect()
    }

    /// Returns when two `StatefulSet`s exist for longer than Helm needs to rename one.
    async fn find_second_set(&self) {
        let mut seconds = 0;
        while seconds < RENAMED_WITHIN_SECONDS {
            pause_for(Duration::from_secs(1)).await;
            seconds = if self.with_servers(&self.sets.borrow()).len() > 1 {
                seconds + 1
            } else {
                0
            };
        }
    }

    /// Keeps a cluster up to date. It returns only if the drill can't continue.
    pub async fn follow(&self, cluster: &Cluster) -> Error {
        let (mut changes, mut is_deleted) = (self.slots.subscribe(), self.is_deleted.clone());
        let mut second_set = std::pin::pin!(self.find_second_set());
        loop {
            if let Err(error) = self.update(cluster).await {
                return error;
            }
            tokio::select! {
                _changed = changes.changed() => {}
                () = &mut second_set => {
                    return Error::Failed(String::from("the namespace has a second StatefulSet with servers, and a drill can follow only one"));
                }
                _deleted = is_deleted.wait_for(|is_deleted| *is_deleted) => {
                    return Error::Failed(format!("something else has deleted the namespace {}", self.namespace()));
                }
            }
        }
    }

    /// Deletes the namespace, and returns the last notes.
    pub async fn close(mut self) -> Vec<String> {
        let name = self.namespace().to_owned();
        match self.namespace.context.retained_volumes(&name).await {
            Ok(retained) if retained.is_empty() => {}
            Ok(retained) => self.note(format!(
                "these volumes stay, because their class retains them: {}",
                retained.join(", ")
            )),
            Err(error) => self.note(format!(
                "it is unknown whether volumes of namespace {name} stay: {error}"
            )),
        }
        let is_deleted = *self.is_deleted.borrow();
        if let (Err(error), false) = (self.namespace.delete().await, is_deleted) {
            self.note(format!(
                "namespace {name} was not deleted: {error}; run `lifeboat drill sweep`"
            ));
        }
        self.take_notes()
    }
}
