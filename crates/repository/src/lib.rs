//! Continuous backups of NATS JetStream in a directory or in object storage.
//!
//! A [`Writer`] adds restore points to a [`Repository`]. [`Repository::export`] turns a [`Point`] into an ordinary backup, which
//! `lifeboat-engine` and the `nats` CLI restore.
//!
//! The modules build on each other: `store` reads and writes objects, `document` and `part` are the two kinds of objects,
//! `point`, `catalog` and `timeline` interpret the documents, and `chain` and `download` find and read the parts of a stream. The others are operations.

mod catalog;
mod chain;
mod choice;
mod clients;
mod closure;
mod document;
mod download;
mod dropping;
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
mod repository;
mod scratch;
mod store;
mod system;
mod timeline;
mod verify;
mod writer;

pub use catalog::{Catalog, Moment};
#[doc(hidden)]
pub use closure::Acceptance;
pub use error::{RepositoryError, Result};
pub use export::{Export, ExportOptions};
pub use hold::Hold;
pub use incident::{Incident, IncidentKind};
pub use keys::{Identities, Recipients};
pub use location::is_bucket;
pub use point::{Point, StreamAtPoint, Unconfirmed};
pub use prune::{PruneOptions, PruneSummary};
pub use repository::Repository;
pub use scratch::Scratch;
pub use system::{SystemExport, SystemPoint, SystemRepository, SystemRound, SystemWriter};
pub use verify::{Damage, VerifyReport};
pub use writer::{Round, Writer};

/// Compiles the code in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
