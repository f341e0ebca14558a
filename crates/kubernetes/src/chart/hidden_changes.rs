//! Finds what an upgrade changes in production, but not in the drill, because an override removes it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::generated::{Generated, without_generated};
use super::objects::{Objects, label};
use super::server::Server;
use super::source::Chart;
use crate::error::Result;
use crate::json::{descendants, entries, keys_of, text};

/// A field in all elements of its lists, because overrides move the elements.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Field {
    /// Such as `Service nats`, or `setting gateway`.
    owner: String,
    keys: Vec<String>,
}

type Fields = BTreeMap<Field, Vec<Value>>;

/// Returns the names of the objects and settings with such changes.
pub(crate) async fn find_hidden_changes(
    before: &Chart,
    after: &Chart,
    namespace: &str,
) -> Result<BTreeSet<String>> {
    if Generated::find(before).is_none() && Generated::find(after).is_none() {
        return Ok(BTreeSet::new());
    }
    let real = changed_fields(
        &without_generated(before),
        &without_generated(after),
        namespace,
    )
    .await?;
    let drilled = changed_fields(before, after, namespace).await?;
    Ok(real
        .difference(&drilled)
        .map(|field| field.owner.clone())
        .collect())
}

async fn changed_fields(before: &Chart, after: &Chart, namespace: &str) -> Result<BTreeSet<Field>> {
    let before = fields_of(before.render(namespace).await?, namespace);
    let after = fields_of(after.render(namespace).await?, namespace);
    let fields = before.keys().chain(after.keys());
    Ok(fields
        .filter(|field| before.get(field) != after.get(field))
        .cloned()
        .collect())
}

fn fields_of(mut objects: Objects, namespace: &str) -> Fields {
    let mut fields = Fields::new();
    for object in &objects.0 {
        add_fields(&mut fields, &label(object), object);
    }
    remove_unknown_includes(&mut objects);
    if let Ok(server) = Server::find(&objects, namespace) {
        for (name, setting) in entries(&server.config) {
            add_fields(&mut fields, &format!("setting {name}"), setting);
        }
    }
    fields
}

fn add_fields(fields: &mut Fields, owner: &str, root: &Value) {
    for (pointer, value) in descendants(root) {
        // Each version of a chart has other labels.
        if value.is_object() || value.is_array() || pointer.starts_with("/metadata/labels/") {
            continue;
        }
        let mut keys = keys_of(&pointer);
        keys.retain(|key| key.parse::<usize>().is_err());
        let field = Field {
            owner: owner.to_owned(),
            keys,
        };
        fields.entry(field).or_default().push(value.clone());
    }
}

/// Makes the rest of a configuration readable if it includes a file from outside the chart.
fn remove_unknown_includes(objects: &mut Objects) {
    let files = objects
        .0
        .iter()
        .flat_map(|object| entries(&object["data"]).chain(entries(&object["stringData"])));
    let names: Vec<_> = files.map(|(name, _)| name.clone()).collect();
    let is_readable = |line: &&str| {
        !line.trim_start().starts_with("include ") || names.iter().any(|name| line.contains(name))
    };
    let maps = objects
        .0
        .iter_mut()
        .filter_map(|object| object.get_mut("data")?.as_object_mut());
    for file in maps.flat_map(|data| data.values_mut()) {
        let lines: Vec<_> = text(file).lines().filter(is_readable).collect();
        *file = lines.join("\n").into();
    }
}
