//! Plain values that other modules and crates share. No input or output, no clock.

pub(crate) mod accident;
pub(crate) mod config;
mod consumer;
pub(crate) mod continuity;
mod digest;
mod duration;
pub(crate) mod effects;
mod encoding;
pub(crate) mod finding;
mod identity;
mod message;
mod name_filter;
mod retention;
mod size;
mod subject;
mod subject_tree;
mod system_filter;
mod text;
mod upstreams;

pub(crate) mod internal;

pub(crate) use internal::*;

pub use name_filter::NameFilter;

pub(crate) use message::{RECORD_BYTES, header_value};
