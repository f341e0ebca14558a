//! The names that the steps of a scenario can use, and what the steps do, collected from top to bottom.

mod apps;
mod commands;
mod creation;
mod failover;
mod nodes;
mod publishing;
mod release;
mod streams;
mod system;

pub use release::{RELEASE_STEPS, SHARED_STEPS};

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use lifeboat_harness::Capability;
use semver::Version;
use serde_json::{Map, Value};

use super::at::{At, Result, SpecError};
use super::node_selector::{NodeSelector, Nodes};
use super::stream::{StreamSpec, choose_subjects, example_subject, subjects_of};
use super::stream_config::{Config, Place, add_retention, check_evicts_nothing, config_fields};
use crate::setup::Setup;
use lifeboat_check::model::StreamSource;
use lifeboat_model::internal::did_you_mean;

/// What all steps of a scenario do together.
#[derive(Debug, Clone, Default)]
pub struct Effects {
    pub injects_faults: bool,
    pub restores: bool,
    /// Whether a command is marked with `restores`.
    pub restores_by_command: bool,
    pub runs_commands: bool,
    pub needs_repository: bool,
    pub rolls_back: bool,
    pub cuts_power: bool,
    pub deletes_messages: bool,
    pub added_nodes: usize,
    pub servers: BTreeSet<Version>,
    /// The charts to which steps upgrade a release.
    pub charts: Vec<crate::release::ChartSpec>,
}

/// The names that exist at a point of the scenario.
#[derive(Debug, Clone)]
pub struct Scope {
    setup: Setup,
    pub effects: Effects,
    has_failed_over: bool,
    node_names: BTreeSet<String>,
    /// Names that servers had before a step renamed them.
    former_names: BTreeSet<String>,
    /// Number of nodes that steps added to the current cluster.
    added_nodes: usize,
    /// Backups, each with its stream and the number of replicas that it had. Backups of whole accounts have neither.
    backups: BTreeMap<String, Option<(String, u64)>>,
    /// The backups that commands make.
    command_backups: BTreeSet<String>,
    system_backups: BTreeSet<String>,
    /// Saved configurations, and whether each has the positions of consumers.
    saved_configs: BTreeMap<String, bool>,
    /// Mirrors that steps promote.
    promoted: BTreeSet<String>,
    /// Transfers in the background by the name of their backup, and where they began.
    transfers: BTreeMap<String, Range<usize>>,
    disk_copies: BTreeMap<String, Vec<NodeSelector>>,
    configs: BTreeMap<String, Map<String, Value>>,
    /// The streams that steps have named.
    used_streams: RefCell<BTreeSet<String>>,
    /// The consumers that steps have created, updated or deleted, by stream and name, and whether they exist.
    consumers: BTreeMap<(String, String), bool>,
    /// The streams that the clients of a lab have created.
    client_streams: Vec<StreamSpec>,
    /// The kinds of the steps so far.
    steps: Vec<&'static str>,
    step: Range<usize>,
}

impl Scope {
    pub fn new(setup: Setup, client_streams: Vec<StreamSpec>) -> Self {
        let configs = setup.streams.iter();
        let configs = configs.map(|stream| (stream.name.clone(), stream.config.clone()));
        Self {
            configs: configs.collect(),
            setup,
            effects: Effects::default(),
            has_failed_over: false,
            node_names: BTreeSet::new(),
            former_names: BTreeSet::new(),
            added_nodes: 0,
            backups: BTreeMap::new(),
            command_backups: BTreeSet::new(),
            system_backups: BTreeSet::new(),
            saved_configs: BTreeMap::new(),
            promoted: BTreeSet::new(),
            transfers: BTreeMap::new(),
            disk_copies: BTreeMap::new(),
            consumers: BTreeMap::new(),
            used_streams: RefCell::default(),
            client_streams,
            steps: Vec::new(),
            step: 0..0,
        }
    }

    pub fn start_step(&mut self, span: Range<usize>) {
        self.step = span;
    }

    pub fn end_step(&mut self, kind: &'static str) {
        self.steps.push(kind);
    }

    /// Whether a step of the `later` kind follows one of the `first` kind.
    pub fn follows(&self, first: &str, later: &str) -> bool {
        let mut steps = self.steps.iter();
        steps.any(|kind| *kind == first) && steps.any(|kind| *kind == later)
    }

    /// An error about the whole step.
    pub fn step_error(&self, message: impl Into<String>) -> SpecError {
        SpecError {
            span: self.step.clone(),
            message: message.into(),
        }
    }

