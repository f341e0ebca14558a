//! A random step, and what it needs from other steps and from nodes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// A random step.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedStep {
    pub name: String,
    /// As in a scenario file.
    pub value: String,
    /// The indexes of the steps without which this one makes no sense: earlier ones, and the one that ends it.
    pub needs: BTreeSet<usize>,
    /// The states of nodes before and after it.
    #[serde(default)]
    pub nodes: BTreeMap<String, StateChange>,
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
