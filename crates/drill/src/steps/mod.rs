//! The steps of scenarios, one file each. To add a step, write its file and add a line to the registry below: the
//! documentation, the JSON schema and the commands of labs follow from it.

mod prelude;

use std::fmt;

use lifeboat_harness::Capability;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use crate::environment::{DrillContext, Outcome};
use lifeboat_spec::internal::{ClusterPlan, RELEASE_STEPS, Result, SHARED_STEPS, Scope};

pub use corrupt::{Corruption, Part};
pub use exec::NO_KUBERNETES;
pub use partition::Direction;
pub use rekey::Key;

pub(crate) const NEEDS_REPOSITORY: &str =
    "`start_backups` and `export_point` need the feature `repository` of the crate lifeboat-drill";

/// What a step does. Its fields are the keys in a scenario file; their documentation is the help text. `Display`
/// describes the step in progress and reports.
pub(crate) trait Action: fmt::Display {
    /// Whether it injects a fault.
    const IS_FAULT: bool = false;
    /// What it needs from the runtime.
    const REQUIRES: Option<Capability> = None;
    /// Whether it works only in scenarios with one account.
    const NEEDS_ONE_ACCOUNT: bool = false;
    /// How often `drill explore` draws it, compared with others. Steps need more runs if they have many variants, or cause
    /// defects only together with other steps.
    const WEIGHT: usize = 1;

    /// Checks the names that it uses, and adds those that it introduces.
    fn check(&self, scope: &mut Scope) -> Result<()>;

    /// Runs the step.
    async fn run(&self, context: &DrillContext<'_>) -> Outcome;

    /// Whether the servers have to reject it.
    fn must_fail(&self) -> bool {
        false
    }

    /// What to call it instead of its name, to distinguish faults that cause different defects.
    fn fault(&self) -> Option<String> {
        None
    }

    /// Draws a random step for `drill explore`, as its value in a scenario file, and records its effects in the plan.
    /// Returns `None` if the step makes no sense at this point.
    fn draw(_plan: &mut ClusterPlan) -> Option<Value> {
        None
    }
}

/// A kind of step, for documentation.
#[derive(Debug, Clone, Copy)]
pub struct StepKind {
    /// The name in scenario files.
    pub name: &'static str,
    /// Whether it injects a fault.
    pub is_fault: bool,
    /// What it needs from the runtime.
    pub requires: Option<Capability>,
    /// How often explorations draw it: see `Action::WEIGHT`.
    pub weight: usize,
    /// Draws a random step: see `Action::draw`.
    pub draw: fn(&mut ClusterPlan) -> Option<Value>,
}

impl StepKind {
    /// Whether it works only in a scenario with `[kubernetes]`.
    pub fn needs_kubernetes(&self) -> bool {
        RELEASE_STEPS.contains(&self.name)
    }

    /// Whether it works in a scenario with `[kubernetes]`.
    pub fn works_on_kubernetes(&self) -> bool {
        self.needs_kubernetes() || SHARED_STEPS.contains(&self.name)
    }
}

impl Step {
    /// Whether it says that it restores streams.
    pub(crate) fn restores(&self) -> bool {
        matches!(self, Self::Exec(step) if step.restores())
            || matches!(
                self,
                Self::Restore(_)
                    | Self::BeginRestore(_)
                    | Self::RestoreAccount(_)
                    | Self::RestoreSystem(_)
            )
    }
}

macro_rules! registry {
    ($($module:ident::$step:ident,)*) => {
        $(mod $module;)*

        /// A step of a scenario.
        #[derive(Debug, Clone, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case")]
        pub enum Step {
            $($step($module::$step),)*
        }

        impl Step {
            /// Checks the step, and adds its effects.
            pub(crate) fn check(&self, scope: &mut Scope) -> Result<()> {
                match self {
                    $(Self::$step(step) => check(step, self.name(), scope)?,)*
                }
                scope.end_step(self.name());
                Ok(())
            }

            /// Runs the step.
            pub(crate) async fn run(&self, context: &DrillContext<'_>) -> Outcome {
                context.continuous.begin_step(self.name());
                match self {
                    $(Self::$step(step) => Box::pin(step.run(context)).await,)*
                }
            }

            /// Its name in scenario files.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$step(_) => stringify!($module),)*
                }
            }

            /// Whether the servers have to reject it.
            pub(crate) fn must_fail(&self) -> bool {
                match self {
                    $(Self::$step(step) => step.must_fail(),)*
                }
            }

            /// What to call it: see [`Action::fault`].
            pub fn fault(&self) -> String {
                let fault = match self {
                    $(Self::$step(step) => step.fault(),)*
                };
                fault.unwrap_or_else(|| self.name().to_owned())
            }
        }

