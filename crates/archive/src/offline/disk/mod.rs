//! Writes files and directories so that a crash leaves all of them or none, and computes their digests.

pub(super) mod abandoned;
pub(super) mod digest;
pub(super) mod durability;
mod hasher;
pub(super) mod staging;
pub(super) mod syncing_file;
