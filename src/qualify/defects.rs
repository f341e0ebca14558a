//! Finds the known defects that an upgrade brings to the streams of an account.

use lifeboat_archive::model::upstreams;
use semver::{Version, VersionReq};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::account::{Account, Config};

#[derive(Deserialize)]
struct List {
    defect: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    page: String,
    text: String,
    from: Option<VersionReq>,
    servers: VersionReq,
    stream: Config,
    upstream: Option<Config>,
}

#[derive(Debug, Serialize)]
pub(crate) struct KnownDefect {
    pub(crate) text: String,
    /// Its description in the repository of Lifeboat.
    pub(crate) page: String,
    pub(crate) streams: Vec<String>,
}

fn entries() -> Vec<Entry> {
    toml::from_str::<List>(include_str!("defects.toml"))
        .expect("a test reads the list")
        .defect
}

/// Leaves out the defects that the old version is known to have too.
pub(crate) fn find_defects(account: &Account, old: &Version, new: &Version) -> Vec<KnownDefect> {
    let is_new = |entry: &Entry| {
        entry.servers.matches(new)
            && !entry.servers.matches(old)
            && entry.from.as_ref().is_none_or(|from| from.matches(old))
    };
    let defects = entries().into_iter().filter(is_new).map(|entry| {
        let affected = account.streams.iter().filter(|(_, stream)| {
            let mut copied = upstreams(&stream.config).filter_map(|name| account.streams.get(name));
            has_values(&stream.config, &entry.stream)
                && entry.upstream.as_ref().is_none_or(|values| {
                    copied.any(|upstream| has_values(&upstream.config, values))
                })
        });
        KnownDefect {
            streams: affected.map(|(name, _)| name.clone()).collect(),
            text: entry.text,
            page: format!("scenarios/defects/{}", entry.page),
        }
    });
    defects
        .filter(|defect| !defect.streams.is_empty())
        .collect()
}

fn has_values(config: &Config, values: &Config) -> bool {
    let is_set = |value: &Value| value.is_object() || value.is_array() || value.as_i64() > Some(0);
    values.iter().all(|(field, wanted)| {
        config.get(field).is_some_and(|value| match wanted {
            Value::Bool(true) => value == wanted || is_set(value),
            Value::Array(choices) => choices.contains(value),
            Value::Null
            | Value::Bool(false)
            | Value::Number(_)
            | Value::String(_)
            | Value::Object(_) => value == wanted,
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::account::tests::account;
    use super::*;

    #[test]
    fn a_defect_needs_its_versions_and_its_streams() {
        let account = account(&json!([
            { "name": "EVENTS", "retention": "interest", "max_msgs_per_subject": -1 },
            { "name": "KEYS", "max_msgs_per_subject": 1, "num_replicas": 1 },
            { "name": "ORDERS", "num_replicas": 5 },
            { "name": "OF_EVENTS", "sources": [{ "name": "EVENTS" }] },
            { "name": "OF_KEYS", "sources": [{ "name": "KEYS" }] },
        ]));
        let affected = |old: &str| {
            let defects = find_defects(&account, &old.parse().unwrap(), &Version::new(2, 14, 6));
            Vec::from_iter(defects.into_iter().flat_map(|defect| defect.streams))
        };
        assert_eq!(affected("2.12.8"), ["OF_EVENTS", "KEYS", "ORDERS"]);
        assert_eq!(affected("2.14.5"), [""; 0]);
    }

    #[test]
    fn each_defect_has_its_page() {
        for entry in entries() {
            assert!(
                std::path::Path::new("scenarios/defects")
                    .join(&entry.page)
                    .is_file(),
                "{}",
                entry.page
            );
        }
    }
}
