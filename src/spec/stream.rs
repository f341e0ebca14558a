//! `[[stream]]`: the streams of a drill, and where their messages come from.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::MAX_REPLICAS;
use super::at::{At, Result, SpecError};
use super::cluster::ClusterSpec;
use super::stream_config::{Config, Place, check_evicts_nothing, config_fields};
use super::stream_expect::{StreamExpectTable, StreamExpectation};
use crate::model::StreamSource;
use lifeboat_archive::model::{Retention, RetentionPolicy, did_you_mean};

/// The streams of buckets with objects start with it (ADR-20).
pub(super) const OBJECT_BUCKET: &str = "OBJ_";
const MAX_KEYS: u64 = 100_000;

/// A stream. Its messages come from the workload, from steps, or from other streams.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StreamTable {
    /// Name of the stream
    pub(super) name: At<String>,
    /// Subjects; publishers use the first one
    subjects: Option<At<Vec<String>>>,
    /// Number of subjects to publish to; the first subject has to end in `*` or `>`
    #[schemars(range(min = 1, max = MAX_KEYS))]
    keys: Option<At<u64>>,
    /// Whether the stream is an object bucket, filled by `put_objects`
    #[serde(default)]
    objects: bool,
    /// Stream to mirror
    mirror: Option<At<String>>,
    /// Streams to source
    sources: Option<At<Vec<At<String>>>>,
    /// Number of replicas [default: 1]
    #[schemars(range(min = 1, max = MAX_REPLICAS))]
    replicas: Option<At<u64>>,
    /// Nodes that hold the replicas at the start; the first is the leader [default: chosen by the servers]
    nodes: Option<At<Vec<At<String>>>>,
    /// Durable consumers, which receive and acknowledge all messages
    #[serde(default)]
    pub(super) consumers: Vec<At<String>>,
    /// Durable consumers without a client
    #[serde(default)]
    pub(super) idle_consumers: Vec<At<String>>,
    /// Mirror the stream in the recovery cluster, under the same name. Leaf nodes then connect both clusters
    standby: Option<At<bool>>,
    /// Number of replicas of the consumers [default: as the stream]
    #[schemars(range(min = 1, max = MAX_REPLICAS))]
    pub(super) consumer_replicas: Option<At<u64>>,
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
    /// The consumers that steps create.
    pub later_consumers: Vec<String>,
    /// Number of replicas of the consumers, if not as the stream.
    pub consumer_replicas: Option<usize>,
    /// Whether the recovery cluster has a mirror of the same name.
    pub has_standby: bool,
    /// The highest `max_ack_pending` that the servers accept.
    pub(crate) ack_limit: Option<usize>,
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
    pub(crate) expect: StreamExpectation,
}

#[derive(Default)]
struct Subjects {
    /// The subject, or the prefix of the subject of each key.
    subject: String,
    keys: Option<u64>,
}

impl StreamTable {
    /// Resolves the table. `expected_replicas` is the number of replicas at the end of the drill, if the scenario sets it.
    pub(crate) fn resolve(
        &self,
        cluster: &ClusterSpec,
        earlier: &[StreamSpec],
        expected_replicas: Option<u64>,
    ) -> Result<StreamSpec> {
        self.name.check_name("stream name")?;
        if earlier.iter().any(|stream| stream.name == *self.name) {
            return Err(self.name.error(format!("duplicate stream `{}`", self.name)));
        }
        let replicas = self.replicas(cluster)?;
        let consumers = self.consumer_names()?;
        let mut config = config_fields(&self.config, Place::Stream)?;
        let retention = self.retention(&config)?;
        let consumer_replicas = self.consumer_replicas(&config, replicas)?;
        let in_memory = config.get("storage") == Some(&json!("memory"));
        let (source, subjects) = self.source(earlier, &mut config)?;
        config.insert(String::from("name"), json!(*self.name));
        config.insert(String::from("num_replicas"), json!(replicas));
        let expect = self.expect.resolve(&source, &consumers)?;
        let (consumers, idle_consumers) = consumers.split_at(self.consumers.len());
        Ok(StreamSpec {
            name: (*self.name).clone(),
            source,
            subject: subjects.subject,
            keys: subjects.keys,
            consumers: consumers.to_vec(),
            idle_consumers: idle_consumers.to_vec(),
            later_consumers: Vec::new(),
            consumer_replicas,
            ack_limit: None,
            has_standby: self.standby.as_deref() == Some(&true),
            nodes: self.initial_nodes(cluster, replicas)?,
            replicas: as_usize(expected_replicas.unwrap_or(replicas)),
            expected_replicas: expected_replicas.map(as_usize),
            retention,
            in_memory,
            config,
            expect,
        })
    }

