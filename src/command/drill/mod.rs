//! `drill`, and the commands for the results of matrices.

pub(super) mod compare;
pub(super) mod explore;
pub(super) mod init;
pub(super) mod kubernetes;
pub(super) mod matrix;
mod matrix_files;
mod matrix_output;
pub(super) mod merge;
pub(super) mod negative_control;
pub(super) mod overrides;
mod partition_file;
pub(super) mod qualify;
pub(super) mod run;
pub(super) mod scenarios;
mod selection;
mod server_config;
pub(super) mod service;
