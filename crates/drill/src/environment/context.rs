//! The state of a drill that its steps share.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use lifeboat_harness::{Cluster, Error as HarnessError, Node};

use super::apps::App;
use super::artifacts::Artifacts;
use super::background_transfers::Transfer;
use super::clusters::Clusters;
use super::continuous_backup::ContinuousBackup;
use super::intent::Intent;
use super::outside_state::Outside;
use super::step_error::{Outcome, StepError, failed, not_run};
use super::workload::Publisher;
use super::workload::Recorder;
use super::workload::connect;
use crate::history::{Event, Observation};
use crate::spec::{ClusterSpec, NodeSelector, Setup, StreamSpec};
use lifeboat_engine::jetstream::Connection;

pub(crate) struct DrillContext<'a> {
    pub(crate) setup: &'a Setup,
    pub(crate) clusters: &'a Clusters,
    pub(crate) artifacts: &'a Artifacts,
    pub(crate) recorder: Recorder,
    pub(crate) publishers: Vec<Publisher>,
    pub(crate) continuous: ContinuousBackup,
    pub(super) apps: Mutex<Vec<Arc<App>>>,
    pub(super) observation: tokio::sync::Mutex<Observed>,
    changes: AtomicU64,
    names: Mutex<Names>,
    intent: Mutex<Intent>,
    outside: Mutex<Outside>,
    /// Transfers in the background, by the name of their backup.
    transfers: Mutex<BTreeMap<String, Transfer>>,
}

/// What the steps have named and numbered.
#[derive(Default)]
struct Names {
    nodes: BTreeMap<String, String>,
    /// Nodes that have the name of another node, by that name.
    swapped: BTreeMap<String, String>,
    backups: BTreeMap<String, NamedBackup>,
    /// The last sequences that promoted mirrors had received, by the name of the mirror.
    promotions: BTreeMap<String, u64>,
    /// The panics of servers that were recorded, each with its node.
    panics: BTreeSet<(String, String)>,
    /// The consumers that did not catch up at the end, each after its stream.
    stuck: BTreeSet<(String, String)>,
    corruptions: u64,
    objects: u64,
    commands: u64,
}

#[derive(Clone)]
pub(crate) struct NamedBackup {
    pub(crate) stream: String,
    pub(crate) path: PathBuf,
}

/// What the nodes reported last.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) cluster: Observation,
    /// The consumers with a leader, each after the name of its stream.
    pub(super) consumers: std::collections::BTreeSet<(String, String)>,
}

/// Whether the event changes something. Notes, observations and beginnings do not.
fn is_change(event: &Event) -> bool {
    !matches!(
        event,
        Event::Remark { .. }
            | Event::ClusterObserved { .. }
            | Event::StepStarted { .. }
            | Event::StepFinished { .. }
            | Event::FaultStarted { .. }
    )
}

impl<'a> DrillContext<'a> {
    pub(crate) fn new(
        setup: &'a Setup,
        clusters: &'a Clusters,
        artifacts: &'a Artifacts,
        recorder: Recorder,
        publishers: Vec<Publisher>,
    ) -> Self {
        Self {
            setup,
            clusters,
            artifacts,
            recorder,
            publishers,
            continuous: ContinuousBackup::default(),
            apps: Mutex::default(),
            observation: tokio::sync::Mutex::default(),
            changes: AtomicU64::new(0),
            names: Mutex::default(),
            intent: Mutex::default(),
            outside: Mutex::default(),
            transfers: Mutex::default(),
        }
    }

