//! Formats drills, and what is built from them: labs, matrices, explorations and the drills of a service.

pub(super) mod catalogue;
pub(super) mod cluster;
pub(super) mod comparison;
pub(crate) mod differences;
pub(super) mod explore;
pub(super) mod json;
pub(super) mod junit;
pub(super) mod lab;
pub(super) mod markdown;
pub(super) mod matrix;
pub(super) mod restore_test;
pub(super) mod runs;
pub(crate) mod service;
pub(crate) mod service_calls;
pub(super) mod skipped;
mod text;
