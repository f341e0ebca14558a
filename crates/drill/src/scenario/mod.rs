//! Scenario files: loading, the built-in catalog, negative controls, writing, and recording.

#[cfg(test)]
mod account_tests;
mod catalog;
mod document;
mod file;
mod load;
mod mistakes;
mod negative_control;
mod parts;
mod recorder;
mod shape;
mod short_form;
mod typed_step;

pub use catalog::{Catalog, Source};
pub use document::Document;
pub use file::Scenario;
pub use load::{load, load_unfinished, schema};
pub use negative_control::Control;
pub use recorder::ScenarioRecorder;
pub use shape::{Field, Shape};
pub use short_form::STEP_SHAPE;
pub use typed_step::TypedStep;

#[cfg(test)]
mod tests;
