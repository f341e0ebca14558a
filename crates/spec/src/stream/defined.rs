//! Adapts the streams of `definitions` to a drill, and names what the drill cannot judge.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde_json::{Map, Value, json};

use super::consumer::ConsumerSettings;
use super::object_bucket::OBJECT_BUCKET;
use super::subjects::{Subjects, is_reserved, subjects_of};
use super::{StreamSpec, StreamTable};
use crate::at::{At, Result};
use crate::cluster::ClusterSpec;
use crate::definitions::{Definitions, Paths};
use lifeboat_check::model::{Routing, StreamSource, Transform, intersection};
use lifeboat_model::internal::config::{StreamConfig, links_mut};
use lifeboat_model::internal::{RemovalRules, group_upstreams_first, upstreams};

type Config = Map<String, Value>;

/// The number of keys that the workload puts into a defined key-value bucket.
const BUCKET_KEYS: u64 = 100;
/// The part of `max_msg_size` that the workload's headers need, without the name of the stream.
const HEADER_BYTES: u64 = 256;

/// What a stream has beyond a name, subjects and plain consumers.
#[derive(Debug, Clone, Default)]
pub struct StreamDetails {
    pub is_defined: bool,
    /// The index of its account among those of the cluster.
    pub account: usize,
    /// The other accounts whose streams it copies.
    pub exporters: Vec<String>,
    /// Whether it starts with the messages and consumer positions of its backup.
    pub has_data: bool,
    /// Whether a step creates it.
    pub is_later: bool,
    /// Whether it never exists, because the servers have to reject that step.
    pub is_refused: bool,
    /// The subjects that the workload publishes to in turn. Empty if the first subject of the stream is enough.
    pub subjects: Vec<String>,
    /// The other subjects that steps publish to.
    pub(crate) subjects_of_steps: BTreeSet<String>,
    /// The largest payload that the stream and its copies accept.
    pub max_payload: Option<usize>,
    pub routing: Routing,
    pub consumers: BTreeMap<String, ConsumerSettings>,
    /// Why its messages are not checked.
    pub unjudged: Option<String>,
    /// Whether a source or a filter gets no message of the workload.
    pub(super) is_partly_reached: bool,
    /// What else the drill leaves out or changes.
    pub notes: Vec<String>,
}

impl StreamSpec {
    /// Whether the checkers need nothing but its [`lifeboat_check::checker::StreamRules`].
    pub fn is_plain(&self) -> bool {
        let details = &self.details;
        !details.is_defined
            && !details.is_later
            && details.consumers.is_empty()
            && details.routing.is_identity()
            && self.external_consumers.is_empty()
            && self.later_consumers.is_empty()
    }

    /// Whether the workload leaves some of its messages or consumers unchecked.
    pub fn has_gaps(&self) -> bool {
        self.details.unjudged.is_some()
            || self.details.is_partly_reached
            || !self.external_consumers.is_empty()
    }

    /// Returns why the drill does not judge its messages.
    pub fn unjudged_reason(&self) -> Option<String> {
        self.details.unjudged.as_ref().map(ToString::to_string)
    }

    /// Describes what the drill does not judge.
    pub fn out_of_scope(&self) -> Vec<String> {
        let unjudged = self.details.unjudged.iter();
        let which = if self.details.has_data {
            "new messages"
        } else {
            "messages"
        };
        let unjudged = unjudged.map(|reason| format!("its {which} are not checked: {reason}"));
        let notes = unjudged.chain(self.details.notes.iter().cloned());
        (notes.map(|note| format!("stream {}: {note}", self.name))).collect()
    }

