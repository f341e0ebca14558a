//! Writes a right example for each place of a scenario.

use toml::de::DeValue;

use super::super::shape::{Field, Shape};

/// Texts by the name of their field, or else by their kind.
const TEXTS: [(&str, &str); 20] = [
    ("about", "A node is lost."),
    ("as", "victim"),
    ("backup", "nightly"),
    ("command", "./restore.sh"),
    ("consumer", "billing"),
    ("consumers", "billing"),
    ("duration", "30s"),
    ("guarantee", "replica-repair"),
    ("mirror", "ORDERS"),
    ("nats-server version", "2.14.6"),
    ("node", "n1"),
    ("nodes", "n1"),
    ("number or percentage", "10%"),
    ("region", "east"),
    ("size", "64KiB"),
    ("sources", "ORDERS"),
    ("stream", "ORDERS"),
    ("subjects", "orders.>"),
    ("version", "2.14.6"),
    ("version requirement", ">=2.12"),
];

/// Returns a line such as `kill = { node = "n1" }`.
pub(super) fn assignment(name: &str, shape: &Shape) -> String {
    format!("{name} = {}", value(name, shape))
}

pub(super) fn inline_table<'a>(fields: impl Iterator<Item = &'a Field>) -> String {
    let fields = Vec::from_iter(fields.map(|field| assignment(&field.name, &field.shape)));
    if fields.is_empty() {
        String::from("{}")
    } else {
        format!("{{ {} }}", fields.join(", "))
    }
}

fn value(name: &str, shape: &Shape) -> String {
    match shape {
        Shape::Flag => String::from("true"),
        Shape::Any | Shape::Number => String::from("3"),
        Shape::Text(kind) => format!("{:?}", text(name).or(text(kind)).unwrap_or("orders")),
        Shape::Word(words) => format!("{:?}", words.first().map_or("", String::as_str)),
        Shape::List(item) => format!("[{}]", value(name, item)),
        Shape::Table(fields) => inline_table(fields.iter().filter(|field| field.is_required)),
        Shape::Step(steps) => inline_table(steps.iter().take(1)),
        Shape::Map(entry) => format!("{{ {} }}", assignment(key_in(name), entry)),
        Shape::Either(shapes) => value(name, shapes.first().unwrap_or(&Shape::Any)),
    }
}

fn text(name_or_kind: &str) -> Option<&'static str> {
    let found = TEXTS.iter().find(|(key, _)| *key == name_or_kind);
    found.map(|(_, text)| *text)
}

/// A key of a table whose keys the user chooses.
fn key_in(table: &str) -> &'static str {
    match table {
        "contexts" => "prod",
        "node_servers" => "n1",
        "regions" => "east",
        _ => "max_msgs",
    }
}

/// Writes a value of the user, unless it is a table or of a type that no field takes.
pub(super) fn written(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(toml::Value::from(&**text).to_string()),
        DeValue::Integer(number) => Some(number.to_string()),
        DeValue::Boolean(flag) => Some(flag.to_string()),
        DeValue::Array(items) => {
            let items: Option<Vec<_>> = items.iter().map(|item| written(item.get_ref())).collect();
            Some(format!("[{}]", items?.join(", ")))
        }
        DeValue::Float(_) | DeValue::Datetime(_) | DeValue::Table(_) => None,
    }
}
