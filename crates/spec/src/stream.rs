//! `[[stream]]`: the streams of a drill, and where their messages come from.

mod account;
mod client;
mod consumer;
mod defined;
mod entry;
mod object_bucket;
mod subjects;
mod upstream;

pub use account::import_prefixes;
pub use consumer::change_consumer_fields;
pub use defined::resolve_streams;
pub(super) use subjects::choose_subjects;
pub use subjects::{example_subject, in_turn, subjects_of};

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::at::{At, Result, SpecError};
use super::cluster::ClusterSpec;
use super::stream_config::{Config, Place, config_fields};
use super::stream_expect::{StreamExpectTable, StreamExpectation};
use crate::values::MAX_REPLICAS;
use defined::{Relations, StreamDetails, adapt};
use entry::NamedEntry;
use lifeboat_check::model::{Routing, StreamSource};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{RemovalRules, Retention};
use subjects::{MAX_KEYS, Subjects};

/// A stream. Its messages come from the workload, from steps, or from other streams.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StreamTable {
    /// Name of the stream. If `definitions` has it, the other fields adjust it
    pub name: At<String>,
    /// Account of the stream; the names of streams have to differ across accounts too [default: that of the cluster]
    pub account: Option<At<String>>,
    /// Subjects; publishers use the first one, or all if the stream is defined or has filters
    subjects: Option<At<Vec<String>>>,
    /// Number of subjects to publish to; the first subject has to end in `*` or `>`
    #[schemars(range(min = 1, max = MAX_KEYS))]
    keys: Option<At<u64>>,
    /// Whether the stream is an object bucket, filled by `put_objects`
    #[serde(default)]
    objects: bool,
    /// Stream to mirror: a name, or a table with `name` and either `filter_subject` or `subject_transforms`
    mirror: Option<At<NamedEntry>>,
    /// Streams to source, each like `mirror`
    sources: Option<At<Vec<At<NamedEntry>>>>,
    /// Number of replicas [default: 1]
    #[schemars(range(min = 1, max = MAX_REPLICAS))]
    replicas: Option<At<u64>>,
    /// Nodes that hold the replicas at the start; the first is the leader [default: chosen by the servers]
    nodes: Option<At<Vec<At<String>>>>,
    /// Durable consumers, which the workload reads. Each is a name, or a table with `name` and other fields as the server names them
    #[serde(default)]
    consumers: Vec<At<NamedEntry>>,
    /// Durable consumers without a client
    #[serde(default)]
    idle_consumers: Vec<At<NamedEntry>>,
    /// Durable consumers that your application reads; they are only created and compared
    #[serde(default)]
    external_consumers: Vec<At<NamedEntry>>,
    /// Mirror the stream in the recovery cluster, under the same name. Leaf nodes then connect both clusters
    standby: Option<At<bool>>,
    /// Number of replicas of the consumers [default: as the stream]
    #[schemars(range(min = 1, max = MAX_REPLICAS))]
    consumer_replicas: Option<At<u64>>,
    /// Other fields of the stream configuration, as the server names them
    #[serde(default)]
    config: Config,
    /// The state at the end, if other clients change the stream
    #[serde(default)]
    expect: StreamExpectTable,
}

#[derive(Debug, Clone)]
pub struct StreamSpec {
    pub name: String,
    pub source: StreamSource,
    /// The subject to publish to. With `keys` it is the prefix of each subject.
    pub subject: String,
    /// Number of subjects to publish to, if more than one.
    pub keys: Option<u64>,
    pub consumers: Vec<String>,
    pub idle_consumers: Vec<String>,
    /// The consumers that are left to other clients: the workload does not read them, and their backlog can be any.
    pub external_consumers: Vec<String>,
    /// The consumers that steps create.
    pub later_consumers: Vec<String>,
    /// Number of replicas of the consumers, if not as the stream.
    pub consumer_replicas: Option<usize>,
    /// Whether the recovery cluster has a mirror of the same name.
    pub has_standby: bool,
    /// The highest `max_ack_pending` that the servers accept.
    pub ack_limit: Option<usize>,
    /// The nodes that hold the replicas at the start. The first is the leader.
    pub nodes: Vec<String>,
    /// Number of replicas at the end of the drill.
    pub replicas: usize,
    /// That number, if the scenario expects another one than configured.
    pub expected_replicas: Option<usize>,
    /// Which messages the server may remove, with all configurations that the stream has during the drill.
    pub retention: Retention,
    pub in_memory: bool,
    /// The configuration, as the server takes it.
    pub config: Map<String, Value>,
    pub expect: StreamExpectation,
    pub details: StreamDetails,
}

