//! Backs up JetStream streams and accounts to directories, and restores them.
//!
//! The archive of a backup is checked while it is received. A restore succeeds only after the restored stream was
//! compared with its backup.

mod error;
mod options;
mod progress;

// Backups.
mod account_staging;
mod backup_account;
mod backup_stream;
mod message_export;
mod mirrors_ahead;
mod preflight;
mod receive;
mod retry;
mod stream_backup;

// Plans of restores.
mod account_limits;
mod overrides;
mod permissions;
mod placement;
mod plan;
mod plan_archive;
mod plan_target;
mod replace_check;
mod restore_plan;
mod target_account;

// Restores.
mod delete_stream;
mod replace;
mod restore;
mod restore_account;
mod restore_job;
mod restore_marker;
mod rollback;
mod rollback_scope;
mod staged_config;
mod subject_guard;
mod upload;
mod upload_source;

// Comparison of a restored stream with its backup.
mod acknowledgements;
mod compare_archives;
mod compare_replicas;
mod missing_messages;
mod verify;

pub use backup_account::{AccountProgress, AccountSummary, back_up_account};
pub use backup_stream::{BackupSummary, back_up_stream};
pub use delete_stream::delete_stream;
pub use error::{BackupError, Result};
pub use missing_messages::MissingMessages;
pub use options::{AccountOptions, AccountRestoreOptions, BackupOptions, IfExists, RestoreOptions};
pub use overrides::{Overrides, parse_setting};
pub use plan::{plan_restore, plan_restore_into};
pub use plan_archive::MESSAGE_ARCHIVES_SINCE;
pub use progress::Progress;
pub(crate) use receive::run_blocking;
pub use restore::{RestoreSummary, restore_as_planned, restore_stream};
pub use restore_account::{AccountPlan, AccountRestoreSummary, plan_account, restore_account};
pub use restore_plan::{Action, ExistingStream, RestorePlan};
pub use stream_backup::StreamBackup;
pub use target_account::TargetAccount;
