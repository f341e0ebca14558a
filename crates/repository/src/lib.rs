//! Continuous backups of NATS JetStream in a directory or in object storage.
//!
//! A [`Writer`] adds restore points to a [`Repository`]. [`Repository::export`] turns a [`Point`] into an ordinary backup, which
//! `lifeboat-engine` and the `nats` CLI restore.
//!
//! The API is what the README shows. Other methods of these types can change in any release.

// `store` reads and writes objects, of which `document` and `part` are the two kinds. `point`, `catalog` and `timeline`
// interpret the documents. `chain` and `download` find and read the parts of a stream. The others are operations.

mod catalog;
mod chain;
mod choice;
mod clients;
mod closure;
mod document;
mod download;
mod dropping;
mod encrypted_backup;
mod error;
mod export;
mod hold;
mod incident;
mod keys;
mod location;
mod packed_part;
mod part;
mod point;
mod prune;
mod remains;
mod repository;
mod requests;
mod scratch;
mod store;
mod system;
mod timeline;
mod verify;
mod writer;

#[doc(hidden)]
pub mod internal;

pub use catalog::Catalog;
pub use error::RepositoryError;
pub use export::ExportOptions;
pub use keys::Recipients;
pub use point::Point;
pub use repository::Repository;
pub use writer::{Round, Writer};

/// Compiles the code in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
