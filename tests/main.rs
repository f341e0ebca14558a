//! Integration tests, compiled into one binary. `structure` checks the sources; most others run the program with real
//! servers. The cases in Python have a binary of their own, `commands/main.rs`.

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
mod verdicts;
