//! A stream that a client has created, in the form of a declared one.

use serde_json::{Map, Value};

use super::defined::StreamDetails;
use super::{StreamSpec, as_usize, example_subject, subjects_of};
use crate::stream_expect::StreamExpectation;
use lifeboat_check::model::{Routing, StreamSource};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{RemovalRules, upstreams};

impl StreamSpec {
    pub fn of_client(name: &str, config: &Map<String, Value>) -> Self {
        let mut copied = Vec::from_iter(upstreams(config).map(str::to_owned));
        let source = if name.starts_with("OBJ_") {
            StreamSource::Objects
        } else if copied.is_empty() {
            StreamSource::Publishers
        } else if StreamConfig::of(config).is_mirror() {
            StreamSource::Mirror(copied.remove(0))
        } else {
            StreamSource::Sources(copied)
        };
        Self {
            name: name.to_owned(),
            source,
            subject: subjects_of(config)
                .find_map(example_subject)
                .unwrap_or_default(),
            keys: None,
            consumers: Vec::new(),
            idle_consumers: Vec::new(),
            external_consumers: Vec::new(),
            later_consumers: Vec::new(),
            consumer_replicas: None,
            has_standby: false,
            ack_limit: None,
            nodes: Vec::new(),
            replicas: as_usize(StreamConfig::of(config).replicas()),
            expected_replicas: None,
            retention: RemovalRules::of(config).limits,
            in_memory: StreamConfig::of(config).is_in_memory(),
            config: config.clone(),
            expect: StreamExpectation::default(),
            details: StreamDetails {
                routing: Routing::of(config),
                ..StreamDetails::default()
            },
        }
    }
}
