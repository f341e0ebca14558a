//! Reads, verifies, writes and converts backups of JetStream streams, without network access and async code.
//!
//! There are two archive formats. Servers store a stream in block files, and up to 2.14 they back it up as a tar
//! of these files. From 2.15 on they write a message archive (`NATSARC1`, ADR-63). Both are compressed with S2 or
//! gzip, or not at all. [`Archive`] detects format and compression, and works in the same way for all of them:
//!
//! - [`Archive::scan`] reads an archive to its end and returns its contents and defects.
//! - [`Archive::messages`] reads the messages.
//! - [`write_tar`] and [`write_message_archive`] write an archive.
//!
//! Module [`offline`] contains the operations on whole backups, which consist of an archive and its metadata.
//!
//! The modules for archives build on each other: `compression` decodes a file, `block_archive` and
//! `message_archive` read one format each and pass the contents to a `visitor`, `archive` opens an archive in
//! either format, and `scanner` collects its contents and defects in a `scan`.

mod archive;
mod block_archive;
#[doc(hidden)]
pub mod compat;
mod compression;
mod concatenation;
mod consumer;
mod consumer_state;
mod cursor;
mod defect;
mod deprecated;
mod encryption;
mod error;
mod expiry;
pub mod files;
#[cfg(fuzzing)]
pub mod fuzzing;
mod layout;
mod limits;
mod message;
mod message_archive;
pub mod model;
pub mod offline;
mod read_callback;
#[doc(hidden)]
pub mod release;
mod resync;
mod scan;
mod scanner;
mod sequences;
pub mod sequences_as_text;
mod stats;
mod stream_directory;
mod stream_index;
mod stream_state;
mod supplement;
mod visitor;
mod write;

pub use archive::Archive;
pub use block_archive::{HeaderLength, header_lengths, payload_ranges};
pub use compression::Compression;
pub use consumer::{Consumer, ConsumerState, Pending, is_valid_name};
pub use defect::{Defect, DefectKind, Defects, Level, Severity};
pub use encryption::StoreKeys;
pub use error::{ArchiveError, Result};
pub use expiry::Expiry;
pub use layout::{
    ACCOUNT_FILE, ArchiveFormat, BackupLayout, CONSUMERS_FILE, MANIFEST_FILE, METADATA_FILE,
    RECEIVED_FILE, START_FILE,
};
pub use message::Message;
pub use message_archive::MessageArchiveWriter;
pub use read_callback::ReadCallback;
pub use scan::Scan;
pub use sequences::Sequences;
pub use stats::{MessageTotals, Stats};
pub use stream_directory::{StreamDirectory, read_stream_directory};
pub use stream_state::{StreamState, time_text};
pub use supplement::Supplement;
pub use visitor::{StreamMeta, VisitResult, VisitStop};
#[doc(hidden)]
pub use write::empty_tar;
pub use write::{
    Stream, copy_blocks, write_directory, write_gzipped, write_message_archive, write_tar,
};

/// Compiles the code in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
