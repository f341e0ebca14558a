//! Injects faults into nodes and into the network between them, and records them.

mod disks;
mod each_call;
mod network;
mod node_faults;
mod pods;
mod poison;
mod restarts;
mod service;
mod standard;

pub(crate) use node_faults::{freeze, names_of, thaw};
