//! Turns the arguments of a method into a step, and runs it.

use std::time::Duration;

use serde::Serialize;
use serde_json::{Map, Value, json};

use super::error::{ErrorKind, Result};
use super::node::Node;
use super::running::RunningDrill;
use super::stream::Setting;
use super::values::{duration, number, texts};
use crate::scenario::TypedStep;

/// The nodes of a step beside the one that its method takes. They become part of the field `node`.
const MORE_NODES: &str = "more_nodes";

/// The fields of a step. There is a setter for each kind of value.
#[derive(Debug, Clone, Default)]
pub(super) struct Fields(Map<String, Value>);

impl Fields {
    pub(super) fn flag(self, name: &str, value: bool) -> Self {
        self.with(name, value)
    }

    pub(super) fn number(self, name: &str, value: u64) -> Self {
        self.with(name, number(value))
    }

    pub(super) fn duration(self, name: &str, value: Duration) -> Self {
        self.with(name, duration(value))
    }

    pub(super) fn text(self, name: &str, value: &str) -> Self {
        self.with(name, value)
    }

    pub(super) fn choice(self, name: &str, value: &impl Serialize) -> Self {
        self.with(name, json!(value))
    }

    pub(super) fn texts(
        self,
        name: &str,
        values: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        self.with(name, texts(values))
    }

    pub(super) fn node(self, name: &str, node: impl Into<Node>) -> Self {
        self.text(name, &node.into().to_string())
    }

    pub(super) fn nodes(
        self,
        name: &str,
        nodes: impl IntoIterator<Item = impl Into<Node>>,
    ) -> Self {
        self.texts(name, nodes.into_iter().map(|node| node.into().to_string()))
    }

    pub(super) fn settings(
        self,
        name: &str,
        settings: impl IntoIterator<Item = (impl Into<String>, impl Into<Setting>)>,
    ) -> Self {
        let settings = settings.into_iter();
        let table = settings.map(|(field, value)| (field.into(), value.into().0));
        self.with(name, Value::Object(table.collect()))
    }

    fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.0.insert(name.to_owned(), value.into());
        self
    }

    fn with_first_node(mut self, node: &Node) -> Self {
        let first = Value::from(node.to_string());
        match self.0.shift_remove(MORE_NODES) {
            Some(Value::Array(more)) => self.with("node", [vec![first], more].concat()),
            Some(_) | None => self.with("node", first),
        }
    }

    /// A step with a single value, such as `run`, has one field without a name.
    fn into_step(mut self, step: &str) -> String {
        let value = self.0.remove("").unwrap_or(Value::Object(self.0));
        TypedStep::new(step, value).text()
    }
}

impl RunningDrill {
    pub(super) async fn run_step(&mut self, step: &str, fields: Fields) -> Result {
        self.step(&fields.into_step(step)).await
    }

    /// Returns the node by its name. The role is resolved first, because it can concern a stream that the drill does not know.
    pub(super) async fn run_on_node(
        &mut self,
        step: &str,
        mut node: Node,
        fields: Fields,
    ) -> Result<Node> {
        if node.0.is_role() {
            let found = self.find(&node).await;
            node = found.inspect_err(|_| self.skip(step, &format!("`{node}` was not found")))?;
        }
        self.run_step(step, fields.with_first_node(&node)).await?;
        Ok(node)
    }

    pub(super) async fn run_for_new_node(&mut self, step: &str, fields: Fields) -> Result<Node> {
        let added = self.step_with_nodes(&fields.into_step(step)).await?.pop();
        added
            .map(Node::named)
            .ok_or_else(|| ErrorKind::Other.error("no node was added"))
    }
}
