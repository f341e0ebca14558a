//! Plans restores without changing anything.

pub(super) mod account_limits;
pub(super) mod permissions;
pub(super) mod placement;
pub(super) mod plan_archive;
pub(super) mod plan_stream;
mod plan_target;
mod replace_check;
pub(super) mod restore_plan;
pub(super) mod stream_backup;
pub(super) mod target_account;
