//! The short form of a step: `kill = "n1"` means `kill = { node = "n1" }`.

use std::sync::LazyLock;

use schemars::{Schema, schema_for};
use serde_json::{Value, json};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::shape::Shape;
use crate::steps::Step;

/// Has a field for each kind of step.
pub static STEP_SHAPE: LazyLock<Shape> = LazyLock::new(|| Shape::of(&schema_for!(Step)));

/// The field that the short form of a step sets: its only required one, or else an optional `node`.
pub(super) fn main_field(step: &str) -> Option<&'static str> {
    let step = &STEP_SHAPE.field(step)?.shape;
    let required = step.fields().iter().filter(|field| field.is_required);
    let field = match *Vec::from_iter(required) {
        [only] => only,
        [] => step.field("node")?,
        _ => return None,
    };
    Some(&field.name)
}

/// Gives all steps of a scenario their long form.
pub(super) fn expand_steps(scenario: &mut DeTable<'_>) {
    let Some(DeValue::Array(steps)) = scenario.get_mut("step").map(Spanned::get_mut) else {
        return;
    };
    for step in steps.iter_mut() {
        if let DeValue::Table(step) = step.get_mut() {
            expand_step(step);
        }
    }
}

/// The added key gets the position of its value, so that errors point at what the user wrote.
pub(super) fn expand_step(step: &mut DeTable<'_>) {
    for (name, value) in step.iter_mut() {
        // `heal = true` names no node.
        if !matches!(value.get_ref(), DeValue::Table(_) | DeValue::Boolean(_))
            && let Some(field) = main_field(name.get_ref())
        {
            let entry = (Spanned::new(value.span(), field.into()), value.clone());
            *value.get_mut() = DeValue::Table(DeTable::from_iter([entry]));
        }
    }
}

/// Lets editors accept the short forms too.
pub(super) fn add_to_schema(schema: &mut Schema) {
    let steps = schema
        .pointer_mut("/$defs/Step/oneOf")
        .and_then(Value::as_array_mut);
    let steps = steps.into_iter().flatten();
    for (name, long) in steps
        .filter_map(|step| step["properties"].as_object_mut())
        .flatten()
    {
        if let (Some(field), Some(table)) = (main_field(name), long["$ref"].as_str()) {
            let short = json!({ "$ref": format!("{table}/properties/{field}") });
            *long = json!({ "anyOf": [long, short] });
        }
    }
}
