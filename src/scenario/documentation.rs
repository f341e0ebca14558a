//! Describes scenario files from their JSON schema. The reference, the help texts and the commands of labs use it.

use schemars::schema_for;
use serde_json::{Map, Value};

use crate::steps::{STEPS, Step, StepKind};
use lifeboat_drill::scenario::schema;

/// The documentation of a table in a scenario file.
#[derive(Debug, Clone)]
pub struct TableDocumentation {
    /// The header in scenario files, such as `[cluster]`, or an empty text for the top level.
    pub header: String,
    /// Its fields: required ones first.
    pub fields: Vec<FieldDocumentation>,
}

/// The documentation of a step.
#[derive(Debug, Clone)]
pub struct StepDocumentation {
    /// The kind of step.
    pub kind: StepKind,
    /// What it does, in one line.
    pub about: String,
    /// More details, or an empty text.
    pub details: String,
    /// Its fields: required ones first.
    pub fields: Vec<FieldDocumentation>,
}

/// The documentation of a field.
#[derive(Debug, Clone)]
pub struct FieldDocumentation {
    /// The key in scenario files. It is empty if the step has a single value instead of fields.
    pub name: String,
    /// What it means, in one line.
    pub about: String,
    /// Whether it is required.
    pub is_required: bool,
    /// What it takes.
    pub value: ValueKind,
}

/// What a field takes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ValueKind {
    /// `true` or `false`; the default is `false`.
    Flag,
    /// A number.
    Number,
    /// One of some words.
    Choice(Vec<String>),
    /// A text of a certain kind, such as a node or a duration.
    Text(String),
    /// A text or a list of texts.
    OneOrMore(String),
    /// A list of texts.
    List(String),
    /// A table of fields of a configuration.
    Table,
}

/// Describes all tables except the steps.
pub fn describe_tables() -> Vec<TableDocumentation> {
    let schema = Value::from(schema());
    let definitions = schema["$defs"].as_object().cloned().unwrap_or_default();
    let mut tables = Vec::new();
    describe_table("", &schema, &definitions, &mut tables);
    tables
}

/// Adds a table and the tables in it. `[recovery_cluster]` has the fields of `[cluster]`.
fn describe_table(
    path: &str,
    schema: &Value,
    definitions: &Map<String, Value>,
    tables: &mut Vec<TableDocumentation>,
) {
    let index = tables.len();
    let mut nested = Vec::new();
    let mut fields = fields_of(schema, definitions);
    fields.retain(|field| {
        let property = &schema["properties"][&field.name];
        let is_list = property["type"] == "array";
        // An optional table is one of two alternatives.
        let optional = property["anyOf"]
            .get(0)
            .filter(|_| field.name != "recovery_cluster");
        let table = if is_list {
            &property["items"]
        } else {
            optional.unwrap_or(property)
        };
        let table = resolve(table, definitions);
        let is_table = table["properties"].is_object();
        if is_table {
            nested.push((field.name.clone(), is_list, table));
        }
        !is_table && !["step", "recovery_cluster"].contains(&field.name.as_str())
    });
    for (name, is_list, table) in nested {
        let path = if path.is_empty() {
            name
        } else {
            format!("{path}.{name}")
        };
        let start = tables.len();
        describe_table(&path, table, definitions, tables);
        tables[start].header = if is_list {
            format!("[[{path}]]")
        } else {
            format!("[{path}]")
        };
    }
    let header = String::new();
    tables.insert(index, TableDocumentation { header, fields });
}

/// Describes all steps, in the order of the registry.
pub fn describe_steps() -> Vec<StepDocumentation> {
    let schema = Value::from(schema_for!(Step));
    let definitions = schema["$defs"].as_object().cloned().unwrap_or_default();
    let variants = schema["oneOf"].as_array().cloned().unwrap_or_default();
    let describe = |kind: &StepKind| {
        let step = variants
            .iter()
            .find_map(|variant| variant["properties"].get(kind.name))?;
        Some(describe_step(*kind, step, &definitions))
    };
    STEPS.iter().filter_map(describe).collect()
}

fn describe_step(
    kind: StepKind,
    step: &Value,
    definitions: &Map<String, Value>,
) -> StepDocumentation {
    let schema = resolve(step, definitions);
    let description = text_of(step, "description").or_else(|| text_of(schema, "description"));
    let description = description.unwrap_or_default();
    let (about, details) = description.split_once("\n\n").unwrap_or((description, ""));
    let fields = if schema["type"] == "string" {
        vec![FieldDocumentation {
            name: String::new(),
            about: text_of(schema, "title").unwrap_or_default().to_owned(),
            is_required: true,
            value: value_kind(schema, definitions),
        }]
    } else {
        fields_of(schema, definitions)
    };
    StepDocumentation {
        kind,
        about: one_line(about),
        details: details
            .split("\n\n")
            .map(one_line)
            .collect::<Vec<_>>()
            .join("\n\n"),
        fields,
    }
}

