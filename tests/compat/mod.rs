//! What earlier releases stored, accepted and printed still works. The samples are in `tests/compat/samples/`.

mod backups;
mod command_line;
mod drill_data;
mod paths;
mod rust_api;