    /// Returns what the drill runs on, with the requirements of all steps.
    pub fn finish(mut self, is_unfinished: bool) -> Result<(Setup, Effects)> {
        if let Some((name, started)) = self.transfers.first_key_value()
            && !is_unfinished
        {
            let message = format!(
                "the transfer of backup `{name}` never ends: add `end_backup`, `end_restore` or `cancel_transfer`"
            );
            return Err(SpecError {
                span: started.clone(),
                message,
            });
        }
        for spec in &mut self.setup.streams {
            if let Some(config) = self.configs.get_mut(&spec.name) {
                config.extend(spec.expect.config.clone());
                add_retention(&mut spec.retention, config);
            }
        }
        choose_subjects(&mut self.setup.streams);
        Ok((self.setup, self.effects))
    }

    pub fn cluster(&self) -> &crate::cluster::ClusterSpec {
        let recovery = self.setup.recovery_cluster.as_ref();
        let recovery = recovery.filter(|_| self.has_failed_over);
        recovery.unwrap_or(&self.setup.cluster)
    }

    pub fn require(&mut self, capability: Capability) {
        let cluster = match &mut self.setup.recovery_cluster {
            Some(recovery) if self.has_failed_over => recovery,
            Some(_) | None => &mut self.setup.cluster,
        };
        cluster.requires.insert(capability);
    }

    // Streams

    /// Checks that publishers write to a stream.
    pub fn published_stream(&self, name: &At<String>) -> Result<()> {
        let stream = self.stream(name)?;
        let reason = match &stream.source {
            StreamSource::Publishers => return Ok(()),
            _ if stream.details.unjudged.is_some() => {
                stream.details.unjudged.clone().unwrap_or_default()
            }
            StreamSource::Objects => String::from("`put_objects` fills it"),
            StreamSource::Mirror(_) | StreamSource::Sources(_) => {
                let upstreams = stream.source.upstreams().join(", ");
                format!("its messages come from {upstreams}")
            }
        };
        Err(name.error(format!("`{name}` has no publishers: {reason}")))
    }

    /// Checks that a step can delete messages of a stream: the content of mirrors is compared with their
    /// upstreams.
    pub fn delete_messages(&mut self, name: &At<String>) -> Result<()> {
        self.effects.deletes_messages = true;
        if self.stream(name)?.source.is_published() {
            return Ok(());
        }
        Err(name.error("messages can be deleted only from streams with publishers"))
    }

    /// Checks fields that a step changes in the configuration of a stream, and adds them.
    pub fn change_config(&mut self, stream: &str, changes: &Config, place: Place) -> Result<()> {
        let fields = config_fields(changes, place)?;
        let Some(spec) = self.setup.streams.iter_mut().find(|one| one.name == stream) else {
            return Ok(());
        };
        if !spec.source.is_published() {
            check_evicts_nothing(&spec.source, changes)?;
        }
        let subjects = subjects_of(&fields).filter_map(example_subject);
        spec.details.subjects_of_steps.extend(subjects);
        if let Some(config) = self.configs.get_mut(stream) {
            config.extend(fields);
            add_retention(&mut spec.retention, config);
        }
        Ok(())
    }

    /// Records the number of replicas after an update.
    pub fn set_replicas(&mut self, stream: &str, replicas: Option<u64>) {
        let replicas = replicas.and_then(|count| usize::try_from(count).ok());
        let mut streams = self.setup.streams.iter_mut();
        if let Some(replicas) = replicas
            && let Some(spec) = streams.find(|spec| spec.name == stream)
        {
            spec.replicas = spec.expected_replicas.unwrap_or(replicas);
        }
    }

    pub fn bucket(&self, bucket: &At<String>, prefix: &str) -> Result<&StreamSpec> {
        bucket.check_name("bucket name")?;
        let name = format!("{prefix}{bucket}");
        self.all_streams()
            .find(|stream| stream.name == name)
            .ok_or_else(|| {
                let buckets = self
                    .all_streams()
                    .filter_map(|stream| stream.name.strip_prefix(prefix));
                let hint = did_you_mean(bucket, &buckets.collect::<Vec<_>>());
                bucket.error(format!(
                    "unknown bucket `{bucket}`: there is no stream `{name}`{hint}"
                ))
            })
    }

    // Backups

    /// Adds a backup. Backups of whole accounts have no stream.
    pub fn add_backup(&mut self, name: &At<String>, stream: Option<&At<String>>) -> Result<()> {
        name.check_name("backup name")?;
        let stream = stream.map(|stream| self.stream(stream)).transpose()?;
        let stream = stream.map(|stream| (stream.name.clone(), stream.replicas as u64));
        if self.backups.insert((**name).clone(), stream).is_some() {
            return Err(name.error(format!("duplicate backup `{name}`")));
        }
        Ok(())
    }

