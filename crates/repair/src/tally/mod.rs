//! Counts what a recovery has achieved. It compares a snapshot of the stream with each source that the recovery knew, and trusts no
//! report of a step.
//!
//! ```text
//! backups, salvages, replaced stream, mirrors, upstreams ─┬→ join: present or absent → fates: why absent → tally
//! snapshot of the stream ─────────────────────────────────┘
//! ```
//!
//! Messages are identified by their subject, payload and time, because a restore can give them new sequences. The comparison uses
//! temporary files. Memory grows only with the subjects of a stream whose messages replace each other, such as a bucket.

mod count;
mod fates;
mod gather;
mod jobs;
mod join;
mod late_jobs;
mod relatives;
mod repeats;
mod request;
mod result;
mod source;

pub use gather::AccountTally;
pub use request::{Beginning, Relatives, Republication, SavedSource, TallyRequest};
pub use result::{Count, Lack, SourceKind, Tally};
