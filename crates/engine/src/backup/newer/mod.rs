//! Merges a backup and the stream that it replaces into one backup, which an ordinary restore uploads and compares.
//!
//! The present wins. The replaced stream keeps its settings, its messages and the work of its consumers, and the backup adds what
//! fits beside them. The messages keep their sequences, unless the stream had begun again.
//!
//! ```text
//! backup ──────────┬→ alignment → copies → placement ─┬→ consumers: who waits for which lacking message ─┬→ backup, report
//! replaced stream ─┘                                  └→ counters → survivors → objects ─────────────────┘
//! ```
//!
//! It needs a temporary file, and about 100 bytes of memory for each newer message. With a limit per subject, each message of a
//! subject that has newer ones needs 24 bytes.

mod acknowledged;
mod addition;
mod alignment;
#[cfg(test)]
mod consumer_tests;
mod consumers;
mod copies;
mod counters;
mod merge;
mod placement;
mod progress;
mod realign;
mod report;
mod request;
mod selection;
mod truncation;

pub use alignment::has_parted;
pub use merge::Merge;
pub use report::MergeReport;
pub use request::{MergeRequest, Merged};
