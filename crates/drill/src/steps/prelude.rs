//! What almost every step uses.

pub(super) use std::fmt;

pub(super) use lifeboat_harness::Node;
pub(super) use schemars::JsonSchema;
pub(super) use serde::Deserialize;
pub(super) use serde_json::{Value, json};

pub(super) use super::Action;
pub(super) use crate::environment::{DrillContext, Outcome, StepError, failed, not_run};
pub(super) use crate::history::Event;
pub(super) use lifeboat_spec::internal::{
    At, ClusterPlan, NodeSelector, Nodes, PlannedState, Result, Scope, Within,
};
