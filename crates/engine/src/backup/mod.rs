//! Backs up JetStream streams and accounts to directories, and restores them.
//!
//! The archive of a backup is checked while it is received. A restore succeeds only after the restored stream was
//! compared with its backup.

// The jobs.
mod compare;
mod plan;
mod restore;
mod save;

// What they share.
mod account_progress;
mod blocking;
mod catch_up;
mod delete_stream;
mod error;
pub(crate) mod family;
pub(crate) mod newer;
mod options;
mod overrides;
pub(crate) mod preservation;
mod progress;
mod reservations;
mod restore_job;
mod restore_marker;
mod sizes;
mod slots;
mod stream_backup;
mod subject_guard;
mod summary;
pub(crate) mod undo;

pub(crate) mod internal;

pub(crate) use internal::*;
pub(crate) use save::changes::positions::{ConsumerSite, PositionLoss};

pub use account_progress::AccountProgress;
pub use error::BackupError;
pub use options::{AccountOptions, BackupOptions, RestoreOptions};
pub use progress::Progress;
pub use restore::restore_stream::restore_stream;
pub use save::backup_stream::back_up_stream;
pub use summary::{BackupSummary, RestoreSummary};

pub(crate) use plan::copies::kept_upstreams::{KeptLink, check_kept_links};
pub(crate) use plan::copies::replaced_copies::refuse_replaced_readers;
pub(crate) use plan::plan_account::plan_account_offline;

pub(crate) use plan::copies::surviving_copies::Survivor;
pub(crate) use plan::copies::surviving_upstreams::{check_linked_upstreams, readers_of};
pub(crate) use plan::copies::upstream_state::UpstreamState;
pub(crate) use plan::room::describe_system_shortages;
pub(crate) use reservations::Reservations;
pub(crate) use restore::restore_account::restore_streams_of;
pub(crate) use restore::restore_stream::RestoreTarget;
pub(crate) use save::backup_account::back_up_accounts;
pub(crate) use save::backup_stream::now;
