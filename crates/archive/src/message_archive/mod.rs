//! The message archive (`NATSARC1`): entries with the stream's state, consumers and messages.

mod entry;
mod resync;
mod walk;
mod write;

pub(super) use entry::MAGIC;
pub(super) use walk::{reject_later_version, walk};
pub use write::MessageArchiveWriter;
