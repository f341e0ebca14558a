//! Turns the JSON of requests into scenarios and steps, so that both have the checks of a scenario file.

use std::error::Error as _;

use serde_json::{Map, Value, json};

use super::protocol::{Error, Start};
use lifeboat_drill::Drill;
use lifeboat_drill::internal::scenario::{Document, TypedStep};
use lifeboat_spec::internal::{Diagnostic, merge};

pub(super) fn drill_of(start: &Start) -> Result<Drill, Error> {
    let mut fields = start.scenario.clone().unwrap_or_default();
    fields.retain(|_, value| !value.is_null());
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
            let mut scenario = json!({
                "name": plain_name(start.name.as_deref().unwrap_or_default()),
                "guarantee": "embedded",
                "about": "The steps of a test.",
                // A test brings its own messages, however few. A workload would publish between them.
                "workload": { "rate": 0 },
                "expect": { "lost": "nothing", "min_acknowledged": 1 },
            });
            merge(&mut scenario, fields.into());
            let text = Document::default().tables(&scenario).into_text();
            Drill::parse(&text).map_err(|error| quote_field(error, &text))
        }
    }
}

/// Returns the step as a scenario file has it.
pub(super) fn text_of_step(step: Map<String, Value>) -> Result<String, Error> {
    let mut steps = step.into_iter().filter(|(_, fields)| !fields.is_null());
    match (steps.next(), steps.next()) {
        (Some((name, fields)), None) => Ok(TypedStep::new(&name, fields).text()),
        _ => Err(Error::invalid(
            r#"`step` needs one key, such as {"kill": {"node": "n2"}}"#,
        )),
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

/// The user has never seen the text, so an error quotes its line instead of the number.
fn quote_field(error: lifeboat_drill::Error, text: &str) -> Error {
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
