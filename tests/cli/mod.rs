//! The program as a whole: its options, input, logins, terminal and installation.

mod action;
mod compare;
mod connect;
mod input;
mod install;
pub(crate) mod leaks;
mod machine;
mod pip;
mod scenario_mistakes;
mod terminal;
mod unprintable;
mod usage;
mod version;
mod wrong_files;
