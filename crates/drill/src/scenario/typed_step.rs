//! A step as it is written in a scenario, before it is checked.

use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::short_form::main_field;
use lifeboat_spec::internal::{Diagnostic, NodeSelector, assignments, parse_fields};

/// A step such as `kill = { node = "leader of ORDERS" }`.
#[derive(Debug, Clone)]
pub struct TypedStep {
    name: String,
    value: Value,
    pub(super) comment: String,
}

impl TypedStep {
    /// Creates a step from its fields. Its subject comes first, and the name for later steps last.
    pub fn new(name: &str, value: impl Serialize) -> Self {
        let mut value = json!(value);
        if let Some(fields) = value.as_object_mut() {
            let mut sorted: Vec<_> = std::mem::take(fields).into_iter().collect();
            sorted.sort_by_key(|(field, _)| match field.as_str() {
                "node" | "stream" | "backup" | "command" => 0,
                "as" => 2,
                _ => 1,
            });
            fields.extend(sorted);
        }
        Self {
            name: name.to_owned(),
            value,
            comment: String::new(),
        }
    }

    /// Parses a step.
    ///
    /// # Errors
    /// If the text is not one TOML key with its value.
    pub fn parse(text: &str) -> Result<Self, Diagnostic> {
        let error = |message: &str| Diagnostic::new(text.trim(), message);
        let steps = parse_fields(text).map_err(|invalid| error(invalid.message()))?;
        let mut steps = steps.as_object().into_iter().flatten();
        let (Some((name, value)), None) = (steps.next(), steps.next()) else {
            return Err(error("expected one step, such as kill = { node = \"n2\" }"));
        };
        Ok(match main_field(name).filter(|_| !value.is_object()) {
            Some(field) => Self::new(name, json!({ field: value })),
            None => Self::new(name, value),
        })
    }

    /// Sets the comment above the step.
    #[must_use]
    pub fn with_comment(mut self, comment: &str) -> Self {
        comment.clone_into(&mut self.comment);
        self
    }

    /// The name of the step, such as `kill`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// A field with a text.
    pub fn field(&self, name: &str) -> Option<&str> {
        self.value.get(name)?.as_str()
    }

    /// The selectors that name a role instead of a node.
    pub(crate) fn roles(&self) -> Vec<NodeSelector> {
        let texts = texts_of(&self.value);
        texts.iter().filter_map(|text| role_of(text)).collect()
    }

    /// The one or more nodes in the field `node`.
    pub(crate) fn nodes(&self) -> Vec<String> {
        texts_of(&self.value["node"])
    }

    /// Whether it names one of these nodes.
    pub(crate) fn mentions(&self, nodes: &[String]) -> bool {
        let texts = texts_of(&self.value);
        texts.iter().any(|text| nodes.contains(text))
    }

    /// Replaces roles by the names of nodes.
    pub(crate) fn replace_roles(&mut self, node_of: impl Fn(&NodeSelector) -> Option<String>) {
        for text in texts_in(&mut self.value) {
            if let Some(node) = role_of(text).and_then(|role| node_of(&role)) {
                *text = node;
            }
        }
    }

    /// The text in a scenario file.
    pub fn text(&self) -> String {
        assignments(&json!(self)).concat()
    }
}

/// A step is a table with one field.
impl Serialize for TypedStep {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([(&self.name, &self.value)])
    }
}

/// No other value looks like a role.
fn role_of(text: &str) -> Option<NodeSelector> {
    NodeSelector::parse(text).ok().filter(NodeSelector::is_role)
}

fn texts_of(value: &Value) -> Vec<String> {
    let mut value = value.clone();
    let texts = texts_in(&mut value);
    texts.into_iter().map(std::mem::take).collect()
}

fn texts_in(value: &mut Value) -> Vec<&mut String> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(items) => items.iter_mut().flat_map(texts_in).collect(),
        Value::Object(fields) => fields.values_mut().flat_map(texts_in).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_step_names_its_node() {
        assert_eq!(TypedStep::parse("kill = 'n2'").unwrap().nodes(), ["n2"]);
    }

    #[test]
    fn roles_are_replaced_by_node_names() {
        let step = "partition = { from = \"n1\", node = [\"leader of S\", \"victim\"] }";
        let mut step = TypedStep::parse(step).unwrap();
        assert_eq!(step.roles(), [NodeSelector::LeaderOf(String::from("S"))]);
        step.replace_roles(|_| Some(String::from("n2")));
        assert_eq!(
            step.text(),
            "partition = { node = [\"n2\", \"victim\"], from = \"n1\" }"
        );
    }
}
