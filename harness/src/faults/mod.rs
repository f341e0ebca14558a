//! The faults of disks, stores and the network.

mod disk_faults;
mod node_store;
pub(crate) mod partition;
