//! Tests that the default settings lose nothing, leak nothing, and hide no loss. The cases are in `lifeboat_tests.systems`.

mod backups;
mod checks;
mod connections;
mod drills;
mod input;
mod repairs;
mod repositories;
mod restores;
