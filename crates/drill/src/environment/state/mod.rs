//! What the steps of a drill remember for later ones. Each part has its own lock, and none makes requests.

mod backups;
mod node_names;
mod numbers;
mod service;
mod streams;

pub(crate) use backups::{Backups, NamedBackup};
pub(crate) use node_names::NodeNames;
pub(crate) use numbers::Numbers;
pub(crate) use service::{FaultSettings, OpenFault, OpenServiceFault, ServiceFault, ServiceTest};
pub(crate) use streams::{Promotions, StuckConsumers};
