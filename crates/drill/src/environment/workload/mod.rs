//! The workload: the clients that publish and consume while the steps run, and record everything.
//!
//! The clients follow the user's definitions. They join the queue group of a push consumer and respond to flow control, and
//! they stay within `max_ack_pending` and `max_request_batch`. Deliveries with `headers_only` are compared by their id.
//! With the deliver policies `new`, `last` and `last_per_subject`, a consumer has to deliver the messages stored after its
//! first creation.

mod batches;
mod clients;
mod conditional;
mod consumer;
mod customization;
mod outcome;
mod progress;
mod publisher;
mod reader;
mod recorder;
mod running;
mod switches;
mod turns;

pub(crate) use clients::{ClientSet, Clients, connect, connect_as, connect_settings};
pub use progress::{LoadCounters, ProgressListener, Silent, Throughput};

pub(crate) use publisher::{BULK_IN_FLIGHT, MAX_REPUBLISHED, Publisher};
pub(crate) use reader::ConsumerReader;
pub(crate) use recorder::{ANSWER_WITHIN, RETRY_DELAY, Recorder};
pub(crate) use running::RunningWorkload;
pub use switches::ClientKind;
