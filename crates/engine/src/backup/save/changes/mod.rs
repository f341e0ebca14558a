//! Backups of what has changed since earlier ones.

pub(crate) mod baseline;
pub(super) mod increments;
pub(crate) mod losses;
mod witnesses;
mod worker;
