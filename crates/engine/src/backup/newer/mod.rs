//! Adds the newer messages of a replaced stream to a backup, so that one restore uploads and compares both.
//!
//! The messages keep their subjects, headers, times and order. They keep their sequences too, unless the stream had begun
//! again. Only a temporary file and about 100 bytes of memory for each newer message are needed.

mod identity;
mod limits;
mod merge;
mod selection;

pub(super) use identity::{MessageId, ORIGINAL_TIME_HEADER, original_time_ns};
pub(super) use merge::{Merge, MergeReport};
