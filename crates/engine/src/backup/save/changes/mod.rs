//! Backups of what has changed since earlier ones.

pub(crate) mod baseline;
mod cost;
pub(super) mod increments;
pub(crate) mod limits;
pub(crate) mod losses;
mod new_messages;
mod witnesses;
mod worker;
