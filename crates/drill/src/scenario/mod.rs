//! Scenario files: loading, the built-in catalog, negative controls, and recording.

mod catalog;
mod documentation;
mod file;
mod negative_control;
mod recorder;
mod starter;
mod upgrade;

pub use crate::compat::rust_api::kept_modules::scenario::*;
pub use catalog::{Catalog, Source};
pub use documentation::{
    FieldDocumentation, StepDocumentation, TableDocumentation, ValueKind, describe_steps,
    describe_tables,
};
pub(crate) use file::load_unfinished;
pub use file::{Scenario, load, schema};
pub(crate) use negative_control::Control;
pub use recorder::{ScenarioRecorder, TypedStep};
pub(crate) use starter::{StarterFile, StoreLimits, System, starter_files};

#[cfg(test)]
mod tests;
