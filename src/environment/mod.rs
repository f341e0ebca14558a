//! What the steps of a drill act on: clusters, clients, workload, and the history that records everything.

mod artifacts;
mod background_transfers;
mod backups;
mod clients;
mod clusters;
mod consumer;
mod context;
mod hangs;
mod intent;
mod leadership;
mod mirror_lag;
mod network;
mod node_faults;
mod node_selection;
mod poller;
mod progress;
mod progress_checker;
mod recorder;
mod replica_health;
mod settings;
mod step_error;
mod stream_update;
mod workload;

pub(crate) use artifacts::{Artifacts, ArtifactsError};
pub(crate) use background_transfers::{Transfer, TransferResult};
pub(crate) use backups::restore_options;
pub(crate) use clients::{ClientSet, Clients, connect};
pub(crate) use clusters::{
    Clusters, Servers, encryption_key, find_server, placement_tag, upstream_in_first_cluster,
};
pub(crate) use context::{DrillContext, NamedBackup};
pub(crate) use intent::changed_fields;
pub(crate) use mirror_lag::{is_caught_up, is_complete, newest_in_first_cluster};
pub(crate) use node_faults::{freeze, names_of, thaw};
pub(crate) use progress::{LoadCounters, ProgressListener, Throughput};
pub(crate) use progress_checker::ProgressChecker;
pub(crate) use recorder::{ANSWER_WITHIN, RETRY_DELAY, Recorder};
pub(crate) use replica_health::{
    have_same_end, holders, leader_state, replicas_complete, replicas_equal, running_members,
};
pub(crate) use settings::DrillSettings;
pub(crate) use step_error::{Outcome, StepError, failed, not_run};
pub(crate) use stream_update::{
    change_stream, change_unavailable_stream, create_consumer, set_field,
};
pub(crate) use workload::{BULK_IN_FLIGHT, MAX_REPUBLISHED, Publisher, RunningWorkload};
