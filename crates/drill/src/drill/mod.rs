//! Runs a scenario: starts the clusters and the workload, runs the steps, reads every replica from its disk, and
//! checks the history. Start with [`run_drill`].

mod absence;
mod account_probe;
mod account_read;
mod app_end;
mod app_streams;
mod cleanup;
mod cluster_read;
mod consumer_probe;
mod drain;
mod final_read;
mod free_space;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod lab;
mod lab_access;
mod lab_channels;
mod placement;
mod recovery_read;
mod replica_read_api;
mod replica_read_disk;
mod rules;
mod run;
mod script;
mod stage;
mod step_sequence;
mod subject_probe;
mod task_scope;

#[cfg(feature = "kubernetes")]
pub use kubernetes::{check_release, release_charts, run_on_kubernetes};
pub use lab::{LabPlan, run_lab};
pub use lab_access::{LabAccess, LabClients};
pub use lab_channels::{LabChannels, LabCommand, LabState, StepEnd, StepStatus};
pub use rules::rules;
pub use run::{DrillError, check_requirements, run_drill, run_skipping_steps};
pub use step_sequence::SkipRule;
