//! Plans restores without changing anything.

pub(super) mod account_plan;
pub(super) mod backup_span;
pub(super) mod copies;
mod deliver_subjects;
pub(super) mod existing;
mod messages;

pub(super) mod lost_streams;
pub(super) mod missing_permissions;
mod mqtt_state;
pub(super) mod other_account;
mod permissions;
pub(super) mod placement;

pub(super) mod plan_account;
pub(super) mod plan_archive;
pub(super) mod plan_stream;
mod plan_target;
mod publishers;
pub(super) mod restore_plan;
pub(super) mod room;

mod stream_limits;
pub(super) mod surroundings;
pub(super) mod target_account;
pub(super) mod upload_form;

mod waivers;
