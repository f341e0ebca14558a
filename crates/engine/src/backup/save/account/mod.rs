//! The parts of an account's backup: the order of its streams, and what keeps them consistent with each other.

mod copies;
pub(crate) mod joint;
pub(super) mod order;
mod queues;
pub(super) mod resume;
pub(crate) mod run;
pub(super) mod staging;
mod stream_saver;