impl StreamTable {
    /// The table of a defined stream that the scenario does not adjust.
    fn named(name: At<String>) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }

    /// Resolves the table. `expected_replicas` is the number of replicas at the end of the drill, if the scenario sets it.
    fn resolve(
        &self,
        cluster: &ClusterSpec,
        earlier: &[StreamSpec],
        expected_replicas: Option<u64>,
        relations: &Relations<'_>,
    ) -> Result<StreamSpec> {
        let defined = relations.definitions.streams.get(&*self.name);
        let mut details = StreamDetails::default();
        let mut config = Map::new();
        match defined {
            Some(defined) => config = adapt(&defined.config, cluster, &mut details.notes),
            None => self.name.check_name("stream name")?,
        }
        details.is_defined = defined.is_some();
        details.has_data = defined.is_some_and(|defined| defined.has_data);
        let replicas = self.replicas(cluster, &config)?;
        config.extend(config_fields(&self.config, Place::Stream)?);
        let (source, subjects) = match defined {
            Some(_) => self.defined_source(earlier, &mut config, &mut details)?,
            None => self.source(earlier, &mut config)?,
        };
        config.insert(String::from("name"), json!(*self.name));
        config.insert(String::from("num_replicas"), json!(replicas));
        details.routing = Routing::of(&config);
        let mut spec = StreamSpec {
            name: (*self.name).clone(),
            source,
            subject: subjects.subject,
            keys: subjects.keys,
            consumers: Vec::new(),
            idle_consumers: Vec::new(),
            external_consumers: Vec::new(),
            later_consumers: Vec::new(),
            consumer_replicas: None,
            ack_limit: None,
            has_standby: self.standby.as_deref() == Some(&true),
            nodes: self.initial_nodes(cluster, replicas)?,
            replicas: as_usize(expected_replicas.unwrap_or(replicas)),
            expected_replicas: expected_replicas.map(as_usize),
            retention: RemovalRules::of(&config).limits,
            in_memory: StreamConfig::of(&config).is_in_memory(),
            config,
            expect: StreamExpectation::default(),
            details,
        };
        self.set_account(&mut spec, cluster, earlier);
        self.add_consumers(&mut spec, defined)?;
        let consumers: Vec<_> = spec.all_consumers().cloned().collect();
        spec.expect = self.expect.resolve(&spec.source, &consumers)?;
        if let Some(reason) = (spec.details.unjudged.take()).or_else(|| spec.obstacle(relations)) {
            spec.leave_unjudged(reason);
        }
        Ok(spec)
    }

    /// Checks that the stream can have a mirror in the recovery cluster.
    fn check_standby(&self, spec: &StreamSpec, recovery: Option<&ClusterSpec>) -> Result<()> {
        let Some(standby) = self.standby.as_ref().filter(|standby| ***standby) else {
            return Ok(());
        };
        let Some(recovery) = recovery else {
            let message = "the standby needs a cluster: add a [recovery_cluster] table";
            return Err(standby.error(message));
        };
        self.replicas(recovery, &spec.config)?;
        if !spec.source.is_published() {
            return Err(standby.error("only streams with `subjects` can have a standby"));
        }
        if !spec.details.routing.is_identity() {
            return Err(standby.error("a stream with a subject transform can't have a standby"));
        }
        Ok(())
    }

    fn replicas(&self, cluster: &ClusterSpec, defined: &Map<String, Value>) -> Result<u64> {
        let default = self.name.with(StreamConfig::of(defined).replicas());
        let replicas = self.replicas.as_ref().unwrap_or(&default);
        let count = replicas.in_range(1..=MAX_REPLICAS, "replicas")?;
        let nodes = cluster.largest_region();
        if as_usize(count) > nodes {
            let hint = match &self.replicas {
                Some(_) => String::new(),
                None => format!(
                    "; add nodes, or set `replicas` in a [[stream]] named `{}`",
                    self.name
                ),
            };
            let message = format!("{count} replicas need more than the {nodes} nodes{hint}");
            return Err(replicas.error(message));
        }
        Ok(count)
    }

    /// The nodes that hold the replicas at the start.
    fn initial_nodes(&self, cluster: &ClusterSpec, replicas: u64) -> Result<Vec<String>> {
        let Some(nodes) = &self.nodes else {
            return Ok(Vec::new());
        };
        if nodes.len() as u64 != replicas {
            let message = format!("{} nodes for {replicas} replicas", nodes.len());
            return Err(nodes.error(message));
        }
        let known = cluster.node_names();
        let mut names: Vec<String> = Vec::new();
        for node in nodes.iter() {
            if !known.contains(node) || names.contains(node) {
                let known = known.join(", ");
                return Err(node.error(format!("expected each node once, out of {known}")));
            }
            names.push((**node).clone());
        }
        Ok(names)
    }

    /// Resolves where the messages come from, and adds the fields that tell the server the same.
    fn source(
        &self,
        earlier: &[StreamSpec],
        config: &mut Map<String, Value>,
    ) -> Result<(StreamSource, Subjects)> {
        if self.objects {
            self.add_object_bucket(config)?;
            return Ok((StreamSource::Objects, Subjects::default()));
        }
        let source = match (&self.mirror, &self.sources) {
            (None, None) => return Ok((StreamSource::Publishers, self.subjects(config)?)),
            (Some(mirror), Some(_)) => {
                return Err(mirror.error("a stream can't have both `mirror` and `sources`"));
            }
            (Some(upstream), None) => upstream::add_mirror(upstream, earlier, config)?,
            (None, Some(sources)) => upstream::add_sources(sources, earlier, config)?,
        };
        let from_publishers = [
            self.subjects
                .as_ref()
                .map(|it| it.error("remove `subjects`")),
            self.keys.as_ref().map(|it| it.error("remove `keys`")),
        ];
        if let Some(error) = from_publishers.into_iter().flatten().next() {
            let message = format!(
                "the messages come from other streams only: {}",
                error.message
            );
            return Err(SpecError { message, ..error });
        }
        Ok((source, Subjects::default()))
    }

    fn subjects(&self, config: &mut Map<String, Value>) -> Result<Subjects> {
        let Some(subjects) = &self.subjects else {
            let message = "missing `subjects`, `mirror` or `sources`";
            return Err(self.name.error(message));
        };
        config.insert(String::from("subjects"), json!(**subjects));
        Subjects::of(subjects, self.keys.as_ref())
    }
}

fn as_usize(count: u64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}