    /// Describes where its messages come from, and who reads its consumers.
    pub fn summary(&self) -> String {
        let keys = self
            .keys
            .map(|keys| format!("{}0 to {}", self.subject, keys - 1));
        let subjects: Vec<_> = keys
            .into_iter()
            .chain(self.details.subjects.clone())
            .collect();
        let parts = [
            ("the workload publishes to", &subjects[..]),
            ("it copies", self.source.upstreams()),
            ("the workload reads", &self.consumers),
            ("idle:", &self.idle_consumers),
            ("left to other clients:", &self.external_consumers),
        ];
        let parts = parts.iter().filter(|(_, names)| !names.is_empty());
        let parts = parts.map(|(text, names)| format!("{text} {}", names.join(", ")));
        let data = (self.details.has_data).then(|| String::from("it starts with its backup"));
        let all: Vec<_> = [self.name.clone()]
            .into_iter()
            .chain(data)
            .chain(parts)
            .collect();
        all.join("; ")
    }

    /// Whether it reserves more than the servers of a drill may have.
    pub fn reserves_storage(&self) -> bool {
        self.details.is_defined && StreamConfig::of(&self.config).max_bytes().is_some()
    }

    /// Leaves the stream to other clients: it is only created and compared.
    pub(super) fn leave_unjudged(&mut self, reason: String) {
        // The probe message of a stream without acknowledgements is looked up instead.
        let first = subjects_of(&self.config).next();
        let can_probe = is_set(&self.config, "no_ack")
            && self.source.is_published()
            && first.is_some_and(|first| !is_reserved(first) && !first.starts_with(['*', '>']));
        self.expect.no_probe |= !can_probe;
        self.source = StreamSource::Sources(Vec::new());
        self.external_consumers.append(&mut self.consumers);
        self.external_consumers.append(&mut self.idle_consumers);
        self.details.unjudged = Some(reason);
    }

    /// Why the checkers cannot judge its messages, as far as its own configuration shows.
    pub fn obstacle(&self, relations: &Relations<'_>) -> Option<String> {
        let (config, is_published) = (&self.config, self.source.is_published());
        let rules = RemovalRules::of(config);
        let is_copied = relations.upstreams.contains(self.name.as_str());
        let reason = if is_published && is_set(config, "no_ack") {
            "it acknowledges no message (no_ack)"
        } else if !self.details.routing.is_supported() {
            "a subject transform has another function than wildcard and partition"
        } else if !self.details.is_defined {
            return None;
        } else if is_published && subjects_of(config).all(is_reserved) {
            "only servers publish to its subjects"
        } else if is_set(config, "allow_msg_counter") {
            "it stores counters"
        } else if rules.discards_new_per_subject {
            "it rejects further messages of a subject (discard_new_per_subject)"
        } else if self.source == StreamSource::Objects && rules.limits.age_ns.is_some() {
            "its objects expire"
        } else if self.details.max_payload == Some(0) {
            "max_msg_size leaves no room for the headers of the workload"
        } else if rules.is_queue()
            && self.all_consumers().next().is_none()
            && (is_copied || StreamConfig::of(config).is_interest())
        {
            "without a consumer, consumed and lost messages look the same"
        } else {
            let mut republishers = relations.republishers.iter();
            let (name, _) = republishers.find(|(_, other)| republishes_to(other, config))?;
            return Some(format!("{name} republishes messages to it"));
        };
        Some(reason.to_owned())
    }
}

/// The defined streams, and what they do to each other.
pub struct Relations<'a> {
    pub definitions: &'a Definitions,
    /// The streams that another one copies.
    upstreams: HashSet<&'a str>,
    republishers: BTreeMap<&'a str, &'a Config>,
}

impl<'a> Relations<'a> {
    fn of(definitions: &'a Definitions) -> Self {
        let mut relations = Self {
            definitions,
            upstreams: HashSet::new(),
            republishers: BTreeMap::new(),
        };
        for (name, stream) in &definitions.streams {
            relations.upstreams.extend(upstreams(&stream.config));
            if stream.config.get("republish").is_some_and(Value::is_object) {
                relations.republishers.insert(name, &stream.config);
            }
        }
        relations
    }
}

fn is_set(config: &Config, field: &str) -> bool {
    config.get(field) == Some(&Value::Bool(true))
}

fn limit(config: &Config, field: &str) -> Option<u64> {
    config.get(field)?.as_u64().filter(|number| *number > 0)
}

