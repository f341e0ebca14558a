//! Backups of what has changed since earlier ones.

pub(crate) mod audited;
pub(crate) mod baseline;
mod cost;
mod holdings;
pub(super) mod increments;
pub(crate) mod jobs;
pub(crate) mod last_values;
pub(crate) mod limits;
pub(crate) mod losses;
mod new_messages;
mod topology;
pub(crate) mod unreplaced;
mod value_collector;
mod values;
mod witnesses;
mod worker;
