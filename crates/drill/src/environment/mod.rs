//! What the steps of a drill act on: clusters, clients, workload, and the history that records everything.

mod accounts;
mod app_control;
mod apps;
mod artifacts;
mod background_transfers;
mod backups;
mod clusters;
mod commands;
mod consumer_intents;
mod consumption;
mod context;
#[cfg_attr(not(feature = "repository"), path = "no_continuous_backup.rs")]
mod continuous_backup;
mod entrance;
mod faults;
mod intent;
mod lag;
mod node_selection;
mod observation;
mod operation;
mod orders;
mod outside_state;
mod patience;
mod preparation;
mod progress_checker;
mod redeliveries;
#[cfg_attr(not(feature = "kubernetes"), path = "no_release.rs")]
mod release;
mod state;
mod step_error;
mod streams;
mod supervision;
mod workload;

pub(crate) use apps::{Aim, App, Declarations, Effect, Guests};
pub(crate) use artifacts::Artifacts;
pub use artifacts::ArtifactsError;
pub(crate) use background_transfers::{Transfer, TransferResult};
pub(crate) use backups::restore_options;
pub(crate) use clusters::{Clusters, NEEDS_KUBERNETES, upstream_in_first_cluster};
pub use commands::{CliContext, DrillServers, write_contexts};
pub(crate) use commands::{Launch, RunningCommand, check_confinement};
pub use preparation::access_files::check_access;
pub use preparation::config_check::{ConfigCheckError, check_configs, checked_config};
pub use workload::{LoadCounters, ProgressListener, Silent, Throughput};

pub(crate) use consumption::CONSUMED_WITHIN;
pub(crate) use context::DrillContext;
pub(crate) use faults::{freeze, names_of, thaw};
pub(crate) use intent::changed_fields;
pub(crate) use observation::{
    JSZ, check_complete, has_copied_all, have_same_end, holders, is_caught_up, is_complete,
    is_on_no_server, leader_state, newest_in_first_cluster, read_cluster_state,
    read_replica_reports, replicas_complete, replicas_equal, running_members,
};
pub(crate) use operation::Operation;
pub(crate) use orders::{DrivenOrders, OrderSource, Report};
pub(crate) use patience::wait_at_most;
pub(crate) use preparation::server_config::{
    ConfiguredSetup, another_key, encryption_key, store_keys,
};
pub(crate) use preparation::servers::Servers;
pub use preparation::servers::find_server;
pub use preparation::settings::DrillSettings;
pub(crate) use progress_checker::ProgressChecker;
#[cfg(feature = "kubernetes")]
pub(crate) use release::{KubeContext, Release, charts_of, check_charts};
pub(crate) use state::{FaultSettings, NamedBackup};
pub(crate) use step_error::{Outcome, StepError, failed, not_run};
pub(crate) use streams::consumer_requests::ConsumerRequests;
pub(crate) use streams::refusal::provoke_refusal;
pub(crate) use streams::stream_creation::{create_if_missing, create_stream, create_streams};
pub(crate) use streams::stream_update::{change_stream, change_unavailable_stream, set_field};
pub use workload::ClientKind;
pub(crate) use workload::ConsumerReader;
pub(crate) use workload::{
    ANSWER_WITHIN, BULK_IN_FLIGHT, ClientSet, Clients, MAX_REPUBLISHED, Publisher, RETRY_DELAY,
    Recorder, RunningWorkload, connect, connect_as,
};
