//! Changes to the configuration of a restored stream, and the messages that they would evict.

use serde_json::{Map, Value};

use super::error::{BackupError, Result};
use super::restore_marker::remove_marker;
use super::subject_guard::restore_subjects;

use lifeboat_model::internal::config::{ConfigKind, StreamConfig};
use lifeboat_model::internal::{
    Eviction, RemovalRules, RetentionPolicy, StoredAmount, did_you_mean,
};

/// Changes to the configuration of a restored stream.
#[derive(Debug, Clone, Default)]
pub struct Overrides {
    /// The number of replicas.
    pub replicas: Option<usize>,
    /// The cluster for the stream.
    pub cluster: Option<String>,
    /// The tags that its servers must have.
    pub tags: Vec<String>,
    /// A complete configuration that is used instead of the backup's.
    pub config: Option<Map<String, Value>>,
    /// Single fields by name.
    pub set: Vec<(String, Value)>,
    /// The new name of the stream.
    pub rename: Option<String>,
}

impl Overrides {
    /// Whether `--set` names a field.
    pub(super) fn sets(&self, field: &str) -> bool {
        self.set.iter().any(|(name, _)| name == field)
    }

    /// Returns the configuration to restore with.
    pub fn apply(&self, original: &Map<String, Value>) -> Result<Map<String, Value>> {
        let name = original.get("name").cloned().unwrap_or_default();
        let mut config = match &self.config {
            None => original.clone(),
            Some(other) if other.get("name") != Some(&name) => {
                return Err(BackupError::InvalidInput(String::from(
                    "--config: the configuration has the name of another stream; use --rename to rename the \
                         stream",
                )));
            }
            Some(other) => other.clone(),
        };
        if let Some(replicas) = self.replicas {
            config.insert(String::from("num_replicas"), Value::from(replicas));
        }
        if self.cluster.is_some() || !self.tags.is_empty() {
            let mut placement = Map::new();
            if let Some(cluster) = &self.cluster {
                placement.insert(String::from("cluster"), Value::from(cluster.as_str()));
            }
            if !self.tags.is_empty() {
                placement.insert(String::from("tags"), Value::from(self.tags.clone()));
            }
            config.insert(String::from("placement"), Value::Object(placement));
        }
        // The stream may have been backed up while it was replaced.
        restore_subjects(&mut config);
        for (field, value) in &self.set {
            config.insert(field.clone(), value.clone());
        }
        if self.sets("max_age") && !self.sets("duplicate_window") {
            fit_duplicate_window(&mut config);
        }
        remove_marker(&mut config);
        Ok(config)
    }
}

/// Servers reject a duplicate window above `max_age`, and shorten their default one in the same way.
fn fit_duplicate_window(config: &mut Map<String, Value>) {
    let window_ns = config.get("duplicate_window").and_then(Value::as_u64);
    if let Some(max_age_ns) = RemovalRules::of(config).limits.age_ns
        && Some(max_age_ns) < window_ns
    {
        config.insert(String::from("duplicate_window"), Value::from(max_age_ns));
    }
}

/// Parses `field=value`.
///
/// # Errors
/// When stream configurations do not have the field, or the value has another type.
pub fn parse_setting(text: &str) -> Result<(String, Value), String> {
    let (field, value) = text
        .split_once('=')
        .ok_or("expected field=value, such as max_age=24h")?;
    if field == "name" {
        return Err(String::from("use --rename to rename the stream"));
    }
    if let Some(known) = ConfigKind::Stream.field(field) {
        return Ok((field.to_owned(), known.parse(value)?));
    }
    let intended = ConfigKind::Stream.intended_field(field);
    let similar = intended.map_or(field, |intended| intended.name);
    let names = ConfigKind::Stream.field_names();
    Err(format!(
        "stream configurations have no field {field}{}",
        did_you_mean(similar, &names)
    ))
}