fn republishes_to(from: &Config, to: &Config) -> bool {
    let republish = from.get("republish").filter(|one| one.is_object());
    let results = republish.map(|republish| Transform::of(republish).results());
    results.is_some_and(|all| subjects_of(to).any(|one| intersection(&all, one).is_some()))
}

/// Resolves the tables and the defined streams, upstreams first.
pub fn resolve_streams(
    tables: &[StreamTable],
    defined: Option<(&At<Paths>, &Definitions)>,
    cluster: &ClusterSpec,
    recovery: Option<&ClusterSpec>,
    expected_replicas: Option<u64>,
) -> Result<Vec<StreamSpec>> {
    let none = Definitions::default();
    let definitions = defined.map_or(&none, |(_, definitions)| definitions);
    let declared: HashSet<_> = tables.iter().map(|table| table.name.as_str()).collect();
    let implied = defined.iter().flat_map(|(paths, definitions)| {
        let names = definitions.streams.keys();
        let names = names.filter(|name| !declared.contains(name.as_str()));
        names.map(|name| StreamTable::named(paths.with(name.clone())))
    });
    let implied: Vec<_> = implied.collect();
    let empty = Config::new();
    let all = implied.iter().chain(tables).map(|table| {
        let defined = definitions.streams.get(&*table.name);
        (table, defined.map_or(&empty, |defined| &defined.config))
    });
    let (own, copies): (Vec<_>, Vec<_>) =
        all.partition(|(_, config)| upstreams(config).next().is_none());
    let copies = group_upstreams_first(copies, |(table, config)| (table.name.as_str(), config));
    let relations = Relations::of(definitions);
    let (mut streams, mut names) = (Vec::new(), HashSet::new());
    for (table, _) in own.into_iter().chain(copies.into_iter().flatten()) {
        if !names.insert(table.name.as_str()) {
            return Err(table
                .name
                .error(format!("duplicate stream `{}`", table.name)));
        }
        let stream = table.resolve(cluster, &streams, expected_replicas, &relations)?;
        table.check_standby(&stream, recovery)?;
        streams.push(stream);
    }
    Ok(streams)
}

/// Removes what has no meaning in the cluster of a drill.
pub(super) fn adapt(config: &Config, cluster: &ClusterSpec, notes: &mut Vec<String>) -> Config {
    let mut config = config.clone();
    config.retain(|_, value| !value.is_null());
    if config.remove("sealed") == Some(Value::Bool(true)) {
        notes.push(String::from(
            "it is not sealed, so that the workload can publish",
        ));
    }
    for upstream in links_mut(&mut config) {
        let starts = ["opt_start_seq", "opt_start_time"].map(|field| upstream.remove(field));
        if (starts.iter().flatten()).any(|start| !start.is_null() && start != 0) {
            let name = upstream.get("name").and_then(Value::as_str).unwrap_or("?");
            notes.push(format!("it copies {name} from its first message"));
        }
    }
    if let Some(Value::Object(mut placement)) = config.remove("placement") {
        placement.remove("preferred");
        if let Some(Value::String(name)) = placement.remove("cluster") {
            if cluster.regions.iter().any(|(region, _)| *region == name) {
                placement.insert(String::from("cluster"), json!(name));
            } else if !name.is_empty() {
                notes.push(format!(
                    "its placement in cluster {name} is left out; to test it, add a region of that name"
                ));
            }
        }
        if let Some(Value::Array(tags)) = placement.get_mut("tags") {
            tags.retain(|tag| {
                let tag = tag.as_str().unwrap_or_default();
                let mut known = cluster.tags.iter().flatten();
                let is_known = known.any(|known| known.eq_ignore_ascii_case(tag));
                if !is_known {
                    notes.push(format!(
                        "its placement tag {tag} is left out; to test it, add it to `tags` of [cluster]"
                    ));
                }
                is_known
            });
        }
        placement.retain(|_, value| !value.is_null() && *value != json!([]));
        if !placement.is_empty() {
            config.insert(String::from("placement"), Value::Object(placement));
        }
    }
    config
}

