//! Plans restores without changing anything.

mod account_limits;
pub(super) mod backup_span;
mod message_size;
mod mqtt_state;
pub(super) mod permissions;
pub(super) mod placement;
pub(super) mod plan_account;
pub(super) mod plan_archive;
pub(super) mod plan_stream;
mod plan_target;
mod replace_check;
pub(super) mod replaced_copies;
pub(super) mod restore_plan;
pub(super) mod search_budget;
pub(super) mod source_position;
pub(super) mod sourcing_consumers;
mod store_limits;
pub(super) mod store_probe;
pub(super) mod stream_backup;
pub(super) mod surroundings;
pub(super) mod surviving_copies;
pub(super) mod surviving_upstreams;
pub(super) mod target_account;
pub(super) mod upstream_history;
