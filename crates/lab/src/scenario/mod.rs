//! The documentation of scenario files, and those that `drill init` writes.

mod documentation;
mod host_tools;
mod starter;

pub use documentation::{
    FieldDocumentation, StepDocumentation, ValueKind, describe_steps, describe_tables,
};

pub use host_tools::warn_of_host_tools;
pub use starter::{
    NEXT_OVERRIDES, OVERRIDES, ScriptLogin, Stage, StarterAccess, StarterFile, StarterRelease,
    StoreLimits, System, release_files, stage_file, starter_files,
};