    /// Checks that the stream can have a mirror in the recovery cluster.
    pub(crate) fn check_standby(&self, recovery: Option<&ClusterSpec>) -> Result<()> {
        let Some(standby) = self.standby.as_ref().filter(|standby| ***standby) else {
            return Ok(());
        };
        let Some(recovery) = recovery else {
            let message = "the standby needs a cluster: add a [recovery_cluster] table";
            return Err(standby.error(message));
        };
        self.replicas(recovery)?;
        if self.subjects.is_none() {
            return Err(standby.error("only streams with `subjects` can have a standby"));
        }
        Ok(())
    }

    fn replicas(&self, cluster: &ClusterSpec) -> Result<u64> {
        let Some(replicas) = &self.replicas else {
            return Ok(1);
        };
        let count = replicas.in_range(1..=MAX_REPLICAS, "replicas")?;
        let nodes = cluster.largest_region();
        if as_usize(count) > nodes {
            let message = format!("{count} replicas need more than the {nodes} nodes");
            return Err(replicas.error(message));
        }
        Ok(count)
    }

    fn consumer_names(&self) -> Result<Vec<String>> {
        let mut names: Vec<String> = Vec::new();
        for consumer in self.consumers.iter().chain(&self.idle_consumers) {
            consumer.check_name("consumer name")?;
            if names.contains(consumer) {
                return Err(consumer.error(format!("duplicate consumer `{consumer}`")));
            }
            names.push((**consumer).clone());
        }
        Ok(names)
    }

    fn consumer_replicas(
        &self,
        config: &Map<String, Value>,
        replicas: u64,
    ) -> Result<Option<usize>> {
        let Some(wanted) = &self.consumer_replicas else {
            return Ok(None);
        };
        let policy = config.get("retention").and_then(Value::as_str);
        if self.consumers.is_empty() && self.idle_consumers.is_empty() {
            return Err(wanted.error("the stream has no consumers"));
        }
        if policy.is_some_and(|policy| policy != "limits") {
            let message =
                "consumers of interest and work-queue streams have as many replicas as the stream";
            return Err(wanted.error(message));
        }
        let count = wanted.in_range(1..=replicas, "replicas of a consumer")?;
        Ok(Some(as_usize(count)))
    }

    /// The messages that the server may remove. Interest and work-queue streams need consumers whose acknowledgements
    /// explain what is missing.
    fn retention(&self, fields: &Map<String, Value>) -> Result<Retention> {
        let mut retention = Retention::from_config(fields);
        let consumers = self.consumers.len() + self.idle_consumers.len();
        match (retention.policy, consumers) {
            (RetentionPolicy::Limits, _)
            | (RetentionPolicy::Interest, 1..)
            | (RetentionPolicy::WorkQueue, 1) => {}
            (RetentionPolicy::Interest | RetentionPolicy::WorkQueue, 0) => {
                let message =
                    "without a consumer, consumed and lost messages look the same: add `consumers`";
                return Err(self.name.error(message));
            }
            (RetentionPolicy::WorkQueue, _) => {
                return Err(self.name.error("a work queue has exactly one consumer"));
            }
        }
        if !self.idle_consumers.is_empty() {
            // An idle consumer never acknowledges, so all messages stay.
            retention.policy = RetentionPolicy::Limits;
        }
        Ok(retention)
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
            (Some(upstream), None) => StreamSource::Mirror(check_upstream(upstream, earlier)?),
            (None, Some(sources)) => StreamSource::Sources(upstreams(sources, earlier)?),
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
        check_evicts_nothing(&source, &self.config)?;
        let named = |upstream: &String| json!({ "name": upstream });
        let (field, value) = match &source {
            StreamSource::Mirror(upstream) => ("mirror", named(upstream)),
            StreamSource::Publishers | StreamSource::Objects | StreamSource::Sources(_) => {
                ("sources", source.upstreams().iter().map(named).collect())
            }
        };
        config.insert(String::from(field), value);
        Ok((source, Subjects::default()))
    }

