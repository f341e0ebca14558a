//! The names and layouts of earlier releases, as tables. No other module contains an old name.
//!
//! `docs/compatibility.md` states the promises that these tables keep.

pub(crate) mod backup_output;
pub(crate) mod command_line;
pub(crate) mod drill_data;
pub(crate) mod rust_api;
