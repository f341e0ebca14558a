//! Integration tests, compiled into one binary. `structure` checks the sources; most others run the program with real
//! servers.

#![expect(
    clippy::unwrap_used,
    reason = "a panic is how a test fails, and helpers belong to tests"
)]

mod action;
mod app_logins;
mod apps;
mod archives;
mod audit;
mod audit_absences;
mod audit_consumers;
mod backup;
mod browser;
mod cli;
mod compat;
mod config_files;
mod connect;
mod containers;
mod definition_files;
mod definitions;
mod docs;
mod drill_init;
mod drills;
mod embedded;
mod explore;
mod guides;
mod helm;
mod hidden_losses;
mod html_report;
mod input;
mod install;
mod lab;
mod leaks;
mod machine;
mod matrix;
mod properties;
mod recoveries;
mod repository;
mod restore_test;
mod runbooks;
mod salvage;
mod script_steps;
mod server_config;
mod structure;
mod support;
mod systems;
mod terminal;
mod total_loss;
mod version;