impl StreamTable {
    /// Resolves where the messages of a defined stream come from.
    pub(super) fn defined_source(
        &self,
        earlier: &[StreamSpec],
        config: &mut Config,
        details: &mut StreamDetails,
    ) -> Result<(StreamSource, Subjects)> {
        if self.mirror.is_some() || self.sources.is_some() {
            let message =
                "the definitions state what this stream copies: remove `mirror` and `sources`";
            return Err(self.name.error(message));
        }
        let overhead = HEADER_BYTES + 2 * self.name.len() as u64;
        let room = limit(config, "max_msg_size").map(|size| size.saturating_sub(overhead));
        details.max_payload = room.and_then(|bytes| usize::try_from(bytes).ok());
        if let Some(subjects) = &self.subjects {
            config.insert(String::from("subjects"), json!(**subjects));
        }
        let is_copy = links_mut(config).next().is_some();
        let is_bucket = |name: &str, subject: &str| {
            self.name.starts_with(name) && subjects_of(config).any(|one| one.starts_with(subject))
        };
        let (is_objects, is_keys) = (is_bucket(OBJECT_BUCKET, "$O."), is_bucket("KV_", "$KV."));
        if self.objects && !is_objects {
            return Err(self
                .name
                .error("the definition is no object bucket: remove `objects`"));
        }
        if let Some(keys) = self.keys.as_ref().filter(|_| is_copy || is_objects) {
            return Err(keys.error("the workload does not publish to this stream: remove `keys`"));
        }
        if is_copy {
            return Ok((copied_source(earlier, config, details), Subjects::default()));
        }
        if is_objects {
            let note = "new objects are checked only by the steps `put_objects` and `read_objects`";
            details.notes.push(note.to_owned());
            return Ok((StreamSource::Objects, Subjects::default()));
        }
        if subjects_of(config).next().is_none() {
            config.insert(String::from("subjects"), json!([*self.name]));
        }
        let all = (self.name).with(subjects_of(config).map(str::to_owned).collect());
        let has_keys = is_keys && subjects_of(config).all(|one| one.ends_with('>'));
        let keys = has_keys.then(|| self.name.with(BUCKET_KEYS));
        let subjects = Subjects::of(&all, self.keys.as_ref().or(keys.as_ref()))?;
        Ok((StreamSource::Publishers, subjects))
    }
}

/// Resolves the upstreams of a mirror or a stream with sources.
fn copied_source(
    earlier: &[StreamSpec],
    config: &mut Config,
    details: &mut StreamDetails,
) -> StreamSource {
    let (mut names, mut absent): (Vec<String>, Vec<String>) = Default::default();
    for upstream in links_mut(config) {
        let name = upstream.get("name").and_then(Value::as_str).unwrap_or("?");
        let spec = earlier.iter().find(|stream| stream.name == name);
        if upstream.get("external").is_some_and(|one| !one.is_null()) {
            absent.push(format!("{name} is in another account or domain"));
        } else if spec.is_none() {
            absent.push(format!("{name} is not defined before it"));
        } else if spec.is_some_and(|spec| !spec.source.is_published()) {
            details.unjudged = Some(format!(
                "the workload does not publish to its upstream {name}"
            ));
        } else if !names.iter().any(|known| known == name) {
            names.push(name.to_owned());
        }
    }
    if names.is_empty() && !absent.is_empty() {
        let reason = format!("its upstream {}", absent.join(", and "));
        details.unjudged.get_or_insert(reason);
    } else if details.unjudged.is_none() {
        details.is_partly_reached = !absent.is_empty();
        let absent = absent.iter();
        (details.notes).extend(absent.map(|why| format!("one source is not checked: {why}")));
        if subjects_of(config).next().is_some() {
            let note = "the workload reaches it only through its sources, not its own subjects";
            details.notes.push(note.to_owned());
        }
    }
    match names.first() {
        Some(name) if StreamConfig::of(config).is_mirror() => StreamSource::Mirror(name.clone()),
        Some(_) | None => StreamSource::Sources(names),
    }
}
