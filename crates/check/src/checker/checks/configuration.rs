//! Compares the configurations of streams and consumers with the intended ones, by the rules of `config apply`.

use std::time::Duration;

use serde_json::Value;

use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::{Config, EventNumber};
use crate::checker::state::{Consumer, StreamCheck};
use crate::history::IntendedStream;
use crate::model::ConsumerRules;
use lifeboat_model::internal::{Change, consumer_differences, stream_differences};

/// Where a consumer or a source starts. A recovery has to change that; the messages that arrive show whether it is correct.
const START: [&str; 3] = ["deliver_policy", "opt_start_seq", "opt_start_time"];
/// The check of the replicas counts them, which shows more than their configured number.
const REPLICAS: &str = "num_replicas";
/// The fields in nanoseconds.
const DURATIONS: [&str; 5] = [
    "ack_wait",
    "duplicate_window",
    "inactive_threshold",
    "max_age",
    "subject_delete_marker_ttl",
];

impl StreamCheck<'_> {
    /// Compares a stream that the scenario does not declare with the one that an application created.
    pub(super) fn check_requested_stream(&self, out: &mut Subject<'_>) {
        let requests = &self.stream.requests;
        if let Some(found) = self.stream.app_config
            && let Some(text) = self.changes_since(requests, |own| app_stream_changes(own, found))
        {
            out.fail(FindingKind::Misconfigured, &text);
        }
    }

    /// The same for a consumer.
    pub(super) fn check_requested(&self, consumer: &Consumer<'_>, out: &mut Subject<'_>) {
        let (stream, requests) = (self.stream, &consumer.requests);
        let exists = stream
            .account
            .undeclared
            .iter()
            .any(|name| name == consumer.name);
        if exists
            && consumer
                .deleted
                .last()
                .is_some_and(|event| self.must_keep(*event))
        {
            out.fail(
                FindingKind::Unexpected,
                "an application had deleted it, but it exists",
            );
        }
        let Some(&(event, last)) = requests.last().filter(|_| consumer.declared.is_none()) else {
            return;
        };
        // The check of the application reports a missing one that it has read.
        let is_needed = consumer.deliveries.is_empty()
            && ConsumerRules(last).limit("inactive_threshold").is_none()
            && !stream.is_missing
            && stream.delete_events.last().is_none_or(|deletion| {
                *deletion < event
                    || stream
                        .restores
                        .last()
                        .is_some_and(|one| one.start > *deletion)
            });
        if consumer.is_missing && is_needed && self.must_keep(event) {
            let text = "an application had created it, and it no longer exists";
            out.fail(FindingKind::ConsumerMissing, text);
        } else if let Some((found, config)) = consumer.found.zip(stream.config()) {
            // Pausing it is a request of its own.
            let changes = |own: &Config| {
                let mut changes = consumer_changes(own, found, config);
                changes.retain(|text| !text.starts_with("pause_until"));
                changes
            };
            if let Some(text) = self.changes_since(requests, changes) {
                out.fail(FindingKind::Misconfigured, &text);
            }
        }
    }

    /// Describes the differences to the last request. An earlier one is right if the scenario lets the later ones get lost.
    fn changes_since(
        &self,
        requests: &[(EventNumber, &Config)],
        changes: impl Fn(&Config) -> Vec<String>,
    ) -> Option<String> {
        let kept = (requests.iter()).rposition(|(event, _)| self.must_keep(*event));
        let mut last = None;
        for (_, config) in &requests[kept.unwrap_or(0)..] {
            last = Some(Some(changes(config)).filter(|changes| !changes.is_empty())?);
        }
        Some(format!(
            "{}, as an application had set it",
            last?.join("; ")
        ))
    }
}

/// Describes the fields in which a stream differs from the intended one.
pub fn stream_changes(intended: &IntendedStream, found: &Config) -> Vec<String> {
    let found = comparable(found.clone());
    let differences = |config: Config| stream_differences(&comparable(config), &found);
    let is_alternative = |change: &Change| {
        let mut alternatives = intended.alternatives.iter();
        alternatives.any(|(field, value)| {
            let mut config = intended.config.clone();
            config.insert(field.clone(), value.clone());
            *field == change.field && differences(config).iter().all(|one| one.field != *field)
        })
    };
    let changes = differences(intended.config.clone());
    let changes = changes.iter().filter(|change| !is_alternative(change));
    changes
        .map(|one| describe(one, &found, &intended.config))
        .collect()
}

/// Describes the fields in which a stream differs from the one that an application created.
fn app_stream_changes(requested: &Config, found: &Config) -> Vec<String> {
    let [requested, found] = [requested, found].map(|config| {
        let mut own = comparable(config.clone());
        own.extend(
            config
                .get(REPLICAS)
                .map(|count| (REPLICAS.to_owned(), count.clone())),
        );
        own
    });
    stream_differences(&requested, &found)
        .iter()
        .map(|one| describe(one, &found, &requested))
        .collect()
}

/// Describes the fields in which a consumer differs from the intended one. `stream` is the configuration of its stream.
pub(super) fn consumer_changes(intended: &Config, found: &Config, stream: &Config) -> Vec<String> {
    let changes = consumer_differences(&comparable(intended.clone()), &comparable(found.clone()));
    let mut changes: Vec<_> = changes
        .iter()
        .map(|one| describe(one, found, intended))
        .collect();
    // Without a number of its own, a consumer has the replicas of its stream. It never has more.
    let own = |config: &Config| config.get(REPLICAS)?.as_u64().filter(|count| *count > 0);
    let most = own(stream).unwrap_or(1);
    let [intended, found] = [intended, found].map(|one| own(one).unwrap_or(most).min(most));
    if found < intended {
        changes.push(format!("{REPLICAS} is {found}, expected {intended}"));
    }
    changes
}

/// Removes what other checks cover, and the order of subjects and sources.
fn comparable(mut config: Config) -> Config {
    config.retain(|field, _| field != REPLICAS && !START.contains(&field.as_str()));
    for field in ["mirror", "sources", "subjects"] {
        match config.get_mut(field) {
            Some(Value::Array(items)) => {
                items.iter_mut().for_each(remove_start);
                items.sort_by_key(|item| item.get("name").unwrap_or(item).to_string());
            }
            Some(upstream) => remove_start(upstream),
            None => {}
        }
    }
    config
}

fn remove_start(upstream: &mut Value) {
    if let Value::Object(fields) = upstream {
        fields.retain(|field, _| !START.contains(&field.as_str()));
    }
}

fn describe(change: &Change, found: &Config, intended: &Config) -> String {
    let text = |value: &Value, config: &Config| {
        // A change has no value for a default.
        let own = config
            .get(&change.field)
            .filter(|own| value.is_null() && !own.is_object());
        let value = own.unwrap_or(value);
        let nanoseconds = value
            .as_u64()
            .filter(|_| DURATIONS.contains(&change.field.as_str()));
        match nanoseconds.map(Duration::from_nanos) {
            Some(duration) => humantime::format_duration(duration).to_string(),
            None if value.is_null() => String::from("not set"),
            None => value.to_string(),
        }
    };
    let (found, intended) = (text(&change.old, found), text(&change.new, intended));
    format!("{} is {found}, expected {intended}", change.field)
}
