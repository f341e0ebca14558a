//! Plans restores without changing anything.

pub(super) mod account_plan;
pub(super) mod backup_span;
mod deliver_subjects;
pub(super) mod encrypted_streams;
mod existing_content;
mod expired_messages;

mod interrupted_replacement;
pub(super) mod kept_stream;
pub(super) mod kept_upstreams;
pub(super) mod lost_streams;
mod message_ids;
mod message_size;
mod message_ttls;
pub(super) mod missing_permissions;
mod mqtt_state;
pub(super) mod newer_messages;
pub(super) mod other_account;
mod permissions;
pub(super) mod placement;

pub(super) mod plan_account;
pub(super) mod plan_archive;
pub(super) mod plan_stream;
mod plan_target;
mod publishers;
mod recreated_queue;
pub(super) mod removal;
mod renamed_copies;
mod replace_check;
pub(super) mod replaced_copies;
pub(super) mod restore_plan;
pub(super) mod room;
mod sourcing_consumers;

mod stream_limits;
pub(super) mod surroundings;
pub(super) mod surviving_copies;
pub(super) mod surviving_upstreams;
pub(super) mod target_account;
pub(super) mod upload_form;

mod upstream_history;
pub(super) mod upstream_state;
mod waivers;
