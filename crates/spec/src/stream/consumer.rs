//! The consumers of a stream: their configurations, and who reads them.

use serde_json::{Map, Value, json};

use super::{StreamSpec, StreamTable, as_usize};
use crate::at::{At, Result};
use crate::definitions::DefinedStream;
use crate::stream_config::Config;
use lifeboat_check::model::{ConsumerRules, StreamSource};
use lifeboat_config::internal::consumer_field;
use lifeboat_model::internal::config::{ConsumerConfig, StreamConfig};
use lifeboat_model::internal::{RetentionPolicy, SubjectPattern};

/// Fields on which the client of the workload or the checkers rely for the whole drill.
const FIXED: [&str; 10] = [
    "ack_policy",
    "deliver_group",
    "deliver_subject",
    "headers_only",
    "max_batch",
    "max_deliver",
    "max_expires",
    "pause_until",
    "priority_groups",
    "rate_limit_bps",
];
/// Fields that the workload and the checkers interpret, and their values.
const CHOICES: [(&str, &[&str]); 3] = [
    ("ack_policy", &["explicit", "all", "none"]),
    (
        "deliver_policy",
        &[
            "all",
            "last",
            "new",
            "by_start_sequence",
            "by_start_time",
            "last_per_subject",
        ],
    ),
    ("replay_policy", &["instant", "original"]),
];

/// The fields of a consumer that is more than a name.
#[derive(Debug, Clone, Default)]
pub struct ConsumerSettings {
    pub fields: Map<String, Value>,
    /// Whether the definitions have it. It then gets the defaults of the server, not those of the workload.
    is_defined: bool,
    /// Whether a step updates or deletes it.
    is_changed: bool,
    /// The filters that steps give it.
    pub(super) later_filters: Vec<String>,
}

impl StreamTable {
    /// Adds the consumers of the table, and the other defined ones.
    pub(super) fn add_consumers(
        &self,
        spec: &mut StreamSpec,
        defined: Option<&DefinedStream>,
    ) -> Result<()> {
        for (name, config) in defined.into_iter().flat_map(|stream| &stream.consumers) {
            spec.define_consumer(name, config);
        }
        type List = fn(&mut StreamSpec) -> &mut Vec<String>;
        let lists: [(_, List); 3] = [
            (&self.consumers, |spec| &mut spec.consumers),
            (&self.idle_consumers, |spec| &mut spec.idle_consumers),
            (&self.external_consumers, |spec| {
                &mut spec.external_consumers
            }),
        ];
        for (entries, list) in lists {
            for entry in entries {
                let name = entry.with(entry.name.clone());
                if !spec.details.consumers.contains_key(&*name) {
                    name.check_name("consumer name")?;
                }
                if spec.all_consumers().any(|known| *known == *name) {
                    return Err(name.error(format!("duplicate consumer `{name}`")));
                }
                list(spec).push(entry.name.clone());
                spec.configure_consumer(&name, &entry.config)?;
            }
        }
        for (name, config) in defined.into_iter().flat_map(|stream| &stream.consumers) {
            if spec.all_consumers().any(|known| known == name) {
                continue;
            }
            if spec.source == StreamSource::Objects {
                spec.external_consumers.push(name.clone());
            } else if let Some(obstacle) = ConsumerRules(config).obstacle() {
                let note = format!("consumer {name} stays idle, because {obstacle}");
                spec.details.notes.push(note);
                spec.idle_consumers.push(name.clone());
            } else {
                spec.consumers.push(name.clone());
            }
        }
        spec.consumer_replicas = self.consumer_replicas(spec)?;
        spec.update_policy();
        self.check_retention(spec)
    }

    fn consumer_replicas(&self, spec: &StreamSpec) -> Result<Option<usize>> {
        let Some(wanted) = &self.consumer_replicas else {
            return Ok(None);
        };
        if spec.all_consumers().next().is_none() {
            return Err(wanted.error("the stream has no consumers"));
        }
        if spec.policy() != RetentionPolicy::Limits {
            let message =
                "consumers of interest and work-queue streams have as many replicas as the stream";
            return Err(wanted.error(message));
        }
        let count = wanted.in_range(1..=spec.initial_replicas(), "replicas of a consumer")?;
        Ok(Some(as_usize(count)))
    }

