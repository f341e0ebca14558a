//! The streams and consumers with which an upgrade is tried.

use std::collections::{BTreeMap, BTreeSet};

use lifeboat_compare::Template;
use lifeboat_config::internal::SavedConfigs;
use lifeboat_model::internal::config::{ConfigKind, ConsumerConfig, StreamConfig, config_to_save};
use lifeboat_model::internal::upstreams;
use serde_json::{Map, Value, json};

use crate::scenario::Stage;

pub(crate) type Config = Map<String, Value>;

/// The fields that only name something. Their number matters, such as that of the filters, but not their text.
const LABELS: [&str; 9] = [
    "name",
    "durable_name",
    "description",
    "metadata",
    "subjects",
    "filter_subject",
    "filter_subjects",
    "deliver_subject",
    "deliver_group",
];

/// A drill sends too few messages to reach each of hundreds of filters.
const MAX_EQUAL_CONSUMERS: usize = 10;

#[derive(Debug, Clone, Default)]
pub struct Account {
    pub streams: BTreeMap<String, Stream>,
}

#[derive(Debug, Clone)]
pub struct Stream {
    pub config: Config,
    pub consumers: Vec<Config>,
}

impl Account {
    /// The definitions of an account with each kind of stream that all supported servers have.
    pub const STANDARD: &str = include_str!("standard.json");

    pub fn of(saved: &SavedConfigs) -> Self {
        let streams = saved.streams().map(|(name, config)| {
            (
                name.to_owned(),
                Stream {
                    config,
                    consumers: Vec::new(),
                },
            )
        });
        let mut streams = BTreeMap::from_iter(streams);
        for (stream, _, config) in saved.consumers() {
            if let Some(stream) = streams.get_mut(stream) {
                stream.consumers.push(config);
            }
        }
        Self { streams }
    }

    pub fn names(&self) -> BTreeSet<String> {
        self.streams.keys().cloned().collect()
    }

    pub fn count_consumers(&self) -> usize {
        self.streams
            .values()
            .map(|stream| stream.consumers.len())
            .sum()
    }

    /// Returns each stream with its configuration and those of its consumers.
    pub fn configs(&self) -> impl Iterator<Item = (&str, &Config, &[Config])> {
        let streams = self.streams.iter();
        streams.map(|(name, stream)| (&**name, &stream.config, &*stream.consumers))
    }

    /// Keeps a few of the consumers of a stream that differ only in their names and filters.
    pub fn with_few_consumers(mut self) -> Self {
        for stream in self.streams.values_mut() {
            let mut counts = BTreeMap::<String, usize>::new();
            stream.consumers.retain(|config| {
                let count = counts
                    .entry(without_labels(&json!(config)).to_string())
                    .or_default();
                *count += 1;
                *count <= MAX_EQUAL_CONSUMERS
            });
        }
        self
    }

    /// Keeps one of the streams that differ only in their names and subjects, and the streams that it copies.
    pub fn distinct(mut self) -> Self {
        let mut forms = BTreeSet::new();
        let firsts = self
            .streams
            .iter()
            .filter(|(_, stream)| forms.insert(self.form_of(stream)));
        let mut open = Vec::from_iter(firsts.map(|(name, _)| name.as_str()));
        let mut kept = BTreeSet::new();
        while let Some(name) = open.pop() {
            if let Some(stream) = self.streams.get(name)
                && kept.insert(name.to_owned())
            {
                open.extend(upstreams(&stream.config));
            }
        }
        self.streams.retain(|name, _| kept.contains(name));
        self
    }

    fn form_of(&self, stream: &Stream) -> String {
        let form = |config: &Config| without_labels(&json!(config)).to_string();
        let consumers = BTreeSet::from_iter(stream.consumers.iter().map(form));
        let copied = Vec::from_iter(upstreams(&stream.config).map(|name| {
            self.streams
                .get(name)
                .map(|upstream| form(&upstream.config))
        }));
        json!([form(&stream.config), consumers, copied]).to_string()
    }

