//! The state of a drill that its steps share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use lifeboat_harness::{Cluster, Error as HarnessError, Node};
use parking_lot::Mutex;

use super::apps::Apps;
use super::artifacts::Artifacts;
use super::clusters::Clusters;
use super::continuous_backup::ContinuousBackup;
use super::intent::Intent;
use super::outside_state::Outside;
use super::state::{Backups, NodeNames, Numbers, Promotions, ServiceTest, StuckConsumers};
use super::step_error::{Outcome, StepError, failed, not_run};
use super::workload::Publisher;
use super::workload::Recorder;
use crate::history::{AccountFact, Event, Observation, ServiceFact};
use lifeboat_spec::internal::{ClusterSpec, NodeSelector, Setup, StreamSpec};

pub(crate) struct DrillContext<'a> {
    pub(crate) setup: &'a Setup,
    pub(crate) clusters: &'a Clusters,
    pub(crate) artifacts: &'a Artifacts,
    pub(crate) recorder: Recorder,
    pub(crate) publishers: Vec<Publisher>,
    /// The publishers that steps have needed for the streams of clients.
    pub(super) client_publishers: Mutex<BTreeMap<String, Publisher>>,
    pub(crate) continuous: ContinuousBackup,
    pub(crate) apps: Apps,
    pub(super) service: Mutex<ServiceTest>,
    /// Wakes the task that carries out the faults of a service.
    pub(super) service_fault_began: tokio::sync::Notify,
    pub(crate) names: NodeNames,
    pub(crate) backups: Backups,
    pub(crate) promotions: Promotions,
    pub(crate) stuck: StuckConsumers,
    pub(crate) numbers: Numbers,
    /// The account as the scenario and the steps so far intend it.
    pub(crate) intent: Mutex<Intent>,
    /// What other programs have done.
    pub(crate) outside: Mutex<Outside>,
    pub(super) observation: tokio::sync::Mutex<Observed>,
    /// The panics of servers that were recorded, each with its node.
    panics: Mutex<BTreeSet<(String, String)>>,
    /// The server versions that were recorded.
    pub(super) versions: Mutex<BTreeSet<String>>,
    changes: AtomicU64,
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
            apps: Apps::new(setup, &recorder.history),
            recorder,
            publishers,
            client_publishers: Mutex::default(),
            continuous: ContinuousBackup::default(),
            service: Mutex::default(),
            service_fault_began: tokio::sync::Notify::new(),
            names: NodeNames::default(),
            backups: Backups::default(),
            promotions: Promotions::default(),
            stuck: StuckConsumers::default(),
            numbers: Numbers::default(),
            intent: Mutex::default(),
            outside: Mutex::default(),
            observation: tokio::sync::Mutex::default(),
            panics: Mutex::default(),
            versions: Mutex::default(),
            changes: AtomicU64::new(0),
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

    // History

    pub(crate) fn record(&self, event: Event) {
        if is_change(&event) {
            self.changes.fetch_add(1, Ordering::Relaxed);
        }
        self.intent.lock().observe(&event);
        let changes = self.intent.lock().restore_consumers(&event);
        self.recorder.record(event);
        for fact in changes {
            self.recorder.record(Event::Account { fact });
        }
    }

    pub(crate) fn record_service(&self, fact: ServiceFact) {
        self.record(Event::Account {
            fact: AccountFact::Service(fact),
        });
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
        let is_new = self.panics.lock().insert((node.clone(), panic.to_owned()));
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
            self.names.give(name, &node);
        }
        if selector.to_string() != node {
            self.note(format!("{selector} is {node}"));
        }
        Ok(self.cluster().node(&node))
    }

    pub(crate) fn cancel_transfers(&self) {
        self.backups.cancel_transfers();
        self.continuous.stop();
    }
}
