//! Scenario files: loading, the built-in catalog, their documentation, and those that `drill init` writes.

mod deprecated;
mod documentation;
mod host_tools;
mod starter;

pub use deprecated::*;
pub use documentation::{
    FieldDocumentation, StepDocumentation, TableDocumentation, ValueKind, describe_steps,
    describe_tables,
};
pub use lifeboat_drill::scenario::{
    Catalog, Scenario, ScenarioRecorder, Source, TypedStep, load, schema,
};

pub(crate) use host_tools::warn_of_host_tools;
pub(crate) use lifeboat_drill::scenario::{Control, load_unfinished};
pub(crate) use starter::{
    NEXT_OVERRIDES, OVERRIDES, ScriptLogin, Stage, StarterAccess, StarterFile, StarterRelease,
    StoreLimits, System, release_files, stage_file, starter_files,
};
