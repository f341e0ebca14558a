//! How far the test of a service has come.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lifeboat_client::internal::Connection;
use lifeboat_model::internal::Digest;
use tokio::sync::{oneshot, watch};

use crate::environment::apps::{App, Hit};
use crate::environment::step_error::{Outcome, not_run};
use lifeboat_spec::internal::Fault;

#[derive(Default)]
pub(crate) struct ServiceTest {
    pub(crate) fault: Option<OpenFault>,
    /// The fault that waits for its held message, and where its outcome goes.
    pub(crate) waiting_fault: Option<(FaultSettings, oneshot::Sender<Outcome>)>,
    /// The same for a fault of the service itself.
    pub(crate) waiting_service_fault: Option<(ServiceFault, oneshot::Sender<Outcome>)>,
    /// Whether the drill has watched the service without an order.
    pub(crate) knows_polls: bool,
    /// The dependencies whose failed calls a worker has repeated until the fault ended.
    pub(crate) retried_dependencies: BTreeSet<String>,
    /// Whether the drill has given up on a worker, so that it does not wait again at its end.
    pub(crate) has_stalled: bool,
    /// The time without progress that a step has set. With orders, it also applies to later waits.
    pub(crate) idle: Option<Duration>,
    pub(crate) orders: Orders,
}

#[derive(Debug, Clone)]
pub(crate) struct FaultSettings {
    pub(crate) fault: Fault,
    pub(crate) app: Option<String>,
    /// The call to a dependency that it hits.
    pub(crate) call: u64,
    pub(crate) dependency: Option<String>,
    /// The length of an outage.
    pub(crate) length: Option<Duration>,
}

/// A standard fault between `begin_fault` and `end_fault`.
pub(crate) struct OpenFault {
    pub(crate) fault: Fault,
    /// The connections that the applications had before.
    pub(crate) connections: u64,
    /// Set for a fault that ends connections.
    pub(crate) recovery: Option<oneshot::Receiver<Outcome>>,
    pub(crate) of_service: Option<OpenServiceFault>,
}

pub(crate) struct OpenServiceFault {
    pub(crate) fault: ServiceFault,
    /// Of what follows its hit.
    pub(crate) outcome: oneshot::Receiver<Outcome>,
}

#[derive(Clone)]
pub(crate) struct ServiceFault {
    pub(crate) fault: Fault,
    pub(crate) app: Arc<App>,
    pub(crate) hit: watch::Receiver<Option<Hit>>,
    /// The length of an outage.
    pub(crate) length: Option<Duration>,
}

impl OpenServiceFault {
    /// Ends a fault that has not hit, or waits until the service can work again.
    pub(crate) async fn close(self) -> Outcome<Option<Hit>> {
        self.fault.app.faults().end_unless_hit();
        self.outcome.await.map_err(not_run)??;
        Ok(self.fault.hit.borrow().clone())
    }
}

/// What steps and tests have reported.
#[derive(Default)]
pub(crate) struct Orders {
    /// The IDs of the orders that steps have placed.
    pub(crate) placed: BTreeSet<String>,
    /// The other items that can be IDs.
    pub(crate) items: BTreeSet<String>,
    pub(crate) accepted: BTreeSet<Digest>,
    /// The number of accepted items that were still not sent after the last wait.
    pub(crate) given_up: usize,
    /// Whether a step has tried to place orders.
    pub(crate) have_begun: bool,
    pub(crate) sender: Option<Connection>,
}
