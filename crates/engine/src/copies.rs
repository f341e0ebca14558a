//! Names the upstreams of a copy, which is a mirror or a stream with sources, and reads the headers of its messages.
//! [`links`](crate::links) decides whether a copy follows its upstream.

use serde_json::{Map, Value, json};

use lifeboat_archive::internal::Message;
pub(crate) use lifeboat_archive::internal::offline::short_hash;
use lifeboat_archive::internal::offline::{SourcePositions, is_mirror};
use lifeboat_client::internal::{Connection, Exporter, RequestError, StreamState, UpstreamInfo};
use lifeboat_model::internal::{copy_configs, exact_header};

/// The header in which a stream with sources records where a message came from.
pub const SOURCE_HEADER: &str = "Nats-Stream-Source";
/// The settings with which a copy leaves out the first messages.
pub(crate) const STARTS: [&str; 2] = ["opt_start_seq", "opt_start_time"];

/// The stream that a copy reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UpstreamName<'a> {
    pub name: &'a str,
    /// The prefix of its API, if it is in another domain or account.
    pub api: Option<&'a str>,
}

/// Where a message of a stream with sources came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourcePosition {
    /// Its sequence in the upstream.
    pub sequence: u64,
    /// See [`mapping_of`]. Servers before 2.10 do not record it.
    pub(crate) mapping: Option<String>,
    /// The [`short_hash`] of the upstream's creation time. Servers record it from 2.15 on.
    pub identity: Option<String>,
}

/// A stream among those of several accounts. The id of an account that is handled alone is empty.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamKey {
    pub account: String,
    pub name: String,
}

impl StreamKey {
    pub fn new(account: &str, name: &str) -> Self {
        Self {
            account: account.to_owned(),
            name: name.to_owned(),
        }
    }

    pub fn of(connection: &Connection, name: &str) -> Self {
        Self::new(connection.membership().map_or("", |own| &own.id), name)
    }
}

impl<'a> UpstreamName<'a> {
    /// Reads the configuration of a stream.
    pub fn all_of(config: &'a Map<String, Value>) -> impl Iterator<Item = Self> {
        copy_configs(config).filter_map(Self::of)
    }

    /// Returns the account of an external upstream, if it belongs to the same system.
    pub(crate) fn exporter(self, connection: &Connection) -> Option<&Exporter> {
        let exporters = &connection.membership()?.exporters;
        exporters.get(&(self.api?.to_owned(), self.name.to_owned()))
    }

    /// Returns the stream, unless it is outside of the accounts that are handled together.
    pub fn key(self, connection: &Connection) -> Option<StreamKey> {
        match self.api {
            None => Some(StreamKey::of(connection, self.name)),
            Some(_) => Some(StreamKey::new(&self.exporter(connection)?.id, self.name)),
        }
    }

    /// Reads the configuration of a mirror or of one source.
    pub fn of(config: &'a Value) -> Option<Self> {
        Some(Self {
            name: config["name"].as_str()?,
            api: config["external"]["api"].as_str(),
        })
    }

    /// Reads what the leader of a copy reports of a mirror or of one source.
    pub fn of_report(report: &'a UpstreamInfo) -> Self {
        Self {
            name: &report.name,
            api: report
                .external
                .as_ref()
                .map(|external| external.api.as_str()),
        }
    }

    /// Returns the name of the stream and, if it is in another domain or account, of its API.
    pub fn label(self) -> String {
        let Self { name, api } = self;
        let Some(api) = api else {
            return name.to_owned();
        };
        let domain = api.strip_prefix("$JS.");
        match domain.and_then(|api| api.strip_suffix(".API")) {
            Some(domain) => format!("{name} in domain {domain}"),
            None => format!("{name} at {api}"),
        }
    }

    /// Returns the connection of a copy with the API of this upstream.
    pub(crate) fn through(self, connection: &Connection) -> Connection {
        (self.api).map_or_else(|| connection.clone(), |api| connection.with_api(api))
    }

