//! Backs up streams and accounts.

mod account_copies;
mod account_order;
mod account_queues;
mod account_resume;
pub(super) mod account_run;
mod account_staging;
pub(super) mod backup_account;
pub(super) mod backup_changes;
pub(super) mod backup_stream;
pub(super) mod changes;
mod message_export;
mod preflight;
mod receive;
mod repair;
mod retry;
mod seal;
mod source_positions;
