//! Integration tests, compiled into one binary. `structure` checks the sources; most others run the program with real
//! servers.

#![expect(
    clippy::unwrap_used,
    reason = "a panic is how a test fails, and helpers belong to tests"
)]

mod advice;
mod backups;
mod cli;
mod compat;
mod drills;
mod manual;
mod properties;
mod reports;
mod repository;
mod structure;
mod support;
mod systems;
mod verdicts;
