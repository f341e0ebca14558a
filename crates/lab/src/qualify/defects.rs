//! Finds the known defects that an upgrade brings to the streams of an account, and those that it removes.

use lifeboat_model::internal::upstreams;
use semver::{Version, VersionReq};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::account::{Account, Config};

const PAGES: &str = "scenarios/defects/";

#[derive(Deserialize)]
struct List {
    defect: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    /// A file in `scenarios/defects/`, or an issue such as `nats-server#7939`.
    page: String,
    text: String,
    advice: String,
    from: Option<VersionReq>,
    servers: VersionReq,
    fixed_in: Option<Version>,
    stream: Config,
    unless: Option<Config>,
    upstream: Option<Config>,
    feature: Option<String>,
    drill: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct KnownDefect {
    pub text: String,
    pub advice: String,
    /// Its description in the repository of Lifeboat, or its issue.
    pub page: String,
    pub streams: Vec<String>,
    /// The streams that those copy, if the defect needs that.
    #[serde(skip)]
    upstreams: Vec<String>,
    pub fixed_in: Option<Version>,
    /// What a client has to do for it.
    pub feature: Option<String>,
    /// The drill that shows it.
    #[serde(skip)]
    pub drill: Option<String>,
}

#[derive(Debug)]
pub struct Defects {
    pub new: Vec<KnownDefect>,
    pub fixed: Vec<KnownDefect>,
}

impl KnownDefect {
    pub fn is_issue(&self) -> bool {
        !self.page.starts_with(PAGES)
    }

    pub(super) fn concerns(&self, stream: &str) -> bool {
        self.streams
            .iter()
            .chain(&self.upstreams)
            .any(|name| name == stream)
    }
}

fn entries() -> Vec<Entry> {
    toml::from_str::<List>(include_str!("defects.toml"))
        .expect("a test reads the list")
        .defect
}

/// Leaves out the defects that both versions have.
pub fn find_defects(account: &Account, old: &Version, new: &Version) -> Defects {
    let is_new = |entry: &Entry| {
        entry.servers.matches(new)
            && !entry.servers.matches(old)
            && entry.from.as_ref().is_none_or(|from| from.matches(old))
    };
    let is_fixed = |entry: &Entry| {
        entry.servers.matches(old) && entry.fixed_in.as_ref().is_some_and(|fixed| fixed <= new)
    };
    let find = |applies: &dyn Fn(&Entry) -> bool| {
        let entries = entries().into_iter().filter(applies);
        entries
            .filter_map(|entry| entry.apply_to(account))
            .collect()
    };
    Defects {
        new: find(&is_new),
        fixed: find(&is_fixed),
    }
}

impl Entry {
    fn apply_to(self, account: &Account) -> Option<KnownDefect> {
        let (mut streams, mut affected_upstreams) = (Vec::new(), Vec::new());
        for (name, stream) in &account.streams {
            let is_affected = |name: &&str| {
                let wanted = account.streams.get(*name).zip(self.upstream.as_ref());
                wanted.is_some_and(|(upstream, values)| has_values(&upstream.config, values))
            };
            let copied: Vec<_> = upstreams(&stream.config).filter(is_affected).collect();
            let is_safe = self
                .unless
                .as_ref()
                .is_some_and(|values| has_values(&stream.config, values));
            if !is_safe
                && has_values(&stream.config, &self.stream)
                && (self.upstream.is_none() || !copied.is_empty())
            {
                streams.push(name.clone());
                affected_upstreams.extend(copied.into_iter().map(str::to_owned));
            }
        }
        let is_issue = self.page.contains('#');
        (!streams.is_empty()).then(|| KnownDefect {
            text: self.text,
            advice: self.advice,
            page: if is_issue {
                self.page
            } else {
                format!("{PAGES}{}", self.page)
            },
            streams,
            upstreams: affected_upstreams,
            fixed_in: self.fixed_in,
            feature: self.feature,
            drill: self.drill,
        })
    }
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

    use super::*;

    #[test]
    fn a_defect_needs_its_versions_and_its_streams() {
        let account = Account::sketch(&json!([
            { "name": "EVENTS", "retention": "interest", "max_msgs_per_subject": -1 },
            { "name": "KEYS", "max_msgs_per_subject": 1, "num_replicas": 1 },
            { "name": "KV_keys", "max_msgs_per_subject": 1, "deny_delete": true },
            { "name": "ORDERS", "num_replicas": 5 },
            { "name": "OF_EVENTS", "sources": [{ "name": "EVENTS" }] },
            { "name": "OF_KEYS", "sources": [{ "name": "KEYS" }] },
        ]));
        let affected = |old: &str| {
            let defects = find_defects(&account, &old.parse().unwrap(), &Version::new(2, 14, 6));
            Vec::from_iter(defects.new.into_iter().flat_map(|defect| defect.streams))
        };
        assert_eq!(affected("2.12.8"), ["OF_EVENTS", "KEYS", "ORDERS"]);
        assert_eq!(affected("2.14.5"), [""; 0]);
    }

    #[test]
    fn each_defect_has_its_page_and_a_known_feature() {
        for entry in entries() {
            let feature = entry.feature.as_deref();
            assert!(feature.is_none_or(|name| lifeboat_compare::Feature::named(name).is_some()));
            assert!(
                entry.page.starts_with("nats-server#")
                    || std::path::Path::new("../../scenarios/defects")
                        .join(&entry.page)
                        .is_file(),
                "{}",
                entry.page
            );
        }
    }
}