/// The fields of a table: required ones first.
fn fields_of(schema: &Value, definitions: &Map<String, Value>) -> Vec<FieldDocumentation> {
    let Some(properties) = schema["properties"].as_object() else {
        return Vec::new();
    };
    let required = schema["required"].as_array().cloned().unwrap_or_default();
    let fields = properties.iter().map(|(name, field)| FieldDocumentation {
        name: name.clone(),
        about: about_field(field),
        is_required: required.iter().any(|one| one == name),
        value: value_kind(field, definitions),
    });
    let (mut fields, optional): (Vec<_>, Vec<_>) = fields.partition(|field| field.is_required);
    fields.extend(optional);
    fields
}

/// The description of a field, with the range of a number before its default.
fn about_field(field: &Value) -> String {
    let about = one_line(text_of(field, "description").unwrap_or_default());
    let (Some(min), Some(max)) = (field.get("minimum"), field.get("maximum")) else {
        return about;
    };
    let (text, default) = about.split_at(about.find(" [default").unwrap_or(about.len()));
    format!("{text} ({min} to {max}){default}")
}

fn value_kind(field: &Value, definitions: &Map<String, Value>) -> ValueKind {
    let schema = resolve(field, definitions);
    // Optional fields also allow null.
    if let Some(alternatives) = schema["anyOf"].as_array()
        && let Some(first) = alternatives.first()
    {
        let is_list = alternatives.iter().any(|one| one["type"] == "array");
        let kind = value_kind(first, definitions);
        return if let (ValueKind::Text(kind), true) = (&kind, is_list) {
            ValueKind::OneOrMore(kind.clone())
        } else {
            kind
        };
    }
    let choices = schema["enum"].as_array().or(schema["oneOf"].as_array());
    if let Some(choices) = choices {
        let choices = choices.iter().filter_map(|choice| {
            let word = choice.as_str().or_else(|| choice["const"].as_str());
            word.map(str::to_owned)
        });
        return ValueKind::Choice(choices.collect());
    }
    // Optional fields have a list of types.
    let first = schema["type"].get(0).unwrap_or(&schema["type"]);
    match first.as_str() {
        Some("boolean") => ValueKind::Flag,
        Some("integer" | "number") => ValueKind::Number,
        Some("array") if resolve(&schema["items"], definitions)["type"] == "array" => {
            ValueKind::List(String::from("list"))
        }
        Some("array") => ValueKind::List(String::from("name")),
        Some("object") => ValueKind::Table,
        Some(_) | None => ValueKind::Text(text_of(schema, "title").unwrap_or("name").to_owned()),
    }
}

fn resolve<'a>(schema: &'a Value, definitions: &'a Map<String, Value>) -> &'a Value {
    let name = text_of(schema, "$ref").and_then(|path| path.strip_prefix("#/$defs/"));
    let definition = name.and_then(|name| definitions.get(name));
    definition.unwrap_or(schema)
}

fn text_of<'a>(schema: &'a Value, key: &str) -> Option<&'a str> {
    schema.get(key)?.as_str()
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(name: &str) -> StepDocumentation {
        let mut steps = describe_steps().into_iter();
        steps.find(|step| step.kind.name == name).unwrap()
    }

    #[test]
    fn every_step_and_field_is_documented() {
        let steps = describe_steps();
        assert_eq!(steps.len(), STEPS.len());
        for step in &steps {
            let name = step.kind.name;
            assert!(!step.about.is_empty(), "{name}");
            for field in &step.fields {
                assert!(!field.about.is_empty(), "{name}.{}", field.name);
            }
        }
    }

    #[test]
    fn fields_have_the_kind_of_their_value() {
        let kinds = |name: &str| -> Vec<_> {
            let fields = step(name).fields.into_iter();
            fields.map(|field| (field.name, field.value)).collect()
        };
        let text = |kind: &str| ValueKind::Text(kind.to_owned());
        let named = |name: &str, value| (name.to_owned(), value);
        assert_eq!(
            kinds("kill"),
            [
                named("node", text("node")),
                named("as", text("name")),
                named("wipe", ValueKind::Flag)
            ]
        );
        assert_eq!(kinds("run"), [named("", text("duration"))]);
        let partition = kinds("partition");
        assert_eq!(partition[0].1, ValueKind::OneOrMore(String::from("node")));
        let directions = ["both", "out", "in"].map(str::to_owned);
        assert!(partition.contains(&named("direction", ValueKind::Choice(directions.into()))));
        assert!(kinds("update").contains(&named("config", ValueKind::Table)));
    }
}
