//! How far the test of a service has come.

use tokio::sync::oneshot;

use crate::environment::step_error::Outcome;
use crate::spec::Fault;

#[derive(Default)]
pub(crate) struct ServiceTest {
    pub(crate) fault: Option<OpenFault>,
    /// The fault that waits for its held message, and where its outcome goes.
    pub(crate) waiting_fault: Option<(Fault, oneshot::Sender<Outcome>)>,
    /// Whether the drill has given up on a worker, so that it does not wait again at its end.
    pub(crate) has_stalled: bool,
}

/// A standard fault between `begin_fault` and `end_fault`.
pub(crate) struct OpenFault {
    pub(crate) fault: Fault,
    /// The connections that the applications had before.
    pub(crate) connections: u64,
    /// Set for a fault that ends connections.
    pub(crate) recovery: Option<oneshot::Receiver<Outcome>>,
}