fn describe_eviction(eviction: Eviction, config: StreamConfig<'_>) -> String {
    // Servers ignore some limits in the update of a sealed stream.
    let remedy = if config.is_sealed() {
        "use --set sealed=false instead, and change it after the restore"
    } else {
        "change it after the restore"
    };
    match eviction {
        Eviction::Age(age) => format!(
            "max_age {} is less than the age of the backup's messages, so they would expire immediately; {remedy}",
            humantime::format_duration(age)
        ),
        Eviction::Capacity {
            field,
            unit,
            limit,
            stored,
        } => format!(
            "{field} {limit} is less than the {stored} {unit} of the backup, so the server would evict messages; {remedy}"
        ),
        Eviction::PerSubject(limit) => format!(
            "max_msgs_per_subject {limit} is less than in the backup, so the server could evict messages; {remedy}"
        ),
        Eviction::Retention { before, after } => format!(
            "the server would remove messages if retention changes; {}",
            retention_remedy(before, after)
        ),
        Eviction::FirstSequence(_) => String::from(
            "the server would remove the messages before a higher first_seq; purge the stream up to that sequence after the restore",
        ),
    }
}

/// Describes the configuration changes that would make the server evict restored messages.
pub(super) fn eviction_obstacles(
    original: &Map<String, Value>,
    config: &Map<String, Value>,
    stored: StoredAmount,
) -> Vec<String> {
    let settings = StreamConfig::of(config);
    Eviction::find_all(
        &RemovalRules::of(original),
        &RemovalRules::of(config),
        stored,
    )
    .into_iter()
    .map(|eviction| describe_eviction(eviction, settings))
    .collect()
}

/// Servers reject an update from or to `workqueue`.
fn retention_remedy(before: RetentionPolicy, after: RetentionPolicy) -> &'static str {
    match (before, after) {
        (_, RetentionPolicy::WorkQueue) => {
            "restore it with its own retention, and create a work queue that sources it"
        }
        (RetentionPolicy::WorkQueue, _) => {
            "use --set retention=limits instead, and change it after the restore"
        }
        _ => "change it after the restore",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn parses_settings_by_the_type_of_their_field() {
        let parse = |text| parse_setting(text).unwrap().1;
        assert_eq!(parse("max_age=24h"), json!(86_400_000_000_000_u64));
        assert_eq!(parse("max_msgs=-1"), json!(-1));
        assert_eq!(parse("allow_direct=true"), json!(true));
        assert_eq!(parse("storage=file"), json!("file"));
        assert_eq!(parse(r#"subjects=["a","b"]"#), json!(["a", "b"]));
        assert!(parse_setting("max_mgs=1").unwrap_err().contains("max_msgs"));
        assert!(parse_setting("name=x").unwrap_err().contains("--rename"));
        assert_eq!(parse("subjects=a.>, b"), json!(["a.>", "b"]));
        assert_eq!(parse("max_bytes=2MiB"), json!(2 << 20));
        for invalid in [
            "max_age",
            "max_age=banana",
            "retention=foo",
            "max_msgs=many",
            "sealed=1",
            "nope=1",
        ] {
            assert!(parse_setting(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn finds_changes_that_evict_messages() {
        let original = json!({ "name": "A", "max_msgs": 100 });
        let original = original.as_object().unwrap();
        let changed = |field: &str, value: u64| {
            let mut config = original.clone();
            config.insert(field.to_owned(), json!(value));
            let stored = StoredAmount {
                messages: 54,
                bytes: 1000,
                age_ns: 77,
            };
            eviction_obstacles(original, &config, stored)
        };
        assert_eq!(changed("max_msgs", 54), [""; 0]);
        assert_eq!(changed("max_msgs", 53).len(), 1);
        assert_eq!(changed("max_bytes", 999).len(), 1);
        assert_eq!(changed("max_msgs_per_subject", 5).len(), 1);
        assert_eq!(changed("max_age", 76).len(), 1);
        assert_eq!(changed("max_age", 78).len(), 0);
    }
}