        impl fmt::Display for Step {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$step(step) => step.fmt(f)?,)*
                }
                f.write_str(if self.must_fail() { ", which has to fail" } else { "" })
            }
        }

        /// All kinds of steps.
        pub const STEPS: &[StepKind] = &[$(StepKind {
            name: stringify!($module),
            is_fault: <$module::$step as Action>::IS_FAULT,
            requires: <$module::$step as Action>::REQUIRES,
            weight: <$module::$step as Action>::WEIGHT,
            draw: <$module::$step as Action>::draw,
        },)*];
    };
}

// In the order of the documentation.
registry! {
    publish::Publish,
    run::Run,
    exec::Exec,
    stop_workload::StopWorkload,
    start_workload::StartWorkload,
    stop_app::StopApp,
    start_app::StartApp,
    wait_app::WaitApp,
    send::Send,
    drive::Drive,
    each_call::EachCall,
    wait_consumed::WaitConsumed,
    report_work::ReportWork,
    drop_message::DropMessage,
    delay_message::DelayMessage,
    disconnect_clients::DisconnectClients,
    begin_fault::BeginFault,
    end_fault::EndFault,
    kill::Kill,
    kill_all::KillAll,
    power_off::PowerOff,
    stop::Stop,
    lame_duck::LameDuck,
    pause::Pause,
    resume::Resume,
    start::Start,
    start_all::StartAll,
    recover::Recover,
    wipe::Wipe,
    wipe_resolver::WipeResolver,
    corrupt::Corrupt,
    copy_disk::CopyDisk,
    roll_back::RollBack,
    fill_disk::FillDisk,
    free_disk::FreeDisk,
    sync_disk::SyncDisk,
    fail_disk::FailDisk,
    slow_disk::SlowDisk,
    repair_disk::RepairDisk,
    read_only::ReadOnly,
    writable::Writable,
    limit_memory::LimitMemory,
    partition::Partition,
    partition_clusters::PartitionClusters,
    latency::Latency,
    bandwidth::Bandwidth,
    heal::Heal,
    name_node::NameNode,
    name_replicas::NameReplicas,
    add_node::AddNode,
    rename_node::RenameNode,
    upgrade::Upgrade,
    rekey::Rekey,
    peer_remove::PeerRemove,
    stream_peer_remove::StreamPeerRemove,
    evacuate::Evacuate,
    step_down::StepDown,
    meta_step_down::MetaStepDown,
    meta_snapshot::MetaSnapshot,
    meta_rescue::MetaRescue,
    fail_over::FailOver,
    move_clients::MoveClients,
    promote::Promote,
    release_subjects::ReleaseSubjects,
    copy_tail::CopyTail,
    fail_back::FailBack,
    update::Update,
    create_stream::CreateStream,
    ensure_streams::EnsureStreams,
    redeclare::Redeclare,
    create_consumer::CreateConsumer,
    update_consumer::UpdateConsumer,
    delete_consumer::DeleteConsumer,
    purge::Purge,
    delete_messages::DeleteMessages,
    delete_stream::DeleteStream,
    backup::Backup,
    restore::Restore,
    backup_account::BackupAccount,
    restore_account::RestoreAccount,
    backup_system::BackupSystem,
    restore_system::RestoreSystem,
    start_backups::StartBackups,
    export_point::ExportPoint,
    extract::Extract,
    salvage::Salvage,
    begin_backup::BeginBackup,
    end_backup::EndBackup,
    begin_restore::BeginRestore,
    end_restore::EndRestore,
    cancel_transfer::CancelTransfer,
    save_config::SaveConfig,
    apply_config::ApplyConfig,
    put_objects::PutObjects,
    read_objects::ReadObjects,
    read_bucket::ReadBucket,
    wait_ready::WaitReady,
    wait_replicas::WaitReplicas,
    wait_leader_change::WaitLeaderChange,
    wait_unavailable::WaitUnavailable,
    expect_exit::ExpectExit,
    expect_start_failure::ExpectStartFailure,
    expect_rejection::ExpectRejection,
    expect_no_replacement::ExpectNoReplacement,
    delete_pod::DeletePod,
    scale::Scale,
    restart_rollout::RestartRollout,
    helm_upgrade::HelmUpgrade,
}

fn check<A: Action>(step: &A, name: &str, scope: &mut Scope) -> Result<()> {
    scope.check_platform(name)?;
    if A::NEEDS_ONE_ACCOUNT {
        scope.need_one_account(name)?;
    }
    scope.effects.injects_faults |= A::IS_FAULT;
    if let Some(capability) = A::REQUIRES {
        scope.require(capability);
    }
    step.check(scope)
}
