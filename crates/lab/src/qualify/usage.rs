//! The features that a team is known to use.

use std::collections::{BTreeMap, BTreeSet};

use lifeboat_compare::Features;
use lifeboat_model::internal::config::StreamConfig;
use serde_json::Value;

use super::account::{Account, Config};

const BUCKET_PREFIXES: [&str; 2] = ["KV_", "OBJ_"];

#[derive(Debug, Default)]
pub struct Usage {
    streams: BTreeMap<String, StreamUsage>,
    /// Those that can concern any stream.
    common: Features,
}

#[derive(Debug, Default)]
struct StreamUsage {
    features: Features,
    is_replicated: bool,
}

impl Usage {
    pub fn of(account: &Account) -> Self {
        let mut usage = Self::default();
        for (name, stream) in &account.streams {
            let mut features = Features::of_stream(&stream.config);
            for consumer in &stream.consumers {
                features.add(&Features::of_consumer(consumer));
            }
            if is_bucket(name) {
                features.add(&Features::of_buckets());
            }
            let is_replicated = StreamConfig::of(&stream.config).replicas() > 1;
            usage.streams.insert(
                name.clone(),
                StreamUsage {
                    features,
                    is_replicated,
                },
            );
        }
        for (name, stream) in &account.streams {
            usage.add_links(name, &stream.config);
        }
        usage
    }

    /// A copy concerns the stream that it reads, unless that is in another account.
    fn add_links(&mut self, copy: &str, config: &Config) {
        let config = StreamConfig::of(config);
        let mirror = config.mirror().and_then(Value::as_object);
        let sources = config.sources().iter().filter_map(Value::as_object);
        let links = sources.map(|link| (link, Features::of_source(link)));
        for (link, features) in links.chain(mirror.map(|link| (link, Features::of_mirror(link)))) {
            let upstream = link.get("name").and_then(Value::as_str);
            let upstream = upstream.filter(|name| self.streams.contains_key(*name));
            self.add_to_stream(upstream.unwrap_or(copy), &features);
        }
    }

    pub fn add_to_stream(&mut self, stream: &str, features: &Features) {
        if let Some(usage) = self.streams.get_mut(stream) {
            usage.features.add(features);
        }
    }

    pub fn add(&mut self, features: &Features) {
        self.common.add(features);
    }

    pub fn has_buckets(&self) -> bool {
        self.streams.keys().any(|name| is_bucket(name))
    }

    pub fn all(&self) -> Features {
        let mut all = self.common.clone();
        self.streams
            .values()
            .for_each(|stream| all.add(&stream.features));
        all
    }

    /// Returns the streams that are used with all of these features.
    pub(super) fn streams_with(
        &self,
        features: &Features,
        needs_replicas: bool,
    ) -> BTreeSet<String> {
        let needed = features.without(&self.common);
        let streams = self.streams.iter().filter(|(_, stream)| {
            needed.without(&stream.features).is_empty() && (stream.is_replicated || !needs_replicas)
        });
        streams.map(|(name, _)| name.clone()).collect()
    }
}

fn is_bucket(stream: &str) -> bool {
    BUCKET_PREFIXES
        .iter()
        .any(|prefix| stream.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_stream_is_concerned_if_it_has_all_features() {
        let mut usage = Usage::of(&Account::sketch(&json!([
            { "name": "EVENTS", "retention": "interest", "num_replicas": 3 },
            { "name": "ALL", "sources": [{ "name": "EVENTS" }] },
            { "name": "KV_config", "max_msgs_per_subject": 5 },
            { "stream_name": "ALL", "config": { "durable_name": "a", "filter_subjects": ["a", "b"] } },
        ])));
        usage.add(&Features::named(["nak"]));
        let streams = |names: &str, needs_replicas| {
            let streams = usage.streams_with(&Features::named(names.split(' ')), needs_replicas);
            streams.into_iter().collect::<Vec<_>>().join(" ")
        };

        assert_eq!(streams("", false), "ALL EVENTS KV_config");
        assert_eq!(streams("nak", true), "EVENTS");
        assert_eq!(streams("interest source", false), "EVENTS");
        assert_eq!(
            streams("direct_get max_msgs_per_subject", false),
            "KV_config"
        );
        assert_eq!(streams("filter_subjects nak", false), "ALL");
        assert_eq!(streams("filter_subjects interest", false), "");
    }
}
