//! `audit`.

pub(super) mod account;
mod backups;
