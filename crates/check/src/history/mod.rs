//! The history of a drill: its events in order, written to disk as they happen and read back by checkers.

mod account;
mod app;
mod bucket;
mod client;
mod cluster;
mod command;
mod disk;
mod event;
mod file;
mod instance;
mod loss_scope;
mod observation;
mod outcome;
mod outside;
mod packed;
mod service;
mod timed_event;
mod wire;

pub use account::{
    AccountFact, ConsumerState, IntendedConsumer, IntendedStream, Lookup, Presence, ProbeOutcome,
};
pub use app::{
    AppAck, AppConsumer, AppDelivery, AppEvent, AppPublish, AppRemoval, Backlog, ConsumerRules,
    Roles,
};
pub use bucket::{BucketObject, BucketValue};
pub use client::ClientEvent;
pub use disk::DiskEvent;
pub use event::{Event, STANDBY};
pub use file::{HistoryError, HistoryWriter, read_history};
pub(crate) use file::{read_partial_history, visit_history};
pub use loss_scope::LossScope;
pub use observation::{
    NodeObservation, NodeStatus, Observation, ReplicaObservation, StreamObservation, WorkloadStatus,
};
pub use outcome::{AckOutcome, PubAck, PublishOutcome, StepResult};
pub use outside::OutsideOperation;
pub use outside::{Inventory, OBSERVED};
pub(crate) use packed::number_of;
pub use service::DeliveryGuarantee;
pub use timed_event::TimedEvent;
pub use {
    app::{AppReset, NO_RESPONDERS},
    cluster::{ClusterState, Disagreement, GroupName, ReplicaReport, Shortfall},
    command::{Bar, Barrier, Clue, CommandRecord, Denial},
    instance::{
        CallFate, CallFault, DependencyCall, DependencyUse, InstanceChange, InstanceEvent,
        ReachedCall,
    },
    service::{DRIVER, FaultKind, PullState, SENDER, ServiceFact},
};
