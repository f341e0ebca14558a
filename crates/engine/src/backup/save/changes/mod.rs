//! Backups of what has changed since earlier ones.

mod audited;
pub(crate) mod baseline;
mod cost;
mod holdings;
pub(super) mod increments;
pub(crate) mod limits;
pub(crate) mod losses;
mod new_messages;
pub(crate) mod positions;
pub(crate) mod recovery;
mod sighting;
mod succession;
mod topology;
mod value_collector;
mod values;
mod witnesses;
mod worker;
