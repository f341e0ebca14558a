//! What a drill runs on.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use super::cluster::ClusterSpec;
use super::definitions::Definitions;
use super::stream::StreamSpec;
use super::workload::Workload;
use crate::access::{Access, insert_secrets};
use crate::programs::app::AppSpec;
use crate::programs::command::CommandSpec;
use crate::programs::confinement::Confinement;
use crate::programs::contexts::{ContextTable, ContextTarget};

/// What a drill runs on: its clusters, streams and workload.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The number of replicas of every stream at the end, if the scenario expects another one than configured.
    pub expected_replicas: Option<u64>,
    /// Whether the work of the applications decides the result.
    pub checks_delivery: bool,
    pub cluster: ClusterSpec,
    /// An empty cluster that a step can fail over to.
    pub recovery_cluster: Option<ClusterSpec>,
    pub streams: Vec<StreamSpec>,
    /// What `definitions` has read.
    pub definitions: Option<Arc<Definitions>>,
    pub workload: Workload,
    pub apps: Vec<AppSpec>,
    /// The directory of the scenario file. Its paths and commands start there.
    pub directory: PathBuf,
    /// Where commands run, which is that directory unless the scenario names another one.
    pub command_directory: PathBuf,
    /// The contexts of commands, by name.
    pub contexts: BTreeMap<String, ContextTarget>,
    /// The same contexts, with all their settings.
    pub context_tables: BTreeMap<String, ContextTable>,
    pub step_commands: Vec<CommandSpec>,
    /// It applies to the commands of steps, and not to applications.
    pub confinement: Confinement,
    /// The users and the TLS of production. It is empty until the files of the cluster are read.
    pub access: Arc<Access>,
}

impl Setup {
    /// Returns the path of the user's build that stands for a version.
    pub fn binary_of(&self, version: &semver::Version) -> Option<PathBuf> {
        let path = self
            .clusters()
            .find_map(|cluster| cluster.binaries.get(version))?;
        Some(self.directory.join(path))
    }

    /// Returns the application with a name, or else the first one.
    pub fn service(&self, name: Option<&str>) -> Option<&AppSpec> {
        self.apps
            .iter()
            .find(|app| name.is_none_or(|name| app.name == name))
    }

    pub fn clusters(&self) -> impl Iterator<Item = &ClusterSpec> {
        std::iter::once(&self.cluster).chain(&self.recovery_cluster)
    }

    /// Describes what the drill does not judge, or has changed in the definitions.
    pub fn out_of_scope(&self) -> Vec<String> {
        let missing = self.definitions.iter().flat_map(|all| &all.missing);
        let missing = missing.map(|text| format!("missing in the definitions: {text}"));
        let of_streams = self.streams.iter().flat_map(|stream| {
            let workers = self.workload.workers.out_of_scope(stream);
            StreamSpec::out_of_scope(stream).into_iter().chain(workers)
        });
        missing.chain(of_streams).collect()
    }

    /// The commands of the steps and the applications. Those of a saved scenario come from their variables, if these are set.
    pub fn commands(&self) -> Vec<CommandSpec> {
        self.step_commands
            .iter()
            .cloned()
            .chain(self.apps.iter().map(AppSpec::command_spec))
            .map(|command| CommandSpec {
                text: insert_secrets(&command.text).unwrap_or(command.text),
                ..command
            })
            .collect()
    }

    /// Lets its scripts run unconfined if the kernel can't confine them.
    pub fn allow_unconfined(&mut self) {
        if let Confinement::On(exceptions) = &self.confinement {
            self.confinement = Confinement::IfPossible(exceptions.clone());
        }
    }

    /// Whether a cluster has a server configuration of the user.
    pub fn has_config(&self) -> bool {
        self.clusters().any(|cluster| cluster.config.is_some())
    }

    /// Whether it runs on a Helm release.
    pub fn is_on_kubernetes(&self) -> bool {
        self.cluster.release.is_some()
    }

    /// Whether leaf nodes connect the clusters, because a stream has its standby in the recovery cluster.
    pub fn has_leaf_nodes(&self) -> bool {
        self.streams.iter().any(|stream| stream.has_standby)
    }
}
