//! The names and layouts of earlier releases, as tables. Old Rust names are in the modules `deprecated`.
//!
//! `docs/compatibility.md` states the promises that these tables keep.

#[macro_use]
mod aliases;
pub(crate) mod backup_output;
pub(crate) mod command_line;
pub(crate) mod drill_data;
pub(crate) mod track_record;
