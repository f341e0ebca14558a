//! Scenario files: loading, the built-in catalog, negative controls, and recording.

#[cfg(test)]
mod account_tests;
mod catalog;
mod documentation;
mod file;
mod kubernetes_tools;
mod negative_control;
mod recorder;
mod starter;
mod upgrade;

pub use catalog::{Catalog, Source};
pub use documentation::{
    FieldDocumentation, StepDocumentation, TableDocumentation, ValueKind, describe_steps,
    describe_tables,
};
pub use file::load_unfinished;
pub use file::{Scenario, load, schema};
pub use negative_control::Control;
pub use recorder::{ScenarioRecorder, TypedStep};
pub use starter::{StarterFile, StarterRelease, StoreLimits, System, release_files, starter_files};

#[cfg(test)]
mod tests;
