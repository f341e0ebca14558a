//! The objects of a rendered chart.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;
use std::collections::BTreeMap;

use crate::error::{Error, Result};
use crate::json::{below, entries, name_of, text};

/// The key under which a rendered object has the path of its template.
const SOURCE: &str = "#source";

pub(crate) struct Objects(pub(super) Vec<Value>);

/// Parses YAML documents as Helm does: of two equal keys, the later one counts.
pub(super) fn parse_yaml(text: &str) -> Result<Vec<Value>, String> {
    // Without snippets, errors show no secrets.
    let mut options = serde_saphyr::Options::default();
    (options.with_snippet, options.duplicate_keys) = (false, DuplicateKeyPolicy::LastWins);
    options.legacy_octal_numbers = true;
    let documents = serde_saphyr::from_multiple_with_options::<Value>(text, options);
    let mut documents = documents.map_err(|error| error.to_string())?;
    documents.retain(|one| !one.is_null());
    Ok(documents)
}

/// Skips the lines that Helm prints when it fetches a chart from an OCI registry.
pub(super) fn without_pull_notice(mut output: &str) -> &str {
    while output.starts_with("Pulled: ") || output.starts_with("Digest: ") {
        output = output.split_once('\n').unwrap_or_default().1;
    }
    output
}

pub(super) fn parse_manifest(manifest: &str) -> Result<Objects> {
    let manifest = format!("\n{}", without_pull_notice(manifest));
    let mut objects = Vec::new();
    // Each template begins with a comment that names it. The first part has no such line.
    for part in manifest.split("\n---\n# Source: ") {
        let (source, documents) = part.split_once('\n').unwrap_or_default();
        let invalid =
            |error| Error::Input(format!("the rendered chart is invalid: {source}: {error}"));
        for mut object in parse_yaml(&format!("{documents}\n")).map_err(invalid)? {
            if object.is_object() {
                object[SOURCE] = source.into();
            }
            objects.push(object);
        }
    }
    Ok(Objects(objects))
}

/// The file from which Helm has rendered an object.
pub(super) struct Template<'a> {
    /// The JSON pointer to the values of its chart: `/nats` for `shop/charts/nats/templates/service.yaml`.
    pub(super) scope: String,
    /// The path below `templates`.
    pub(super) file: &'a str,
}

impl<'a> Template<'a> {
    pub(super) fn of(object: &'a Value) -> Self {
        let (chart, file) = text(&object[SOURCE])
            .split_once("/templates/")
            .unwrap_or_default();
        let dependencies = chart.split("/charts/").skip(1);
        let scope = dependencies.fold(String::new(), |scope, name| below(&scope, name));
        Self { scope, file }
    }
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
