//! Adds what backups have to running streams, and counts the result. It has no API: it serves the other crates of Lifeboat.

mod consumer_restore;
mod recovery;
mod republish;
mod tally;

#[doc(hidden)]
pub mod internal;
