//! Scenario files: loading, the built-in catalog, negative controls, and recording.

#[cfg(test)]
mod account_tests;
mod catalog;
mod file;
mod load;
mod mistakes;
mod negative_control;
mod parts;
mod recorder;
mod shape;
mod short_form;
mod upgrade;

pub use catalog::{Catalog, Source};
pub use file::Scenario;
pub use load::{load, load_unfinished, schema};
pub use negative_control::Control;
pub use recorder::{ScenarioRecorder, TypedStep};

#[cfg(test)]
mod tests;
