//! Backs up streams and accounts.

pub(super) mod account;
pub(super) mod backup_account;
pub(super) mod backup_changes;
pub(super) mod backup_stream;
pub(super) mod changes;
mod commit;
mod deletions;
mod message_export;
mod preflight;
mod receive;
mod repair;
mod retry;
mod seal;
mod source_positions;
