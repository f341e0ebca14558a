//! What Lifeboat knows about JetStream without a server or a file: settings, the effects of messages, losses and findings.
//!
//! It has no input or output, and no clock. Its API is [`NameFilter`]. Everything else serves the other crates of Lifeboat.

mod accident;
mod config;
mod consumer;
mod continuity;
mod digest;
mod duration;
mod effects;
mod encoding;
mod finding;
mod headers;
mod identity;
mod message;
mod name_filter;
mod release;
mod removal;
mod sequences_as_text;
mod size;
mod subject;
mod subject_tree;
mod system_filter;
mod text;
mod time_text;
mod upstreams;

#[doc(hidden)]
pub mod internal;

use internal::*;

pub use name_filter::NameFilter;