    /// Adds the configuration of an object bucket, as clients create it (ADR-20).
    fn add_object_bucket(&self, config: &mut Map<String, Value>) -> Result<()> {
        let Some(bucket) = self.name.strip_prefix(OBJECT_BUCKET) else {
            let message =
                format!("the stream of an object bucket is named `{OBJECT_BUCKET}BUCKET`");
            return Err(self.name.error(message));
        };
        let spans = [
            ("subjects", self.subjects.as_ref().map(At::span)),
            ("keys", self.keys.as_ref().map(At::span)),
            ("mirror", self.mirror.as_ref().map(At::span)),
            ("sources", self.sources.as_ref().map(At::span)),
            ("consumers", self.consumers.first().map(At::span)),
            ("idle_consumers", self.idle_consumers.first().map(At::span)),
        ];
        let unwanted = spans.into_iter().find_map(|(key, span)| Some((key, span?)));
        if let Some((key, span)) = unwanted {
            let message = format!("`put_objects` fills an object bucket: remove `{key}`");
            return Err(SpecError { span, message });
        }
        check_evicts_nothing(&StreamSource::Objects, &self.config)?;
        let subjects = json!([format!("$O.{bucket}.C.>"), format!("$O.{bucket}.M.>")]);
        for (field, value) in [
            ("subjects", subjects),
            ("discard", json!("new")),
            ("allow_rollup_hdrs", json!(true)),
            ("allow_direct", json!(true)),
        ] {
            config.entry(field).or_insert(value);
        }
        Ok(())
    }

    fn subjects(&self, config: &mut Map<String, Value>) -> Result<Subjects> {
        let Some(subjects) = &self.subjects else {
            let message = "missing `subjects`, `mirror` or `sources`";
            return Err(self.name.error(message));
        };
        let Some(first) = subjects.first().filter(|first| !first.is_empty()) else {
            return Err(subjects.error("a stream needs a subject"));
        };
        config.insert(String::from("subjects"), json!(**subjects));
        let Some(keys) = &self.keys else {
            return Ok(Subjects {
                subject: without_wildcards(first),
                keys: None,
            });
        };
        let Some(parent) = first.strip_suffix(['*', '>']) else {
            let message = format!("`keys` needs a subject that ends in `*` or `>`, not `{first}`");
            return Err(subjects.error(message));
        };
        Ok(Subjects {
            subject: format!("{}key-", without_wildcards(parent)),
            keys: Some(keys.in_range(1..=MAX_KEYS, "keys")?),
        })
    }
}

fn upstreams(sources: &At<Vec<At<String>>>, earlier: &[StreamSpec]) -> Result<Vec<String>> {
    let mut upstreams = Vec::new();
    for source in sources.iter() {
        let upstream = check_upstream(source, earlier)?;
        if upstreams.contains(&upstream) {
            return Err(source.error(format!("duplicate source `{upstream}`")));
        }
        upstreams.push(upstream);
    }
    if upstreams.is_empty() {
        return Err(sources.error("`sources` is empty"));
    }
    Ok(upstreams)
}

/// Checks an upstream: an earlier stream that publishers write to.
fn check_upstream(name: &At<String>, earlier: &[StreamSpec]) -> Result<String> {
    let Some(upstream) = earlier.iter().find(|stream| stream.name == **name) else {
        let names: Vec<_> = earlier.iter().map(|stream| &stream.name).collect();
        let hint = did_you_mean(name, &names);
        return Err(name.error(format!("no earlier stream is named `{name}`{hint}")));
    };
    if !upstream.source.is_published() {
        let message = format!("`{name}` has no publishers itself; name a stream that has");
        return Err(name.error(message));
    }
    Ok((**name).clone())
}

/// A subject that matches the pattern.
fn without_wildcards(pattern: &str) -> String {
    let tokens = pattern.split('.').map(|token| match token {
        "*" | ">" => "load",
        other => other,
    });
    tokens.collect::<Vec<_>>().join(".")
}

fn as_usize(count: u64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}
