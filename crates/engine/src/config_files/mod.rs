//! Saves the configurations of streams and consumers as files that can be kept under version control, and applies
//! them.

mod apply;
mod data;
mod error;
mod feeders;
mod fields;
mod file;
mod from_backup;
mod json;
mod nack;
mod pages;
mod plan;
mod positions;
mod read;
mod removals;
mod repeats;
mod save;
mod saved_positions;
mod timers;
mod witnesses;

pub use apply::{ApplySummary, apply};
pub use error::{ConfigFilesError, Result};
pub use fields::consumer_field;
pub use lifeboat_model::internal::Change;
pub use plan::{Action, Plan, Step};
pub use read::{SavedConfigs, read, read_all};
pub use save::{SaveOptions, SaveSummary, save};
