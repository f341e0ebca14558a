//! The Raft groups of a cluster, and the operations that change their leaders and peers.

mod evacuation;
mod meta_group;
mod step_down;
pub(crate) mod stream_group;
