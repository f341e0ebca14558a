//! Saves the configurations of streams and consumers as files that can be kept under version control, and applies
//! them.

mod apply;
mod data;
mod error;
mod feeders;
mod fields;
mod file;
mod from_backup;
mod json;
mod nack;
mod pages;
mod plan;
mod positions;
mod read;
mod removals;
mod repeats;
mod save;
mod saved_positions;
mod timers;
mod witnesses;

#[doc(hidden)]
pub mod internal;
