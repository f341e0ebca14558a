//! The objects of a rendered chart.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;
use std::collections::BTreeMap;

use crate::json::{entries, name_of, text};

pub(crate) struct Objects(pub(super) Vec<Value>);

/// Parses YAML documents as Helm does: of two equal keys, the later one counts.
pub(super) fn parse_yaml(text: &str) -> Result<Vec<Value>, String> {
    // Without snippets, errors show no secrets.
    let mut options = serde_saphyr::Options::default();
    (options.with_snippet, options.duplicate_keys) = (false, DuplicateKeyPolicy::LastWins);
    let documents = serde_saphyr::from_multiple_with_options::<Value>(text, options);
    let mut documents = documents.map_err(|error| error.to_string())?;
    documents.retain(|one| !one.is_null());
    Ok(documents)
}

/// Returns the kind and the name.
pub(super) fn label(object: &Value) -> String {
    format!("{} {}", text(&object["kind"]), name_of(object))
}

impl Objects {
    pub(super) fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Value> {
        self.0.iter().filter(move |one| one["kind"] == kind)
    }

    pub(super) fn has(&self, kind: &str, name: &str) -> bool {
        self.of_kind(kind).any(|one| name_of(one) == name)
    }

    /// Returns the keys and the texts of a `ConfigMap` or a `Secret`.
    pub(super) fn data(&self, kind: &str, name: &str) -> BTreeMap<String, String> {
        let Some(object) = self.of_kind(kind).filter(|one| name_of(one) == name).last() else {
            return BTreeMap::new();
        };
        let decode = |value: &Value| match kind {
            "Secret" => String::from_utf8(STANDARD.decode(text(value)).ok()?).ok(),
            _ => Some(text(value).to_owned()),
        };
        let data =
            entries(&object["data"]).filter_map(|(key, value)| Some((key.clone(), decode(value)?)));
        let plain = entries(&object["stringData"])
            .map(|(key, value)| (key.clone(), text(value).to_owned()));
        data.chain(plain).collect()
    }
}