    /// Requests the state. Returns `None` without a leader: any replica responds then, and it may be behind.
    pub async fn state(self, connection: &Connection) -> Result<Option<StreamState>, RequestError> {
        let info = self.through(connection).stream_info(self.name).await?;
        Ok(info.is_from_leader().then_some(info.state))
    }

    /// Returns how the [`SOURCE_HEADER`] names this upstream.
    pub fn header_key(self) -> String {
        match self.api {
            Some(api) => format!("{}:{}", self.name, short_hash(api)),
            None => self.name.to_owned(),
        }
    }
}

impl SourcePosition {
    /// Returns the key of the upstream from which a message was sourced, and its sequence there.
    pub fn origin_of<'a>(message: &Message<'a>) -> Option<(&'a str, u64)> {
        let header = str::from_utf8(exact_header(message.headers, SOURCE_HEADER)?).ok()?;
        let key = header.split(' ').next()?.split(":C=").next()?;
        Some((key, Self::parse(header, key)?.sequence))
    }

    /// Parses a [`SOURCE_HEADER`], if it is from the upstream with this key. Its value is
    /// `<key>[:C=<consumer>] <sequence> <filter> <transform> <subject> [<identity>]`.
    pub fn parse(header: &str, key: &str) -> Option<Self> {
        let mut fields = header.split(' ');
        if fields.next()?.split(":C=").next()? != key {
            return None;
        }
        let sequence = fields.next()?.parse().ok()?;
        let mapping = fields.next().zip(fields.next());
        Some(Self {
            sequence,
            mapping: mapping.map(|(filters, destinations)| format!("{filters} {destinations}")),
            identity: fields.nth(1).map(str::to_owned),
        })
    }
}

/// Returns the filters and the destinations of a source, as its headers have them. A stream can read one upstream through several
/// sources that differ in either, and servers keep a position for each.
pub(crate) fn mapping_of(source: &Value) -> String {
    let key = SourcePositions::key(source);
    let (_upstream, mapping) = key.split_once(' ').unwrap_or_default();
    mapping.to_owned()
}

/// Whether a server keeps the position of a mirror or source when its configuration changes from one to the other.
pub fn is_same_link(old: &Value, new: &Value) -> bool {
    UpstreamName::of(old) == UpstreamName::of(new) && mapping_of(old) == mapping_of(new)
}

/// Returns the filters of a mirror or of one source. Servers allow no overlap between them.
pub fn filters_of(link: &Value) -> Vec<&str> {
    let sources = match link["subject_transforms"].as_array() {
        Some(all) => Vec::from_iter(all.iter().map(|one| &one["src"])),
        None => vec![&link["filter_subject"]],
    };
    let filters = sources
        .into_iter()
        .map(|one| one.as_str().filter(|own| !own.is_empty()));
    filters.map(|one| one.unwrap_or(">")).collect()
}

/// Returns the fields of a configuration that say what a stream copies and which servers it needs. It has no subjects, because
/// points are not encrypted.
pub(crate) fn topology_of(config: &Map<String, Value>) -> Map<String, Value> {
    let defaults = [
        ("num_replicas", json!(1)),
        ("placement", Value::Null),
        ("storage", json!("file")),
        ("max_bytes", json!(-1)),
    ];
    let mut all = Map::from_iter(defaults.into_iter().filter_map(|(key, default)| {
        let value = config.get(key).filter(|own| **own != default)?;
        Some((key.to_owned(), value.clone()))
    }));
    let links = UpstreamName::all_of(config).map(|UpstreamName { name, api }| match api {
        Some(api) => json!({ "name": name, "external": { "api": api } }),
        None => json!({ "name": name }),
    });
    match Vec::from_iter(links) {
        links if links.is_empty() => None,
        mut links if is_mirror(config) => all.insert("mirror".into(), links.swap_remove(0)),
        links => all.insert("sources".into(), links.into()),
    };
    all
}
