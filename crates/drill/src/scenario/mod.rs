//! Scenario files: loading, the built-in catalog, negative controls, and recording.

#[cfg(test)]
mod account_tests;
mod catalog;
mod file;
mod negative_control;
mod recorder;
mod upgrade;

pub use catalog::{Catalog, Source};
pub use file::load_unfinished;
pub use file::{Scenario, load, schema};
pub use negative_control::Control;
pub use recorder::{ScenarioRecorder, TypedStep};

#[cfg(test)]
mod tests;
