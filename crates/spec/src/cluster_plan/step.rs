//! A random step, and what it needs from other steps and from nodes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;

use crate::notation::{inline, parse_value};

/// A random step.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedStep {
    pub name: String,
    /// Explorations store it as its text in a scenario file.
    #[serde(serialize_with = "write_value", deserialize_with = "read_value")]
    pub value: Value,
    /// The indexes of the steps without which this one makes no sense: earlier ones, and the one that ends it.
    pub needs: BTreeSet<usize>,
    /// The states of nodes before and after it.
    #[serde(default)]
    pub nodes: BTreeMap<String, StateChange>,
}

fn write_value<S: Serializer>(value: &Value, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&inline(value))
}

fn read_value<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
    parse_value(&String::deserialize(deserializer)?).map_err(de::Error::custom)
}

/// What a step needs from a node, and does to it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateChange {
    /// The states in which the step makes sense. Without any, all do.
    pub from: Vec<PlannedState>,
    /// The new state, if the step changes it.
    pub to: Option<PlannedState>,
}

/// The state of a node in a [`super::ClusterPlan`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlannedState {
    #[default]
    Running,
    Paused,
    Stopped,
    /// Removed from the meta group.
    Removed,
}
