//! Reads the Kubernetes resources of NACK, the JetStream controller, and converts them to the configurations that it
//! would create. The defaults are those of its resource definitions.

use std::path::Path;

use serde_json::{Map, Value, json};

use super::error::Result;
use super::fields::convert_whole_numbers;
use super::file::{ConfigFile, invalid, valid_name};

use lifeboat_model::internal::config::{ConfigKind, mirror_mut, sources_mut};
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_model::internal::{RemovalRules, did_you_mean};

type Config = Map<String, Value>;

/// The API group of the resources.
pub(crate) const GROUP: &str = "jetstream.nats.io";
/// The limits of one YAML file.
const MAX_DOCUMENTS: usize = 50_000;
pub(crate) const MAX_NODES: usize = 2_000_000;
/// Fields that instruct the controller. Some contain secrets.
const CONTROLLER_FIELDS: [&str; 10] = [
    "account",
    "creds",
    "jsDomain",
    "nkey",
    "preventDelete",
    "preventUpdate",
    "servers",
    "tls",
    "tlsFirst",
    "streamName",
];
/// Fields whose names differ from those of the server by more than their spelling.
const RENAMED: [(&str, &str); 12] = [
    ("allowAtomicPublish", "allow_atomic"),
    ("allowRollup", "allow_rollup_hdrs"),
    ("discardPerSubject", "discard_new_per_subject"),
    ("firstSequence", "first_seq"),
    ("heartbeatInterval", "idle_heartbeat"),
    ("limitMarkerTtl", "subject_delete_marker_ttl"),
    ("maxRequestBatch", "max_batch"),
    ("maxRequestExpires", "max_expires"),
    ("maxRequestMaxBytes", "max_bytes"),
    ("maxValueSize", "max_msg_size"),
    ("pinnedTtl", "priority_timeout"),
    ("ttl", "max_age"),
];

/// Parses the documents of a YAML file.
pub(crate) fn parse_yaml(path: &Path, text: &str) -> Result<Vec<Value>> {
    let mut options = serde_saphyr::Options::default();
    // The lines around an error can belong to a secret.
    options.with_snippet = false;
    options.strict_booleans = true;
    if let Some(budget) = &mut options.budget {
        budget.max_documents = MAX_DOCUMENTS;
        (budget.max_nodes, budget.max_events) = (MAX_NODES, 2 * MAX_NODES);
    }
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| {
        let error = error
            .to_string()
            .replace(", set DuplicateKeyPolicy in Options if acceptable", "");
        let hint = if text.contains("{{ .") || text.contains("{{-") {
            "; render the template first, for example with `helm template`"
        } else if error.contains("budget breached") {
            "; the file exceeds a limit, so split it"
        } else {
            ""
        };
        invalid(path, "content", &format!("not valid YAML: {error}{hint}"))
    })
}

/// Other operators have kinds with the same names. A group that is missing or mentions NATS is a mistake.
fn skipped_resource(path: &Path, kind: &str, version: &str) -> Finding {
    let path = path.display();
    if !["Stream", "Consumer", "KeyValue", "ObjectStore"].contains(&kind) {
        let text = format!("{path}: skipped one {kind}, which is no stream, consumer or bucket");
        return Finding::new(topics::CONFIG_REMARK, text);
    }
    let topic = if version.is_empty() || version.contains("nats") {
        topics::CONFIG_NOT_APPLIED
    } else {
        topics::CONFIG_REMARK
    };
    let text =
        format!("{path}: skipped one {kind}, because its apiVersion `{version}` is not of {GROUP}");
    Finding::new(topic, text)
}

/// Converts the resources of NACK among some documents. Adds findings about the others.
pub(crate) fn convert(
    path: &Path,
    documents: &[Value],
    findings: &mut Findings,
) -> Result<Vec<ConfigFile>> {
    let mut files = Vec::new();
    for document in documents.iter().filter(|document| !document.is_null()) {
        let kind = document["kind"].as_str().unwrap_or("document");
        if let Some(items) = document["items"].as_array().or(document.as_array()) {
            files.extend(convert(path, items, findings)?);
            continue;
        }
        let version = document["apiVersion"].as_str().unwrap_or_default();
        if !version.starts_with(GROUP) || kind == "Account" {
            findings.push(skipped_resource(path, kind, version));
            continue;
        }
        let name = document["metadata"]["name"].as_str().unwrap_or("(unnamed)");
        let mut spec = document["spec"].as_object().cloned().unwrap_or_default();
        spec.values_mut().for_each(convert_whole_numbers);
        let resource = Resource {
            path,
            label: format!("{kind} {name}"),
            spec,
        };
        for field in ["account", "jsDomain"] {
            if resource.spec.get(field).is_some_and(|value| value != "") {
                let (path, label) = (path.display(), &resource.label);
                findings.add(
                    topics::CONFIG_REMARK,
                    format!("{path}: {label}: ignored spec.{field}"),
                );
            }
        }
        files.push(match kind {
            "Stream" => resource.stream()?,
            "Consumer" => resource.consumer()?,
            "KeyValue" => resource.key_value()?,
            "ObjectStore" => resource.object_store()?,
            "StreamTemplate" => ConfigFile::Template,
            _ => {
                let reason = "expected Stream, Consumer, KeyValue or ObjectStore";
                return Err(invalid(path, &format!("{}: kind", resource.label), reason));
            }
        });
    }
    Ok(files)
}

