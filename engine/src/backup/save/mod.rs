//! Backs up streams and accounts.

mod account_staging;
pub(super) mod backup_account;
pub(super) mod backup_stream;
mod message_export;
mod mirrors_ahead;
mod preflight;
mod receive;
mod retry;
mod source_positions;