    /// Interest and work-queue streams need consumers whose acknowledgements explain what is missing.
    fn check_retention(&self, spec: &mut StreamSpec) -> Result<()> {
        let (policy, consumers) = (spec.policy(), spec.all_consumers().count());
        if policy == RetentionPolicy::Limits {
            return Ok(());
        }
        if consumers == 0 && !spec.details.is_defined {
            let message = "without a consumer, consumed and lost messages look the same: add `consumers`, or `external_consumers` if your own client reads them";
            return Err(self.name.error(message));
        }
        let are_filtered = spec.all_consumers().all(|name| spec.is_filtered(name));
        if policy == RetentionPolicy::WorkQueue && consumers > 1 && !are_filtered {
            let message = "a work queue has exactly one consumer, unless each has its own filter";
            return Err(self.name.error(message));
        }
        let notes = spec.external_consumers.iter().map(|name| {
            format!(
                "messages that consumer {name} has delivered to other clients count as consumed"
            )
        });
        spec.details.notes.extend(notes);
        Ok(())
    }
}

impl StreamSpec {
    /// The consumers of all kinds.
    pub fn all_consumers(&self) -> impl Iterator<Item = &String> {
        let own = self.consumers.iter().chain(&self.idle_consumers);
        own.chain(&self.external_consumers)
    }

    /// Adds a consumer that only a step names. The workload reads it, if it knows the messages of the stream.
    pub(crate) fn add_reader(&mut self, name: &str) {
        match self.source == StreamSource::Objects || self.details.unjudged.is_some() {
            true => self.external_consumers.push(name.to_owned()),
            false => self.consumers.push(name.to_owned()),
        }
    }

    /// The consumers that exist before the first step.
    pub fn initial_consumers(&self) -> impl Iterator<Item = &String> {
        let consumers = self.all_consumers();
        consumers.filter(|consumer| !self.later_consumers.contains(consumer))
    }

    /// Whether a consumer is more than a name.
    pub fn has_settings(&self, consumer: &str) -> bool {
        self.details.consumers.contains_key(consumer)
    }

    pub fn is_filtered(&self, consumer: &str) -> bool {
        let settings = self.details.consumers.get(consumer);
        settings.is_some_and(|settings| ConsumerRules(&settings.fields).is_filtered())
    }

    /// The configuration of a consumer, as the server takes it.
    pub fn consumer_config(&self, name: &str) -> Value {
        Value::Object(self.consumer_fields(name))
    }

    /// Like [`Self::consumer_config`].
    ///
    /// By default, `ack_wait` is twice the time after which an acknowledgement counts as unknown, so that a message is not
    /// delivered again while its acknowledgement may still be confirmed.
    pub fn consumer_fields(&self, name: &str) -> Map<String, Value> {
        let settings = self.details.consumers.get(name);
        let ConsumerSettings {
            mut fields,
            is_defined,
            ..
        } = settings.cloned().unwrap_or_default();
        fields.insert(String::from("durable_name"), json!(name));
        if !is_defined && fields.entry("ack_policy").or_insert(json!("explicit")) != "none" {
            (fields.entry("ack_wait")).or_insert(json!(10_000_000_000_u64));
            let limits = self.config.get("consumer_limits");
            let most = limits.and_then(|limits| limits["max_ack_pending"].as_u64());
            let most = most.filter(|most| *most > 0).unwrap_or(10_000);
            let most = self.ack_limit.map_or(most, |limit| most.min(limit as u64));
            fields.entry("max_ack_pending").or_insert(json!(most));
        }
        if let Some(replicas) = self.consumer_replicas {
            fields.insert(String::from("num_replicas"), json!(replicas));
        }
        fields
    }

    fn policy(&self) -> RetentionPolicy {
        StreamConfig::of(&self.config).retention()
    }

    fn initial_replicas(&self) -> u64 {
        StreamConfig::of(&self.config).replicas()
    }

    /// An idle consumer never acknowledges, so all messages stay if it has to deliver all.
    fn update_policy(&mut self) {
        let is_changed = |name: &String| {
            self.details
                .consumers
                .get(name)
                .is_some_and(|settings| settings.is_changed)
        };
        let mut idle = self.idle_consumers.iter().filter(|name| !is_changed(name));
        let keeps_all = idle.any(|name| ConsumerRules(&self.consumer_fields(name)).delivers_all());
        self.retention.policy = match keeps_all && !self.details.has_data {
            true => RetentionPolicy::Limits,
            false => self.policy(),
        };
    }

