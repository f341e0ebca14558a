//! What the other crates of Lifeboat use. It can change in any release.

pub use super::apply::{ApplySummary, apply};
pub use super::error::ConfigFilesError;
pub use super::fields::consumer_field;
pub use super::plan::{Action, Plan, Step};
pub use super::read::{SavedConfigs, read, read_all};
pub use super::save::{SaveOptions, SaveSummary, save};
