//! Backs up JetStream streams and accounts to directories, and restores them.
//!
//! The archive of a backup is checked while it is received. A restore succeeds only after the restored stream was
//! compared with its backup.

// The jobs.
mod compare;
mod consumer_restore;
mod keep_newer;
mod plan;
mod republish;
mod restore;
mod save;
mod tally;

// What they share.
mod account_progress;
mod blocking;
mod delete_stream;
mod error;
mod newer;
mod options;
mod overrides;
mod progress;
mod reservations;
mod restore_job;
mod restore_marker;
mod sizes;
mod stream_backup;
mod subject_guard;
mod summary;
mod undo;

pub use account_progress::AccountProgress;
#[doc(hidden)]
pub use blocking::ChunkReader;
pub(crate) use blocking::run_blocking;
pub use compare::missing_messages::MissingMessages;
#[doc(hidden)]
pub use consumer_restore::{ConsumerAction, ConsumerPlan, ConsumerRequest, Reload};
pub use delete_stream::delete_stream;
pub use error::{BackupError, Result};
pub use keep_newer::{plan_account_with, plan_restore_with};
pub use options::{
    AccountOptions, AccountRestoreOptions, BackupOptions, IfExists, NewerMessages, RestoreOptions,
};
pub use overrides::{Overrides, parse_setting};
#[doc(hidden)]
pub use plan::backup_span::BackupSpan;
pub(crate) use plan::kept_upstreams::{KeptLink, check_kept_links};
#[doc(hidden)]
pub use plan::lost_streams::{SurvivingCopies, plan_lost_streams};
pub use plan::missing_permissions::MissingPermissions;
pub use plan::placement::PLACEMENT_PROBE_PREFIX;
pub(crate) use plan::plan_account::plan_account_offline;
pub use plan::plan_account::{AccountPlan, plan_account};
pub use plan::plan_archive::MESSAGE_ARCHIVES_SINCE;
pub use plan::plan_stream::{plan_restore, plan_restore_into};
pub(crate) use plan::replaced_copies::refuse_replaced_readers;
pub use plan::restore_plan::{Action, ExistingStream, RestorePlan};

pub(crate) use plan::room::describe_system_shortages;
pub(crate) use plan::surviving_copies::Survivor;
#[doc(hidden)]
pub use plan::surviving_upstreams::{Misfit, find_misfits};
pub(crate) use plan::surviving_upstreams::{check_linked_upstreams, readers_of};
pub use plan::target_account::TargetAccount;
pub(crate) use plan::upstream_state::UpstreamState;
pub use progress::Progress;
#[doc(hidden)]
pub use republish::{BucketKind, RepublishOptions, RepublishSummary, Undo, ValueCounts, republish};
pub(crate) use reservations::Reservations;
#[doc(hidden)]
pub use restore::replace::path_next_to;
pub(crate) use restore::restore_account::restore_streams_of;
pub use restore::restore_account::{AccountRestoreSummary, restore_account};
pub(crate) use restore::restore_stream::RestoreTarget;
pub use restore::restore_stream::{restore_as_planned, restore_stream};
#[doc(hidden)]
pub use restore::series::{RestoreSeries, SeriesMember};
pub(crate) use restore_job::{Stop, run_until};
pub(crate) use restore_marker::has_marker;
#[doc(hidden)]
pub use save::account::joint::for_each_account;
pub use save::account::run::AccountSummary;
#[doc(hidden)]
pub use save::backup_account::AccountJob;
pub use save::backup_account::back_up_account;
pub(crate) use save::backup_account::back_up_accounts;
pub use save::backup_changes::{Changes, StreamChange, back_up_changes};
#[doc(hidden)]
pub use save::backup_changes::{back_up_changes_together, back_up_changes_within};
pub use save::backup_stream::back_up_stream;
pub(crate) use save::backup_stream::now;
pub use save::changes::baseline::{Baseline, Continuity};
#[doc(hidden)]
pub use save::changes::limits::{Excess, RoundLimits};
pub use save::changes::losses::Loss;
#[doc(hidden)]
pub use save::changes::recovery::Regained;
pub use stream_backup::StreamBackup;
pub(crate) use subject_guard::{placeholder_of, withdrawn_subjects};
pub use summary::{BackupSummary, RestoreSummary};
#[doc(hidden)]
pub use tally::{
    AccountTally, Beginning, Count, Lack, Republication, SavedSource, SavedStreams, SourceKind,
    Tally, TallyRequest,
};
