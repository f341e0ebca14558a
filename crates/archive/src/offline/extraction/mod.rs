//! Extracts a backup into the data directory of a stopped server.

pub(super) mod extract;
mod ownership;
mod store_check;