struct Resource<'a> {
    path: &'a Path,
    /// Its kind and name, for errors.
    label: String,
    spec: Config,
}

impl Resource<'_> {
    fn error(&self, field: &str, reason: &str) -> crate::error::ConfigFilesError {
        invalid(self.path, &format!("{}: spec.{field}", self.label), reason)
    }

    fn name_in(&self, field: &str) -> Result<String> {
        let name = self.spec.get(field).and_then(Value::as_str);
        valid_name(name).map_err(|reason| self.error(field, &reason))
    }

    /// Converts all fields except the `own` ones.
    fn fields(&self, kind: ConfigKind, own: &[&str]) -> Result<Config> {
        let mut config = Config::new();
        for (key, value) in &self.spec {
            let key = key.as_str();
            if CONTROLLER_FIELDS.contains(&key) || own.contains(&key) || is_empty(value) {
                continue;
            }
            let renamed = RENAMED.iter().find(|(old, _)| *old == key);
            let Some(field) = kind.intended_field(renamed.map_or(key, |(_, new)| new)) else {
                let names = kind
                    .fields()
                    .iter()
                    .map(|field| camel_case(field.name.trim_start_matches("num_")));
                let names: Vec<_> = names.collect();
                let reason = format!("unknown field{}", did_you_mean(key, &names));
                return Err(self.error(key, &reason));
            };
            let value = nested(field.name, value).and_then(|value| field.convert(&value));
            let value = value.map_err(|reason| self.error(key, &reason))?;
            config.insert(field.name.to_owned(), value);
        }
        Ok(config)
    }

    fn stream(&self) -> Result<ConfigFile> {
        let mut config = self.fields(ConfigKind::Stream, &["name"])?;
        if RemovalRules::of(&config).discards_new_per_subject {
            config.insert(String::from("discard"), json!("new"));
        }
        let defaults = json!({ "storage": "memory" });
        Ok(stream(self.name_in("name")?, config, defaults))
    }

    fn consumer(&self) -> Result<ConfigFile> {
        let mut config = self.fields(ConfigKind::Consumer, &[])?;
        let defaults = json!({ "deliver_policy": "all", "ack_policy": "none", "ack_wait": 1 });
        add_defaults(&mut config, defaults);
        // Servers do this, whatever the request says.
        if let Some(first) = config.get("backoff").and_then(|all| all.get(0)).cloned() {
            config.insert(String::from("ack_wait"), first);
        }
        // The controller ignores these fields without the ones that they belong to.
        if config["deliver_policy"] != "by_start_sequence" {
            config.shift_remove("opt_start_seq");
        }
        if config.get("priority_policy") == Some(&json!("pinned_client"))
            && !config.contains_key("priority_timeout")
        {
            config.retain(|field, _| !field.starts_with("priority_"));
        }
        Ok(ConfigFile::Consumer {
            stream: Some(self.name_in("streamName")?),
            name: self.name_in("durableName")?,
            config,
        })
    }

    /// The fields that both kinds of buckets have, as clients set them (ADR-8, ADR-20).
    fn bucket(&self) -> Result<Config> {
        let mut config = self.fields(ConfigKind::Stream, &["bucket", "compression", "history"])?;
        if self.spec.get("compression") == Some(&json!(true)) {
            config.insert(String::from("compression"), json!("s2"));
        }
        let defaults = json!({ "discard": "new", "allow_rollup_hdrs": true, "allow_direct": true });
        add_defaults(&mut config, defaults);
        Ok(config)
    }

    fn object_store(&self) -> Result<ConfigFile> {
        let bucket = self.name_in("bucket")?;
        let subjects = [format!("$O.{bucket}.C.>"), format!("$O.{bucket}.M.>")];
        let defaults = json!({ "subjects": subjects });
        Ok(stream(format!("OBJ_{bucket}"), self.bucket()?, defaults))
    }

    fn key_value(&self) -> Result<ConfigFile> {
        let (bucket, mut config) = (self.name_in("bucket")?, self.bucket()?);
        let history = self.spec.get("history").map_or(Some(1), Value::as_u64);
        let history = history.ok_or_else(|| self.error("history", "not a number"))?;
        let mut defaults = json!({ "max_msgs_per_subject": history.max(1), "deny_delete": true });
        if config.contains_key("subject_delete_marker_ttl") {
            defaults["allow_msg_ttl"] = json!(true);
        }
        let keys = format!("$KV.{bucket}.>");
        for source in sources_mut(&mut config) {
            // A source with its own transforms names a stream, not a bucket.
            if source.get("subject_transforms").is_none() {
                let other = name_bucket_stream(source);
                let transform = json!({ "src": format!("$KV.{other}.>"), "dest": keys });
                source["subject_transforms"] = json!([transform]);
            }
        }
        match mirror_mut(&mut config) {
            Some(mirror) => {
                name_bucket_stream(mirror);
                defaults["mirror_direct"] = json!(true);
            }
            None => defaults["subjects"] = json!([keys]),
        }
        Ok(stream(format!("KV_{bucket}"), config, defaults))
    }
}

