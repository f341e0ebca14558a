//! Watches the pods of a namespace. Each running server gets a port-forward, and each container has its log saved, because
//! Kubernetes deletes that with the pod.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::PathBuf;
use std::sync::Arc;

use lifeboat_harness::MAX_NODES;
use serde_json::Value;
use tokio::sync::watch::Sender;
use tokio::task::{AbortHandle, JoinSet};

use super::forward::forward;
use super::pod::{Pod, Slot};
use super::store_history::StoreHistory;
use super::watch::{Objects, list_path, watch};
use crate::json::name_of;
use crate::tool::{MAX_OUTPUT, Tool};

pub(super) type Slots = BTreeMap<usize, Slot>;

pub(super) struct Observer {
    pub(super) kubectl: Tool,
    pub(super) namespace: String,
    pub(super) stateful_set: String,
    pub(super) container: String,
    /// The ports for clients and for monitoring.
    pub(super) ports: [u16; 2],
    /// It gets a directory for each pod.
    pub(super) logs: PathBuf,
    pub(super) slots: Arc<Sender<Slots>>,
    /// The `StatefulSet`s.
    pub(super) sets: Sender<Vec<Value>>,
}

/// What an observer has started.
#[derive(Default)]
struct Work {
    /// The name of the `StatefulSet` whose pods are the nodes.
    followed: String,
    /// The port-forward of each ordinal, after the id of its container.
    forwards: BTreeMap<usize, (String, AbortHandle)>,
    /// The containers whose logs are saved.
    logged: BTreeSet<String>,
    tasks: JoinSet<()>,
}

impl Observer {
    /// It runs until it is dropped.
    pub(super) async fn run(self) {
        let (mut work, namespace) = (Work::default(), &self.namespace);
        work.followed.clone_from(&self.stateful_set);
        let [pods, sets] = ["pods", "statefulsets"].map(|kind| list_path(namespace, kind));
        tokio::join!(
            watch(&self.kubectl, &pods, |pods| self.update(pods, &mut work)),
            watch(&self.kubectl, &sets, |sets| drop(
                self.sets.send_replace(sets.values().cloned().collect())
            )),
        );
    }

    fn update(&self, pods: &Objects, work: &mut Work) {
        while work.tasks.try_join_next().is_some() {}
        let pods = pods
            .values()
            .filter_map(|one| Pod::parse(one, &self.container));
        let mut pods = Vec::from_iter(pods.filter(|pod| pod.ordinal < MAX_NODES));
        // Another StatefulSet takes the place of the followed one only when that is gone, as after a new name.
        let exists = |name: &str| self.sets.borrow().iter().any(|set| name_of(set) == name);
        if !exists(&work.followed)
            && pods.iter().all(|pod| pod.owner != work.followed)
            && let Some(pod) = pods.iter().find(|pod| exists(&pod.owner))
        {
            work.followed.clone_from(&pod.owner);
        }
        pods.retain(|pod| pod.owner == work.followed);
        let current = BTreeMap::from_iter(pods.into_iter().map(|pod| (pod.ordinal, pod)));
        work.forwards.retain(|ordinal, (container, task)| {
            let is_running =
                current.get(ordinal).and_then(Pod::running_container) == Some(container);
            if !is_running {
                task.abort();
            }
            is_running
        });
        self.slots.send_modify(|slots| {
            for (ordinal, slot) in slots.iter_mut() {
                slot.has_pod = current.contains_key(ordinal);
                slot.has_server &= work.forwards.contains_key(ordinal);
            }
            for (ordinal, pod) in &current {
                let new = || Slot {
                    pod: pod.clone(),
                    has_pod: true,
                    server: None,
                    has_server: false,
                    stores: StoreHistory::default(),
                };
                slots.entry(*ordinal).or_insert_with(new).pod = pod.clone();
            }
        });
        for pod in current.values() {
            self.save_logs(pod, work);
            self.start_forward(pod, work);
        }
    }

    fn start_forward(&self, pod: &Pod, work: &mut Work) {
        let (ordinal, slots) = (pod.ordinal, Arc::clone(&self.slots));
        let Some(container) = pod
            .running_container()
            .filter(|_| !work.forwards.contains_key(&ordinal))
        else {
            return;
        };
        let own = container.to_owned();
        let report = move |server| {
            slots.send_modify(|slots| {
                let slot = slots.get_mut(&ordinal);
                if let Some(slot) =
                    slot.filter(|slot| slot.has_pod && slot.pod.running_container() == Some(&own))
                {
                    slot.set_server(server);
                }
            });
        };
        let task = work.tasks.spawn(forward(
            self.kubectl.clone(),
            pod.name.clone(),
            self.ports,
            report,
        ));
        work.forwards.insert(ordinal, (container.to_owned(), task));
    }

    fn save_logs(&self, pod: &Pod, work: &mut Work) {
        let status = &pod.status;
        let has_started =
            status["state"]["running"].is_object() || status["state"]["terminated"].is_object();
        // A server can exit before it is seen running.
        let containers = [
            (
                status["lastState"]["terminated"]["containerID"].as_str(),
                "--previous",
            ),
            (
                status["containerID"].as_str().filter(|_| has_started),
                "--follow",
            ),
        ];
        for (id, option) in containers {
            if !id.is_some_and(|id| work.logged.insert(id.to_owned())) {
                continue;
            }
            let limit = format!("--limit-bytes={MAX_OUTPUT}");
            let mut command = self.kubectl.command(&[
                "logs",
                &pod.name,
                "--container",
                &self.container,
                option,
                &limit,
            ]);
            let directory = self.logs.join(&pod.name);
            work.tasks.spawn(async move {
                let open = |()| {
                    File::options()
                        .create(true)
                        .append(true)
                        .open(directory.join("server.log"))
                };
                // An error of kubectl is in the log then.
                if let Ok((file, errors)) = fs::create_dir_all(&directory)
                    .and_then(open)
                    .and_then(|file| Ok((file.try_clone()?, file)))
                {
                    let _ended = command.stdout(file).stderr(errors).status().await;
                }
            });
        }
    }
}
