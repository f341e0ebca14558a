//! The settings that distinguish defects with the same faults. A kill loses the messages of a compressed stream for another
//! reason than those of an encrypted one.
//!
//! Two results are one defect if they have a finding in common, and need the same faults and settings.

use std::collections::BTreeSet;

use lifeboat_spec::internal::{PublishMode, Setup, StreamSpec};

/// Fields of a stream configuration that do not influence which defects it shows.
const IRRELEVANT_FIELDS: [&str; 6] = [
    "name",
    "subjects",
    "num_replicas",
    "placement",
    "mirror",
    "sources",
];

/// Limits that evict messages in the same way. Their kind and amount make no difference.
const LIMITS: [&str; 3] = ["max_msgs", "max_bytes", "max_msgs_per_subject"];

/// The features of the cluster and of all streams.
pub(super) fn features(setup: &Setup) -> BTreeSet<String> {
    let mut features: BTreeSet<_> = setup.streams.iter().flat_map(stream_features).collect();
    if setup.cluster.encrypted {
        features.insert(String::from("encrypted"));
    }
    let interval = setup.cluster.sync_interval.as_ref();
    features.extend(interval.map(|interval| format!("sync_interval = {interval}")));
    let mut modes = setup.streams.iter().map(|one| setup.workload.mode_of(one));
    if modes.any(|mode| mode == PublishMode::CompareAndSet) {
        features.insert(String::from("compare_and_set"));
    }
    for stream in &setup.streams {
        let mut configs = stream
            .initial_consumers()
            .map(|name| stream.consumer_config(name));
        if configs.any(|config| config.get("filter_subjects").is_some()) {
            features.insert(String::from("filter_subjects"));
        }
    }
    features
}

/// The fields of a stream's configuration, without their amounts.
pub(super) fn stream_features(stream: &StreamSpec) -> BTreeSet<String> {
    let fields = stream.config.iter();
    let fields = fields.filter(|(field, _)| !IRRELEVANT_FIELDS.contains(&field.as_str()));
    let features = fields.map(|(field, value)| {
        if LIMITS.contains(&field.as_str()) {
            String::from("limit")
        } else if value.is_number() {
            field.clone()
        } else {
            format!("{field} = {value}")
        }
    });
    features.collect()
}
