//! The API of this module, and what else the other crates of Lifeboat use.

pub use super::blocking::{ChunkReader, join, run_blocking};
pub use super::catch_up::FollowerHealth;
pub use super::compare::missing_messages::SCHEDULE_HEADER;
pub use super::delete_stream::delete_stream;
pub use super::error::{Result, check_name};
pub use super::options::{AccountRestoreOptions, IfExists, KeepNewer};
pub use super::overrides::{Overrides, parse_setting};
pub use super::plan::account_plan::AccountPlan;
pub use super::plan::backup_span::BackupSpan;
pub use super::plan::copies::surviving_upstreams::find_misfits;
pub use super::plan::existing::encrypted_streams::{
    decryption_command, encrypted_paths, find_encrypted,
};
pub use super::plan::lost_streams::{SurvivingCopies, plan_lost_streams};
pub use super::plan::missing_permissions::MissingPermissions;
pub use super::plan::other_account::compare_accounts;
pub use super::plan::placement::PLACEMENT_PROBE_PREFIX;
pub use super::plan::plan_account::plan_account;
pub use super::plan::plan_archive::MESSAGE_ARCHIVES_SINCE;
pub use super::plan::plan_stream::{check_target, plan_restore, plan_stream};
pub use super::plan::restore_plan::{Action, ExistingStream, RestorePlan};
pub use super::plan::target_account::TargetAccount;
pub use super::restore::replace::path_next_to;
pub use super::restore::restore_account::{AccountRestoreSummary, restore_account};
pub use super::restore::restore_stream::restore_as_planned;
pub use super::restore::series::RestoreSeries;
pub use super::restore_job::{Stop, run_until};
pub use super::restore_marker::has_marker;
pub use super::save::account::joint::for_each_account;
pub use super::save::account::run::AccountSummary;
pub use super::save::backup_account::{AccountJob, back_up_account};
pub use super::save::backup_changes::{
    Changes, StreamChange, back_up_changes, back_up_changes_together,
};
pub use super::save::backup_stream::{back_up_replaced, take_snapshot};
pub use super::save::changes::baseline::{Baseline, Continuity};
pub use super::save::changes::limits::{Excess, RoundLimits};
pub use super::save::changes::losses::Loss;
pub use super::slots::Slots;
pub use super::stream_backup::StreamBackup;
pub use super::subject_guard::{
    detach_sources, is_withdrawn, placeholder_of, restore_subjects, saved_directories,
    withdrawn_subjects,
};
pub use super::{
    AccountOptions, AccountProgress, BackupError, BackupOptions, BackupSummary, Progress,
    RestoreOptions, RestoreSummary, back_up_stream, restore_stream,
};
