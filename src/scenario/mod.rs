//! Scenario files: loading, the built-in catalog, their documentation, and those that `drill init` writes.

mod documentation;
mod host_tools;
mod starter;

pub use documentation::{
    FieldDocumentation, StepDocumentation, ValueKind, describe_steps, describe_tables,
};
pub use lifeboat_drill::internal::scenario::{Catalog, Source, load, schema};
pub(crate) use lifeboat_drill::internal::scenario::{Scenario, ScenarioRecorder, TypedStep};

pub(crate) use host_tools::warn_of_host_tools;
pub(crate) use lifeboat_drill::internal::scenario::{Control, Document, load_unfinished};
pub(crate) use starter::{
    NEXT_OVERRIDES, OVERRIDES, ScriptLogin, Stage, StarterAccess, StarterFile, StarterRelease,
    StoreLimits, System, release_files, stage_file, starter_files,
};