    /// Leaves out what the restarts of a stage clear on every version, because it is in memory.
    pub fn surviving(&self, stage: Stage) -> Self {
        let is_cleared = |replicas: u64| match stage {
            Stage::MixedVersions | Stage::NodeAway | Stage::WayBack => replicas < 3,
            Stage::DaysAfter => true,
            Stage::OldBackup | Stage::NewBackup => false,
        };

        let mut streams = self.streams.clone();
        streams.retain(|_, stream| {
            let replicas = StreamConfig::of(&stream.config).replicas();
            stream.consumers.retain(|consumer| {
                consumer.get("mem_storage") != Some(&json!(true))
                    || !is_cleared(
                        ConsumerConfig::of(consumer)
                            .stated_replicas()
                            .unwrap_or(replicas),
                    )
            });
            !StreamConfig::of(&stream.config).is_in_memory() || !is_cleared(replicas)
        });
        loop {
            let is_left_out =
                |name: &str| self.streams.contains_key(name) && !streams.contains_key(name);
            let orphan = streams
                .iter()
                .find(|(_, stream)| upstreams(&stream.config).any(is_left_out));
            let Some(name) = orphan.map(|(name, _)| name.clone()) else {
                return Self { streams };
            };
            streams.remove(&name);
        }
    }

    pub fn has_replicas(&self) -> bool {
        self.streams
            .values()
            .any(|stream| StreamConfig::of(&stream.config).replicas() > 1)
    }

    /// Returns the streams that clients publish to, for a comparison of answers.
    pub fn templates(&self) -> Vec<Template> {
        let streams = self
            .streams
            .values()
            .filter(|stream| upstreams(&stream.config).next().is_none());
        streams
            .map(|stream| Template {
                stream: stream.config.clone(),
                consumers: stream.consumers.clone(),
            })
            .collect()
    }

    /// Returns a file for the `definitions` of a scenario.
    pub fn definitions(&self) -> String {
        let entries = self.streams.iter().flat_map(|(name, stream)| {
            let consumers = stream
                .consumers
                .iter()
                .map(|config| config_to_save(ConfigKind::Consumer, config))
                .map(move |config| json!({ "stream_name": name, "config": config }));
            let config = config_to_save(ConfigKind::Stream, &stream.config);
            [json!(config)].into_iter().chain(consumers)
        });
        format!("{:#}\n", Value::from_iter(entries))
    }
}

fn without_labels(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_labels).collect(),
        Value::Object(fields) => {
            let fields = fields
                .iter()
                .map(|(key, value)| match LABELS.contains(&key.as_str()) {
                    true => (key, json!(value.as_array().map(Vec::len))),
                    false => (key, without_labels(value)),
                });
            json!(BTreeMap::from_iter(fields))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

#[cfg(any(test, feature = "sketches"))]
#[expect(clippy::unwrap_used, reason = "only tests call it")]
impl Account {
    pub fn sketch(streams: &Value) -> Self {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), streams.to_string()).unwrap();
        Self::of(&lifeboat_config::internal::read(file.path()).unwrap())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_streams_are_tried_once_and_copies_keep_their_upstreams() {
        let mut streams = Vec::from_iter((100..600).map(
            |number| json!({ "name": format!("S{number}"), "subjects": [format!("s.{number}")] }),
        ));
        streams.push(json!({ "name": "COPY", "mirror": { "name": "S300" } }));
        streams.push(json!({ "name": "SMALL", "subjects": ["small"], "max_msgs": 5 }));
        streams.push(json!({ "stream_name": "S400", "config": { "durable_name": "reader" } }));
        assert_eq!(
            Vec::from_iter(Account::sketch(&json!(streams)).distinct().names()),
            ["COPY", "S100", "S300", "S400", "SMALL"]
        );
    }

    #[test]
    fn a_crash_of_all_servers_is_tried_without_memory_streams() {
        let account = Account::sketch(&json!([
            { "name": "CACHE", "storage": "memory", "num_replicas": 3 },
            { "name": "COPY", "mirror": { "name": "CACHE" } },
            { "name": "ORDERS" },
        ]));
        assert_eq!(
            Vec::from_iter(account.surviving(Stage::DaysAfter).names()),
            ["ORDERS"]
        );
        assert_eq!(account.surviving(Stage::WayBack).names(), account.names());
    }
}
