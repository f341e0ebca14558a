//! The API of this module, and what else the other crates of Lifeboat use.

pub use super::blocking::ChunkReader;
pub use super::consumer_restore::{ConsumerAction, ConsumerPlan, ConsumerRequest, Reload};
pub use super::delete_stream::delete_stream;
pub use super::error::Result;
pub use super::options::{AccountRestoreOptions, IfExists, KeepNewer};
pub use super::overrides::{Overrides, parse_setting};
pub use super::plan::account_plan::AccountPlan;
pub use super::plan::backup_span::BackupSpan;
pub use super::plan::encrypted_streams::{decryption_command, encrypted_paths, find_encrypted};
pub use super::plan::lost_streams::{SurvivingCopies, plan_lost_streams};
pub use super::plan::missing_permissions::MissingPermissions;
pub use super::plan::other_account::compare_accounts;
pub use super::plan::placement::PLACEMENT_PROBE_PREFIX;
pub use super::plan::plan_account::plan_account;
pub use super::plan::plan_archive::MESSAGE_ARCHIVES_SINCE;
pub use super::plan::plan_stream::{plan_restore, plan_stream};
pub use super::plan::restore_plan::{Action, ExistingStream, RestorePlan};
pub use super::plan::surviving_upstreams::find_misfits;
pub use super::plan::target_account::TargetAccount;
pub use super::recovery::{
    Bounds, Change, Forecast, LossSource, RecoveryPlan, RecoveryProgress, RecoveryRequest,
    RequestedRestore, StreamLoss, SystemStream,
};
pub use super::republish::{
    BucketKind, RepublishOptions, RepublishSummary, Undo, ValueCounts, republish,
};
pub use super::restore::replace::path_next_to;
pub use super::restore::restore_account::{AccountRestoreSummary, restore_account};
pub use super::restore::restore_stream::restore_as_planned;
pub use super::restore::series::RestoreSeries;
pub use super::save::account::joint::for_each_account;
pub use super::save::account::run::AccountSummary;
pub use super::save::backup_account::{AccountJob, back_up_account};
pub use super::save::backup_changes::{
    Changes, StreamChange, back_up_changes, back_up_changes_together,
};
pub use super::save::changes::baseline::{Baseline, Continuity};
pub use super::save::changes::limits::{Excess, RoundLimits};
pub use super::save::changes::losses::Loss;
pub use super::stream_backup::StreamBackup;
pub use super::tally::{
    AccountTally, Beginning, Count, Lack, Relatives, Republication, SavedSource, SourceKind, Tally,
    TallyRequest,
};
pub use super::{
    AccountOptions, AccountProgress, BackupError, BackupOptions, BackupSummary, Progress,
    RestoreOptions, RestoreSummary, back_up_stream, restore_stream,
};