    /// Returns the stream of a backup that a step restores.
    pub fn restore(&mut self, name: &At<String>) -> Result<String> {
        self.restore_by_step(name)?;
        let known: Vec<_> = self.backups.keys().collect();
        let hint = did_you_mean(name, &known);
        match self.backups.get(&**name) {
            Some(Some((stream, _))) => Ok(stream.clone()),
            Some(None) => {
                let message =
                    format!("`{name}` is the backup of an account: use `restore_account`");
                Err(name.error(message))
            }
            None => Err(name.error(format!("no earlier step makes a backup `{name}`{hint}"))),
        }
    }

    /// Records the number of replicas of a restored stream, which is that of the backup by default.
    pub fn restore_replicas(&mut self, stream: &str, backup: &str, own: Option<u64>) {
        let saved = self.backups.get(backup).and_then(Option::as_ref);
        let replicas = own.or(saved.map(|(_, replicas)| *replicas));
        self.set_replicas(stream, replicas);
    }

    /// Checks that a backup is one of an account.
    pub fn restore_account(&mut self, name: &At<String>) -> Result<()> {
        self.restore_by_step(name)?;
        if self.backups.get(&**name) == Some(&None) {
            return Ok(());
        }
        Err(name.error(format!("no earlier step makes an account backup `{name}`")))
    }

    /// Adds a transfer that runs in the background.
    pub fn start_transfer(&mut self, backup: &At<String>) -> Result<()> {
        if self.transfers.contains_key(&**backup) {
            let message = format!("another transfer of backup `{backup}` is in progress");
            return Err(backup.error(message));
        }
        self.transfers.insert((**backup).clone(), backup.span());
        Ok(())
    }

    pub fn end_transfer(&mut self, backup: &At<String>) -> Result<()> {
        if self.transfers.remove(&**backup).is_some() {
            return Ok(());
        }
        let message = format!("no earlier step starts a transfer of backup `{backup}`");
        Err(backup.error(message))
    }

    // Saved configurations and disks

    pub fn save_configs(&mut self, name: &At<String>, positions: bool) -> Result<()> {
        name.check_name("name")?;
        let earlier = self.saved_configs.insert((**name).clone(), positions);
        if earlier.is_none() {
            return Ok(());
        }
        Err(name.error(format!("duplicate saved configuration `{name}`")))
    }

    /// Checks that configurations were saved, with the positions of consumers if they are needed.
    pub fn saved_configs(&self, name: &At<String>, positions: bool) -> Result<()> {
        match self.saved_configs.get(&**name) {
            Some(false) if positions => {
                let message =
                    format!("`{name}` lacks the positions: save it with `positions = true`");
                return Err(name.error(message));
            }
            Some(_) => return Ok(()),
            None => {}
        }
        let known: Vec<_> = self.saved_configs.keys().collect();
        let hint = did_you_mean(name, &known);
        Err(name.error(format!(
            "no earlier step saves configurations as `{name}`{hint}"
        )))
    }

    pub fn copy_disks(&mut self, nodes: &At<Nodes>, name: &At<String>) -> Result<()> {
        self.nodes(nodes)?;
        name.check_name("name")?;
        let copy = self.disk_copies.insert((**name).clone(), nodes.0.clone());
        if copy.is_some() {
            return Err(name.error(format!("duplicate disk copy `{name}`")));
        }
        Ok(())
    }

    /// Checks that a copy of the disks exists.
    pub fn roll_back_disks(&mut self, nodes: &At<Nodes>, copy: &At<String>) -> Result<()> {
        self.effects.rolls_back = true;
        self.nodes(nodes)?;
        let Some(copied) = self.disk_copies.get(&**copy) else {
            let known: Vec<_> = self.disk_copies.keys().collect();
            let hint = did_you_mean(copy, &known);
            return Err(copy.error(format!("no earlier step copies disks as `{copy}`{hint}")));
        };
        // Which nodes the others are is known only when the steps run.
        let mut named = nodes.0.iter().filter(|node| self.is_node_name(node));
        let missing = named.find(|node| !copied.contains(node));
        match missing {
            Some(node) if copied.iter().all(|node| self.is_node_name(node)) => {
                let names = Nodes(copied.clone());
                Err(copy.error(format!("`{copy}` has no disk of {node}, only of {names}")))
            }
            Some(_) | None => Ok(()),
        }
    }
}
