//! Splits a JSON file into its configurations. It has one, a list, a list response of the server, or several of these in a
//! row, as a shell loop writes them.

use std::path::Path;

use lifeboat_model::internal::config::ConfigKind;
use lifeboat_model::internal::finding::{Findings, topics};
use serde_json::{Deserializer, Map, Value};

use super::error::{ConfigFilesError, Result};
use super::fields::convert_fields;
use super::file::{self, ConfigFile, invalid};
use super::nack::{self, MAX_NODES};
use super::pages::Pages;

/// The fields of the responses to `STREAM.LIST` and `CONSUMER.LIST` that have the items.
const LISTS: [&str; 2] = ["streams", "consumers"];

/// The position of a configuration in a file that has several, from 1.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Item(Option<usize>);

impl Item {
    /// Adds the position to an error about a field.
    pub(crate) fn locate(self, mut error: ConfigFilesError) -> ConfigFilesError {
        if let (Some(number), ConfigFilesError::InvalidFile { field, .. }) = (self.0, &mut error) {
            *field = format!("item {number}: {field}");
        }
        error
    }
}

/// Returns the configurations of a file. Adds findings about what it skips.
pub(crate) fn read(
    path: &Path,
    text: &str,
    pages: &mut Pages,
    findings: &mut Findings,
) -> Result<Vec<(ConfigFile, Item)>> {
    // A value of two bytes takes over 70 in memory. One of these characters precedes each nested value.
    if text.bytes().filter(|byte| b",[{".contains(byte)).count() > MAX_NODES {
        let reason =
            format!("it has more than {MAX_NODES} values; check the path, or split the file");
        return Err(invalid(path, "content", &reason));
    }
    let documents = Deserializer::from_str(text).into_iter::<Value>();
    let documents: Vec<_> = documents
        // Only bare numbers and texts can exceed it, and the first of them is an error.
        .take(MAX_NODES + 1)
        .collect::<Result<_, _>>()
        .map_err(|error| invalid(path, "content", &format!("not valid JSON: {error}")))?;
    let is_list = match &documents[..] {
        [] => return Err(invalid(path, "content", "empty; fill or remove the file")),
        [one] => one.is_array() || is_list_response(one),
        _ => true,
    };
    let mut records = Vec::new();
    for document in documents {
        records.extend(items(path, document, pages));
    }
    let mut files = Vec::new();
    for (index, record) in records.into_iter().enumerate() {
        let item = Item(is_list.then_some(index + 1));
        if is_list && is_ephemeral(&record) {
            let (path, name) = (path.display(), &record["name"]);
            findings.add(
                topics::CONFIG_REMARK,
                format!("{path}: skipped consumer {name}, which is not durable"),
            );
            continue;
        }
        let found = convert(path, record, findings).map_err(|error| item.locate(error))?;
        files.extend(found.into_iter().map(|file| (file, item)));
    }
    Ok(files)
}

fn convert(path: &Path, record: Value, findings: &mut Findings) -> Result<Vec<ConfigFile>> {
    let reason = match record {
        Value::Object(_) if record.get("apiVersion").is_some() => {
            return nack::convert(path, &[record], findings);
        }
        Value::Object(record) => return Ok(vec![read_record(path, record, findings)?]),
        Value::String(_) => {
            "a name, not a configuration; save the output of `nats stream info NAME --json`, or use \
             `lifeboat config save`"
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => {
            "not a JSON object; expected the configuration of a stream or consumer"
        }
    };
    Err(invalid(path, "content", reason))
}

fn read_record(
    path: &Path,
    record: Map<String, Value>,
    findings: &mut Findings,
) -> Result<ConfigFile> {
    // A checksum proves that the values are still those of a server.
    let is_editable = !record.contains_key("checksum");
    let mut file = file::from_record(path, record)?;
    let (kind, config) = match &mut file {
        ConfigFile::Stream { config, .. } if is_editable => (ConfigKind::Stream, config),
        ConfigFile::Consumer { config, .. } if is_editable => (ConfigKind::Consumer, config),
        ConfigFile::Stream { .. } | ConfigFile::Consumer { .. } | ConfigFile::Template => {
            return Ok(file);
        }
    };
    findings.add_all(topics::CONFIG_REMARK, convert_fields(path, kind, config)?);
    Ok(file)
}

fn is_list_response(document: &Value) -> bool {
    let is_list = |value: &Value| value.is_array() || value.is_null();
    let own = ["name", "durable_name", "config", "apiVersion"];
    own.iter().all(|field| document.get(field).is_none())
        && (LISTS.iter()).any(|field| document.get(field).is_some_and(is_list))
}

fn items(path: &Path, mut document: Value, pages: &mut Pages) -> Vec<Value> {
    if let Value::Array(items) = document {
        return items;
    }
    if !is_list_response(&document) {
        return vec![document];
    }
    let mut items = Vec::new();
    for field in LISTS {
        if let Some(Value::Array(list)) = document.get_mut(field) {
            items.append(list);
        }
    }
    pages.add(path, &items, document["total"].as_u64().unwrap_or(0));
    items
}

/// Whether a record is the info of a consumer that ends with its client.
fn is_ephemeral(record: &Value) -> bool {
    let config = &record["config"];
    record["stream_name"].is_string() && config.is_object() && config["durable_name"].is_null()
}
