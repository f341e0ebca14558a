//! The workload: the clients that publish and consume while the steps run, and record everything.

mod batches;
mod clients;
mod conditional;
mod consumer;
mod outcome;
mod progress;
mod publisher;
mod reader;
mod recorder;
mod running;
mod switches;

pub(crate) use clients::{ClientSet, Clients, connect, connect_as, connect_settings};
pub use progress::{LoadCounters, ProgressListener, Silent, Throughput};

pub(crate) use publisher::{BULK_IN_FLIGHT, MAX_REPUBLISHED, Publisher};
pub(crate) use reader::ConsumerReader;
pub(crate) use recorder::{ANSWER_WITHIN, RETRY_DELAY, Recorder};
pub(crate) use running::RunningWorkload;
pub(crate) use switches::ClientKind;
