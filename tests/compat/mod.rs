//! What earlier releases have stored still opens. The samples are in `tests/compat/samples/`.

mod backups;
mod drill_data;
mod systems;
