//! Reads and verifies backups of JetStream streams, without network access and async code.
//!
//! [`offline::BackupFiles`] opens a backup, and [`offline::assess`] judges it. Its [`Archive`] is a tar of block files, which
//! servers write up to 2.14, or a message archive (`NATSARC1`, ADR-63). Both are compressed with S2 or gzip, or not at all.
//!
//! - [`Archive::scan`] reads an archive to its end, and returns its contents and [`Defects`] as a [`Scan`].
//! - [`Archive::messages`] reads each [`Message`].
//!
//! The API is what the README shows. Other methods of these types can change in any release.

// `compression` decodes a file. `block_archive` and `message_archive` read one format each, and pass the contents to a
// `visitor`. `archive` opens either format, and `scanner` collects its contents and defects in a `scan`.

mod archive;
mod block_archive;
mod compat;
mod compression;
mod concatenation;
mod consumer;
mod consumer_state;
mod cursor;
mod defect;
mod encryption;
mod error;
mod expiry;
mod files;
#[cfg(fuzzing)]
pub mod fuzzing;
mod layout;
mod limits;
mod message;
mod message_archive;
pub mod offline;
mod protocol;
mod read_callback;
mod resync;
mod scan;
mod scanner;
mod sequences;
mod stats;
mod stream_index;
mod stream_state;
mod supplement;
mod visitor;
mod write;

#[doc(hidden)]
pub mod internal;

use internal::*;

pub use archive::Archive;
pub use defect::{Defects, Level};
pub use error::ArchiveError;
pub use message::Message;
pub use scan::Scan;

/// The values that the functions of lifeboat-engine and lifeboat-repository take.
pub mod model {
    pub use lifeboat_model::NameFilter;
}

/// Compiles the code in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
