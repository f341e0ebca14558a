//! Executes the plans of restores, and undoes those that fail.

mod creation_time;
mod early_consumers;
mod pace;
mod proof;
pub(super) mod replace;
pub(super) mod restore_account;
pub(super) mod restore_stream;
mod rewind;
mod rollback;
mod rollback_scope;
pub(super) mod series;
mod staged_config;
mod transfer;
mod upload;
mod upload_source;
mod verify;
mod way_back;