    /// The current cluster: the first one, or the recovery cluster after a failover.
    pub(crate) fn cluster(&self) -> &'a Cluster {
        self.clusters.current()
    }

    pub(crate) fn cluster_spec(&self) -> &'a ClusterSpec {
        let recovery = self.setup.recovery_cluster.as_ref();
        let recovery = recovery.filter(|_| self.clusters.has_failed_over());
        recovery.unwrap_or(&self.setup.cluster)
    }

    /// Connects to the region of the clients, or to the nodes that are not partitioned from the majority.
    pub(crate) async fn connection(&self) -> Outcome<Connection> {
        let (clients, urls) = (&self.recorder.clients, self.cluster().reachable_urls());
        if clients.are_regional() || urls.len() == self.cluster().client_urls().len() {
            return Ok(clients.admin());
        }
        connect(self.cluster(), urls).await.map_err(not_run)
    }

    // Streams

    pub(crate) fn stream(&self, name: &str) -> Outcome<&'a StreamSpec> {
        let mut streams = self.setup.streams.iter();
        let stream = streams.find(|stream| stream.name == name);
        stream.ok_or_else(|| not_run(format!("unknown stream {name}")))
    }

    pub(crate) fn publisher(&self, stream: &str) -> Outcome<&Publisher> {
        let mut publishers = self.publishers.iter();
        let publisher = publishers.find(|publisher| publisher.stream() == stream);
        publisher.ok_or_else(|| not_run(format!("{stream} has no publisher")))
    }

    /// Remembers which messages of its upstream a mirror had when it became an ordinary stream, to be promoted.
    pub(crate) fn set_promotion(&self, mirror: &str, last_sequence: u64) {
        let mut names = self.names();
        names.promotions.insert(mirror.to_owned(), last_sequence);
    }

    /// Remembers that a promoted mirror is a mirror again.
    pub(crate) fn clear_promotion(&self, mirror: &str) {
        self.names().promotions.remove(mirror);
    }

    /// The last sequence that a mirror had received when it was promoted.
    pub(crate) fn promotion(&self, mirror: &str) -> Option<u64> {
        self.names().promotions.get(mirror).copied()
    }

    /// The account as the scenario and the steps so far intend it.
    pub(crate) fn intent(&self) -> MutexGuard<'_, Intent> {
        self.intent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What other programs have done.
    pub(crate) fn outside(&self) -> MutexGuard<'_, Outside> {
        self.outside.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Remembers that a consumer did not catch up, so that the drill does not wait for it again.
    pub(crate) fn set_stuck(&self, stream: &str, consumer: &str) {
        let key = (stream.to_owned(), consumer.to_owned());
        self.names().stuck.insert(key);
    }

    pub(crate) fn is_stuck(&self, stream: &str, consumer: &str) -> bool {
        let key = (stream.to_owned(), consumer.to_owned());
        self.names().stuck.contains(&key)
    }

    // History

    pub(crate) fn record(&self, event: Event) {
        if is_change(&event) {
            self.changes.fetch_add(1, Ordering::Relaxed);
        }
        self.intent().observe(&event);
        self.recorder.record(event);
    }

    /// The number of recorded changes. It shows whether a failed step has changed something.
    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Relaxed)
    }

    /// Records information for the user. No checker uses it.
    pub(crate) fn note(&self, text: String) {
        self.recorder.listener.note(&text);
        self.record(Event::Remark { text });
    }

    // Faults

    /// Records a server that exited with a panic, and returns whether it did.
    pub(crate) fn record_panic(&self, error: &HarnessError) -> bool {
        let (HarnessError::Exited { node, .. }, Some(panic)) = (error, error.panic()) else {
            return false;
        };
        let is_new = self.names().panics.insert((node.clone(), panic.to_owned()));
        if is_new {
            self.record(Event::ServerPanicked {
                node: node.clone(),
                text: panic.to_owned(),
            });
        }
        true
    }

    /// Checks that no server has exited on its own. Records panics, because a step may restart the server.
    pub(crate) async fn check_alive(&self) -> Outcome {
        let alive = self.cluster().check_alive().await;
        alive.map_err(|error| {
            let _is_panic = self.record_panic(&error);
            not_run(error)
        })
    }

    /// The error of a server that did not start. A panic is a failure of the server.
    pub(crate) fn start_error(&self, error: HarnessError) -> StepError {
        if self.record_panic(&error) {
            failed(error)
        } else {
            not_run(error)
        }
    }

    // Nodes

    /// Finds the node that a selector means now.
    pub(crate) async fn node(&self, selector: &NodeSelector) -> Outcome<Node<'a>> {
        let name = self.select(selector).await?;
        Ok(self.cluster().node(&name))
    }

    /// The nodes of a region, or all nodes.
    pub(crate) fn nodes_of(&self, region: Option<&String>) -> Outcome<Vec<Node<'a>>> {
        let Some(region) = region else {
            return Ok(self.cluster().nodes());
        };
        let region = self.cluster().region(region).map_err(not_run)?;
        Ok(region.nodes())
    }

    /// Finds a node, records which one it is, and gives it a name for later steps.
    pub(crate) async fn select_and_name(
        &self,
        selector: &NodeSelector,
        name: Option<&String>,
    ) -> Outcome<Node<'a>> {
        let node = self.select(selector).await?;
        if let Some(name) = name {
            self.name_node(name, &node);
        }
        if selector.to_string() != node {
            self.note(format!("{selector} is {node}"));
        }
        Ok(self.cluster().node(&node))
    }

    pub(crate) fn name_node(&self, name: &str, node: &str) {
        let (name, node) = (name.to_owned(), node.to_owned());
        self.names().nodes.insert(name, node);
    }

    pub(crate) fn is_named(&self, node: &str) -> bool {
        self.names().nodes.values().any(|named| named == node)
    }

    /// The node that a name means: one that a step gave, or that of the node itself.
    pub(crate) fn named_node(&self, name: &str) -> String {
        let names = self.names();
        let node = names.nodes.get(name).or_else(|| names.swapped.get(name));
        node.map_or_else(|| name.to_owned(), Clone::clone)
    }

    /// All names of nodes in steps, each with the name of its server.
    pub(super) fn node_names(&self) -> Vec<(String, String)> {
        let nodes = self.cluster().nodes();
        let own = (nodes.iter()).map(|node| (self.name_of(node.name()), node.name().to_owned()));
        let mut all: Vec<_> = own.collect();
        all.extend(self.names().nodes.clone());
        all
    }

    /// The name of a node in steps. It differs from that of the server after [`Self::swap_names`].
    pub(crate) fn name_of(&self, node: &str) -> String {
        let names = self.names();
        let mut swapped = names.swapped.iter();
        let name = swapped.find(|(_, other)| *other == node);
        name.map_or(node, |(name, _)| name).to_owned()
    }

    /// Swaps the names of two nodes, also those that steps gave them.
    pub(crate) fn swap_names(&self, one: &str, other: &str) {
        let mut names = self.names();
        for node in [one, other] {
            if !names.swapped.values().any(|swapped| swapped == node) {
                names.swapped.insert(node.to_owned(), node.to_owned());
            }
        }
        let Names { nodes, swapped, .. } = &mut *names;
        for node in nodes.values_mut().chain(swapped.values_mut()) {
            if node == one {
                other.clone_into(node);
            } else if node == other {
                one.clone_into(node);
            }
        }
    }

    // Backups

    pub(crate) fn name_backup(&self, backup: &str, stream: &str, path: PathBuf) {
        let stream = stream.to_owned();
        let named = NamedBackup { stream, path };
        self.names().backups.insert(backup.to_owned(), named);
    }

    pub(crate) fn named_backup(&self, backup: &str) -> Outcome<NamedBackup> {
        let named = self.names().backups.get(backup).cloned();
        named.ok_or_else(|| not_run(format!("there is no backup `{backup}`")))
    }

    pub(super) fn backup_names(&self) -> Vec<String> {
        self.names().backups.keys().cloned().collect()
    }

    pub(crate) fn add_transfer(&self, backup: &str, transfer: Transfer) {
        self.transfers().insert(backup.to_owned(), transfer);
    }

    pub(crate) fn take_transfer(&self, backup: &str) -> Outcome<Transfer> {
        let transfer = self.transfers().remove(backup);
        transfer.ok_or_else(|| not_run(format!("no transfer of backup `{backup}` is in progress")))
    }

    pub(crate) fn cancel_transfers(&self) {
        self.transfers().clear();
        self.continuous.stop();
    }

    // Numbers, so that random content and corruptions differ

    pub(crate) fn next_corruption(&self) -> u64 {
        let mut names = self.names();
        names.corruptions += 1;
        names.corruptions
    }

    pub(crate) fn next_object(&self) -> u64 {
        let mut names = self.names();
        names.objects += 1;
        names.objects
    }

    pub(crate) fn next_command(&self) -> u64 {
        let mut names = self.names();
        names.commands += 1;
        names.commands
    }

    fn transfers(&self) -> MutexGuard<'_, BTreeMap<String, Transfer>> {
        self.transfers
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
