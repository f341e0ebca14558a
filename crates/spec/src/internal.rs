//! What the other crates of Lifeboat use. It can change in any release.

pub mod access {
    pub use crate::access::*;
}

pub use super::at::{At, Result, SpecError};
pub use super::client_fault::{FAULTS, Fault, MessageKind, SERVICE_FAULTS};
pub use super::cluster::{ClusterSpec, ClusterTable};
pub use super::cluster_plan::{ClusterPlan, PlannedState, PlannedStep, StateChange, SubjectPlan};
pub use super::definitions::{DEFINITIONS_COPY, Definitions, Paths};
pub use super::diagnostic::Diagnostic;
pub use super::existing_stream::ExistingStream;
pub use super::expect::{ExpectTable, Expectations};
pub use super::message_form::MessageForm;
pub use super::node_selector::{NodeSelector, Nodes};
pub use super::notation::{assignments, inline, merge, parse_fields, parse_value};
pub use super::order_template::OrderTemplate;
pub use super::programs::app::{AppSpec, AppTable, check_command};
pub use super::programs::command::{CommandSpec, HostTools};
pub use super::programs::confinement::{ConfineEntry, Confinement, Exceptions};
pub use super::programs::contexts::{ContextEntry, resolve_contexts};
pub use super::programs::dependency::Dependency;
pub use super::release::{ChartSpec, PODS_WITHIN, ReleaseSpec, ReleaseTable, check_chart_name};
pub use super::scope::{Effects, RELEASE_STEPS, SHARED_STEPS, Scope};
pub use super::setup::Setup;
pub use super::stream::{
    StreamSpec, StreamTable, change_consumer_fields, example_subject, import_prefixes, in_turn,
    resolve_streams, subjects_of,
};
pub use super::stream_config::{Config, Place, config_fields, fields_of, is_stream_field};
pub use super::values::{MAX_CLUSTER_NODES, MAX_REPLICAS, ServerVersion, Size, Time, Within};
pub use super::workers::{Reaction, Workers};
pub use super::workload::{PublishMode, Workload, WorkloadTable};
