//! The upstreams of a stream, which are the streams that it mirrors or sources, and the order that they impose.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::config::StreamConfig;

/// Returns the names of the streams in the same account that a stream mirrors or sources.
pub fn upstreams(config: &Map<String, Value>) -> impl Iterator<Item = &str> {
    upstream_configs(config).map(|(name, _)| name)
}

/// Returns the upstreams of a stream, each with its part of the configuration: filters and transforms.
pub fn upstream_configs(config: &Map<String, Value>) -> impl Iterator<Item = (&str, &Value)> {
    let all = copy_configs(config);
    // An external upstream is in another account or domain, where the same name means another stream.
    let local = all.filter(|upstream| upstream.get("external").is_none_or(Value::is_null));
    local.filter_map(|upstream| Some((upstream.get("name")?.as_str()?, upstream)))
}

/// Returns the configuration of a stream's mirror and of each of its sources, wherever their upstreams are.
pub fn copy_configs(config: &Map<String, Value>) -> impl Iterator<Item = &Value> {
    StreamConfig::of(config).links()
}

/// Groups streams so that each group only depends on the groups before it. Within a group, the given order is
/// kept. Streams that depend on each other in a cycle form the last group; servers accept them in any order.
///
/// `describe` returns the name and the configuration of a stream.
pub fn group_upstreams_first<T>(
    streams: Vec<T>,
    describe: impl Fn(&T) -> (&str, &Map<String, Value>),
) -> Vec<Vec<T>> {
    let streams = streams.into_iter().map(|stream| {
        let (name, config) = describe(&stream);
        (
            name.to_owned(),
            upstreams(config).map(str::to_owned).collect(),
            stream,
        )
    });
    group_by_upstreams(streams.collect())
}

/// Like [`group_upstreams_first`], for streams of several accounts. Each comes after its key and those of its upstreams.
pub fn group_by_upstreams<K: Ord + Clone, T>(mut remaining: Vec<(K, Vec<K>, T)>) -> Vec<Vec<T>> {
    let streams = |group: Vec<(K, Vec<K>, T)>| group.into_iter().map(|one| one.2).collect();
    let mut groups = Vec::new();
    while !remaining.is_empty() {
        let keys: BTreeSet<K> = remaining.iter().map(|one| one.0.clone()).collect();
        let (ready, blocked): (Vec<_>, Vec<_>) =
            remaining.into_iter().partition(|(key, upstreams, _)| {
                !upstreams
                    .iter()
                    .any(|upstream| upstream != key && keys.contains(upstream))
            });
        if ready.is_empty() {
            groups.push(streams(blocked));
            return groups;
        }
        groups.push(streams(ready));
        remaining = blocked;
    }
    groups
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn upstreams_are_in_earlier_groups_than_their_mirrors() {
        let stream =
            |name: &'static str, config: Value| (name, config.as_object().unwrap().clone());
        let streams = vec![
            stream(
                "A",
                json!({ "sources": [{ "name": "M" }, { "name": "Z" }] }),
            ),
            stream("B", json!({ "mirror": { "name": "A" } })),
            stream("M", json!({ "mirror": { "name": "Z" } })),
            stream(
                "C",
                json!({ "mirror": { "name": "Z", "external": { "api": "x" } } }),
            ),
            stream("D", json!({ "mirror": { "name": "elsewhere" } })),
            stream("X", json!({ "sources": [{ "name": "Y" }] })),
            stream("Y", json!({ "sources": [{ "name": "X" }] })),
            stream("Z", json!({})),
        ];
        let groups = group_upstreams_first(streams, |(name, config)| (*name, config));
        let names: Vec<Vec<&str>> = groups
            .iter()
            .map(|group| group.iter().map(|(name, _)| *name).collect())
            .collect();
        let expected: [&[&str]; 5] = [&["C", "D", "Z"], &["M"], &["A"], &["B"], &["X", "Y"]];
        assert_eq!(names, expected);
    }
}
