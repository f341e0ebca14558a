//! Scenario files: loading, the built-in catalog, negative controls, and recording.

mod deprecated;

pub use deprecated::*;
pub use lifeboat_drill::scenario::{
    Catalog, FieldDocumentation, Scenario, ScenarioRecorder, Source, StepDocumentation,
    TableDocumentation, TypedStep, ValueKind, describe_steps, describe_tables, load, schema,
};

pub(crate) use lifeboat_drill::scenario::{
    Control, StarterFile, StarterRelease, StoreLimits, System, load_unfinished, release_files,
    starter_files,
};
