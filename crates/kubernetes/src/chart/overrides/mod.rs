//! Finds the values with which the guards accept a chart.
//!
//! ```text
//! render → guards → one override → render → …
//! ```
//!
//! The values of the official chart are known, so each refusal leads to its override. In other charts, the search tries to
//! switch values off. Either way, only the guards decide whether the result is safe.

mod document;
mod includes;
mod objects;
mod official;
mod search;
mod secrets;
mod settings;
mod stand_ins;

pub(super) use search::Search;