    fn define_consumer(&mut self, name: &str, config: &Map<String, Value>) {
        let mut fields = config.clone();
        fields.retain(|_, value| !value.is_null());
        if ConsumerRules(config).skipped_sequences() > 0 && !self.details.has_data {
            fields.remove("opt_start_seq");
            fields.insert(String::from("deliver_policy"), json!("all"));
            self.details.notes.push(format!(
                "consumer {name} starts at the first message, because its start sequence refers to other messages"
            ));
        }
        // The scenario can give the stream another number of replicas.
        let own = ConsumerConfig::of(config).stated_replicas();
        let (most, can_differ) = (
            self.initial_replicas(),
            self.policy() == RetentionPolicy::Limits,
        );
        if own.is_some_and(|own| own > most || own < most && !can_differ) {
            fields.remove("num_replicas");
        }
        let settings = ConsumerSettings {
            fields,
            is_defined: true,
            ..ConsumerSettings::default()
        };
        self.details.consumers.insert(name.to_owned(), settings);
    }

    /// Checks the fields that a step changes in a consumer. The workload publishes to the new filters too.
    pub(crate) fn change_consumer(&mut self, name: &str, changes: &Config) -> Result<()> {
        if let Some(field) = changes.keys().find(|field| FIXED.contains(&field.as_str())) {
            return Err(field.error(format!(
                "`{field}` can't change during a drill; create a consumer with another name instead"
            )));
        }
        let mut fields = Map::new();
        change_consumer_fields(&mut fields, changes)?;
        let settings = self.details.consumers.entry(name.to_owned()).or_default();
        settings
            .later_filters
            .extend(ConsumerRules(&fields).filters().map(str::to_owned));
        settings.is_changed = true;
        self.update_policy();
        Ok(())
    }

    /// Sets fields of a consumer, and checks that the workload can read it if it has to.
    pub(crate) fn configure_consumer(&mut self, name: &At<String>, config: &Config) -> Result<()> {
        for (key, value) in config {
            let value = check_field(key, value);
            let value = value.map_err(|why| key.error(format!("`{key}` of {name}: {why}")))?;
            let settings = self.details.consumers.entry((**name).clone()).or_default();
            // Servers reject a consumer with both.
            if key.starts_with("filter_subject") && settings.is_defined {
                (settings.fields).retain(|field, _| !field.starts_with("filter_subject"));
            }
            settings.fields.insert((**key).clone(), value);
        }
        self.update_policy();
        let obstacle = ConsumerRules(&self.consumer_fields(name)).obstacle();
        match obstacle.filter(|_| self.consumers.contains(name)) {
            Some(obstacle) => Err(name.error(format!(
                "the workload can't read `{name}`, because {obstacle}: move it to `idle_consumers` or `external_consumers`"
            ))),
            None => Ok(()),
        }
    }
}

/// Applies the `config` of a step to the fields of a consumer.
pub fn change_consumer_fields(fields: &mut Map<String, Value>, changes: &Config) -> Result<()> {
    // Servers reject a consumer with both kinds of filters, or with the start of another policy.
    for (changed, dropped) in [
        ("filter_subject", "filter_subject"),
        ("deliver_policy", "opt_start_"),
    ] {
        if changes.keys().any(|key| key.starts_with(changed)) {
            fields.retain(|field, _| !field.starts_with(dropped));
        }
    }
    for (key, value) in changes {
        let value = check_field(key, value).map_err(|why| key.error(format!("`{key}`: {why}")))?;
        fields.insert((**key).clone(), value);
    }
    Ok(())
}

/// Returns the value as the server takes it.
fn check_field(field: &str, value: &Value) -> Result<Value, String> {
    if ["name", "durable_name"].contains(&field) {
        return Err(String::from("the consumer has its name already"));
    }
    let value = consumer_field(field, value)?;
    if let Some((_, choices)) = CHOICES.iter().find(|(name, _)| *name == field)
        && !choices.iter().any(|choice| value == *choice)
    {
        return Err(format!("expected one of {}", choices.join(", ")));
    }
    let config = Map::from_iter([(field.to_owned(), value.clone())]);
    for filter in ConsumerRules(&config).filters() {
        filter.parse::<SubjectPattern>()?;
    }
    Ok(value)
}