/// Makes an upstream name the stream of a bucket. Returns the name of the bucket.
fn name_bucket_stream(upstream: &mut Value) -> String {
    let name = upstream["name"].as_str().unwrap_or_default();
    let bucket = name.strip_prefix("KV_").unwrap_or(name).to_owned();
    upstream["name"] = json!(format!("KV_{bucket}"));
    bucket
}

fn stream(name: String, mut config: Config, defaults: Value) -> ConfigFile {
    add_defaults(&mut config, defaults);
    add_defaults(&mut config, json!({ "name": name, "num_replicas": 1 }));
    ConfigFile::Stream { name, config }
}

fn add_defaults(config: &mut Config, defaults: Value) {
    if let Value::Object(defaults) = defaults {
        for (field, value) in defaults {
            config.entry(field).or_insert(value);
        }
    }
}

/// Kubernetes fills in empty texts for fields that are not set.
fn is_empty(value: &Value) -> bool {
    value.is_null() || value == ""
}

/// Converts the values that differ from those of the server.
fn nested(field: &str, value: &Value) -> Result<Value, String> {
    Ok(match (field, value) {
        ("deliver_policy", Value::String(policy)) => json!(snake_case(policy)),
        ("sources" | "subject_transforms", Value::Array(items)) => {
            let items = items.iter().map(|item| object(item).map(Value::Object));
            items.collect::<Result<_, _>>()?
        }
        ("sources" | "subject_transforms", _) => return Err(format!("{value} is not a list")),
        ("mirror" | "republish" | "subject_transform" | "consumer_limits" | "placement", _) => {
            Value::Object(object(value)?)
        }
        _ => value.clone(),
    })
}

fn object(value: &Value) -> Result<Config, String> {
    let fields = value.as_object();
    let fields = fields.ok_or_else(|| format!("{value} is not a mapping"))?;
    let (mut config, mut external) = (Config::new(), Config::new());
    for (key, value) in fields.iter().filter(|(_, value)| !is_empty(value)) {
        let key = snake_case(key);
        let value = nested(&key, value)?;
        match key.as_str() {
            "source" => config.insert(String::from("src"), value),
            "destination" => config.insert(String::from("dest"), value),
            "external_api_prefix" => external.insert(String::from("api"), value),
            "external_deliver_prefix" => external.insert(String::from("deliver"), value),
            _ => config.insert(key, value),
        };
    }
    if !external.is_empty() {
        config.insert(String::from("external"), Value::Object(external));
    }
    Ok(config)
}

fn snake_case(name: &str) -> String {
    let letters = name.chars().flat_map(|letter| {
        let separator = letter.is_ascii_uppercase().then_some('_');
        separator.into_iter().chain([letter.to_ascii_lowercase()])
    });
    letters.collect()
}

fn camel_case(name: &str) -> String {
    let mut follows_separator = false;
    let letters = name.chars().filter_map(|letter| {
        let is_first = std::mem::replace(&mut follows_separator, letter == '_');
        let letter = if is_first {
            letter.to_ascii_uppercase()
        } else {
            letter
        };
        (letter != '_').then_some(letter)
    });
    letters.collect()
}
