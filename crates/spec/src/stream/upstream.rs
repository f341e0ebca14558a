//! `mirror` and `sources` of a stream, with their filters and transforms.

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::StreamSpec;
use super::entry::NamedEntry;
use crate::at::{At, Result};
use lifeboat_check::model::StreamSource;
use lifeboat_model::internal::{SubjectPattern, did_you_mean};

const FIELDS: [&str; 2] = ["filter_subject", "subject_transforms"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Transform {
    src: String,
    #[serde(default, rename = "dest")]
    _destination: String,
}

pub(super) fn add_mirror(
    entry: &At<NamedEntry>,
    earlier: &[StreamSpec],
    config: &mut Map<String, Value>,
) -> Result<StreamSource> {
    config.insert(String::from("mirror"), resolve(entry, earlier)?);
    Ok(StreamSource::Mirror(entry.name.clone()))
}

/// An upstream can occur several times, with different filters.
pub(super) fn add_sources(
    entries: &At<Vec<At<NamedEntry>>>,
    earlier: &[StreamSpec],
    config: &mut Map<String, Value>,
) -> Result<StreamSource> {
    let mut sources = Vec::new();
    let mut names = Vec::new();
    for entry in entries.iter() {
        let source = resolve(entry, earlier)?;
        if sources.contains(&source) {
            return Err(entry.error(format!("duplicate source `{}`", entry.name)));
        }
        sources.push(source);
        if !names.contains(&entry.name) {
            names.push(entry.name.clone());
        }
    }
    if sources.is_empty() {
        return Err(entries.error("`sources` is empty"));
    }
    config.insert(String::from("sources"), Value::Array(sources));
    Ok(StreamSource::Sources(names))
}

/// Returns an upstream as the server takes it.
fn resolve(entry: &At<NamedEntry>, earlier: &[StreamSpec]) -> Result<Value> {
    let name = check_upstream(&entry.with(entry.name.clone()), earlier)?;
    let mut upstream = json!({ "name": name });
    for (field, value) in &entry.config {
        check_field(field, value).map_err(|message| field.error(message))?;
        upstream[field.as_str()] = value.clone();
    }
    if entry.config.len() > 1 {
        return Err(entry.error("remove `filter_subject`: the `src` of a transform is its filter"));
    }
    Ok(upstream)
}

fn check_field(field: &str, value: &Value) -> Result<(), String> {
    let filters = match field {
        "filter_subject" => {
            let filter = value
                .as_str()
                .ok_or(r#"expected a subject such as "orders.eu.>""#)?;
            vec![filter.to_owned()]
        }
        "subject_transforms" => {
            let transforms = Vec::<Transform>::deserialize(value).ok();
            let transforms = transforms
                .ok_or(r#"expected a list such as [{ src = "orders.>", dest = "old.>" }]"#)?;
            transforms
                .into_iter()
                .map(|transform| transform.src)
                .collect()
        }
        _ => {
            let hint = did_you_mean(field, &FIELDS);
            return Err(format!(
                "`{field}` can't be set here; expected {}{hint}",
                FIELDS.join(" or ")
            ));
        }
    };
    filters
        .iter()
        .try_for_each(|filter| filter.parse::<SubjectPattern>().map(drop))
        .map_err(str::to_owned)
}

/// Checks an upstream: an earlier stream that publishers write to.
fn check_upstream(name: &At<String>, earlier: &[StreamSpec]) -> Result<String> {
    let Some(upstream) = earlier.iter().find(|stream| stream.name == **name) else {
        let names: Vec<_> = earlier.iter().map(|stream| &stream.name).collect();
        let hint = did_you_mean(name, &names);
        return Err(name.error(format!("no earlier stream is named `{name}`{hint}")));
    };
    if !upstream.source.is_published() {
        let message = format!("`{name}` has no publishers itself; name a stream that has");
        return Err(name.error(message));
    }
    Ok((**name).clone())
}
