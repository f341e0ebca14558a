//! Starts the processes of a cluster so that none outlives this program.

pub(crate) mod descriptors;
pub(crate) mod process_group;
