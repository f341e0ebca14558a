//! The words of the scenarios of earlier releases, as tables. No other module of this crate contains an old one.

pub mod scenario;
mod toml_editor;
pub mod words;
