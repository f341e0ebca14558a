//! Turns the JSON of requests into scenarios and steps, so that both have the checks of a scenario file.

use std::error::Error as _;

use serde_json::{Map, Value};
use toml::Table;

use super::protocol::{Error, Start};
use crate::Drill;
use crate::scenario::TypedStep;
use crate::spec::Diagnostic;

/// A test brings its own messages, however few. A workload would publish between them.
const DEFAULTS: &str = r#"
guarantee = "embedded"
about = "The steps of a test."
workload = { rate = 0 }
expect = { lost = "nothing", min_acknowledged = 1 }
"#;

pub(super) fn drill_of(start: &Start) -> Result<Drill, Error> {
    let fields = start.scenario.clone().unwrap_or_default();
    let fields = table_of("scenario", fields)?;
    match &start.file {
        Some(file) if fields.is_empty() => Ok(Drill::load(file)?),
        Some(file) => {
            let names = Vec::from_iter(fields.keys().map(String::as_str)).join(", ");
            Err(Error::invalid(format!(
                "a file describes the whole drill; move these fields into {}: {names}",
                file.display()
            )))
        }
        None => {
            let text = with_defaults(fields, start.name.as_deref())?.to_string();
            Drill::parse(&text).map_err(|error| quote_field(error, &text))
        }
    }
}

/// Returns the step as a scenario file has it.
pub(super) fn text_of_step(step: Map<String, Value>) -> Result<String, Error> {
    let mut steps = table_of("step", step)?.into_iter();
    match (steps.next(), steps.next()) {
        (Some((name, fields)), None) => Ok(TypedStep::new(&name, fields).text()),
        _ => Err(Error::invalid(
            r#"`step` needs one key, such as {"kill": {"node": "n2"}}"#,
        )),
    }
}

fn with_defaults(mut fields: Table, name: Option<&str>) -> Result<Table, Error> {
    let defaults = DEFAULTS.parse::<Table>();
    let mut defaults = defaults.map_err(|error| Error::invalid(error.to_string()))?;
    defaults.insert(
        String::from("name"),
        plain_name(name.unwrap_or_default()).into(),
    );
    add_missing(&mut fields, defaults);
    Ok(fields)
}

fn add_missing(fields: &mut Table, defaults: Table) {
    for (name, default) in defaults {
        match (fields.get_mut(&name), default) {
            (Some(toml::Value::Table(given)), toml::Value::Table(default)) => {
                add_missing(given, default)
            }
            (Some(_), _) => {}
            (None, default) => drop(fields.insert(name, default)),
        }
    }
}

/// Turns the name of a test, such as `test_orders[3 nodes]`, into that of a scenario: `test_orders-3-nodes`.
fn plain_name(name: &str) -> String {
    let words =
        name.split(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    match words.is_empty() {
        true => String::from("drill"),
        false => words.join("-"),
    }
}

/// TOML has no null, so such a field counts as not set.
fn table_of(name: &str, mut fields: Map<String, Value>) -> Result<Table, Error> {
    remove_nulls(&mut fields);
    Table::try_from(fields)
        .map_err(|error| Error::invalid(format!("`{name}` has an invalid value: {error}")))
}

fn remove_nulls(fields: &mut Map<String, Value>) {
    fields.retain(|_, value| !value.is_null());
    for value in fields.values_mut() {
        let values = match value {
            Value::Array(values) => values.as_mut_slice(),
            Value::Null
            | Value::Bool(_)
            | Value::Number(_)
            | Value::String(_)
            | Value::Object(_) => std::slice::from_mut(value),
        };
        values
            .iter_mut()
            .filter_map(Value::as_object_mut)
            .for_each(remove_nulls);
    }
}

/// The user has never seen the text, so an error quotes its line instead of the number.
fn quote_field(error: crate::Error, text: &str) -> Error {
    let diagnostic = error
        .source()
        .and_then(|source| source.downcast_ref::<Diagnostic>());
    let quoted = diagnostic.and_then(|diagnostic| {
        let (line, _column) = diagnostic.position?;
        let line = text.lines().nth(line.checked_sub(1)?)?;
        Some(format!(
            "invalid scenario at `{line}`: {}",
            diagnostic.message
        ))
    });
    quoted.map_or_else(|| error.into(), Error::invalid)
}
