//! Decides what a fault of a service does to each of its messages and calls. `faults::service` does the rest.

use std::sync::Arc;
use std::time::Duration;

use lifeboat_harness::Cue;
use lifeboat_wait::pause_for;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::instances::Instances;
use super::poison::Poison;
use crate::history::{AppConsumer, AppDelivery, AppEvent, CallFate};
use crate::interception::{Candidate, Treatment};
use crate::spec::MessageKind;
use lifeboat_archive::internal::protocol::Message;

/// Go's `database/sql` hides two closed connections from its caller. After this many, the work may succeed.
const MAX_FAILED_CALLS: u64 = 3;
/// The finished messages that show how many calls each one needs.
const MEASURED_MESSAGES: u64 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Plan {
    Crash(CrashPoint),
    /// Hits at a delivery, and slows all calls from the start.
    SlowWork {
        deliveries: u64,
    },
    /// Withholds the response to this call.
    SlowJob {
        call: u64,
    },
    FailedWork {
        call: u64,
    },
    Poison,
}

/// Calls count from the first delivery during the fault, and from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CrashPoint {
    AfterDelivery,
    BeforeCall(u64),
    AfterCall(u64),
    AfterPublish,
    BeforeAcknowledgement,
    AfterAcknowledgement,
}

/// Where a fault has hit.
#[derive(Debug, Clone, Default)]
pub(crate) struct Hit {
    /// The consumer of the newest delivery.
    pub(crate) consumer: Option<AppConsumer>,
    pub(crate) poisoned: Option<AppDelivery>,
}

/// A piece of a request to a dependency.
pub(super) struct Request<'a> {
    pub(super) bytes: &'a [u8],
    /// Whether it is the first piece.
    pub(super) is_new: bool,
    pub(super) is_http: bool,
}

/// What happens to a piece of a request or a response.
pub(super) enum CallTreatment {
    Pass,
    /// The fate is set if it is worth recording.
    Hold(Cue, Option<CallFate>),
    Fail,
}

pub(crate) struct ServiceFaults {
    instances: Arc<Instances>,
    state: Mutex<State>,
    /// How long the work of a message takes longer. It depends on `ack_wait`, so calls wait until that is known.
    delay: watch::Sender<Option<Duration>>,
    /// Closes all connections to dependencies.
    resets: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    fault: Option<Fault>,
    has_delivery: bool,
    /// Since the first delivery of the drill.
    calls: u64,
    responses: u64,
}

struct Fault {
    plan: Plan,
    hit: watch::Sender<Option<Hit>>,
    consumer: Option<AppConsumer>,
    deliveries: u64,
    calls: u64,
    failed_calls: u64,
    /// Whether nothing that the service sends arrives any more. SIGSTOP does not reach a container.
    is_cut_off: bool,
    poison: Poison,
}

impl Fault {
    fn has_hit(&self) -> bool {
        self.hit.borrow().is_some()
    }

    /// Returns whether it is the first time.
    fn strike(&self) -> bool {
        let is_first = !self.has_hit();
        if is_first {
            self.hit.send_replace(Some(Hit {
                consumer: self.consumer.clone(),
                poisoned: self.poison.victim.clone(),
            }));
        }
        is_first
    }
}

impl ServiceFaults {
    pub(super) fn new(instances: Arc<Instances>) -> Self {
        Self {
            instances,
            state: Mutex::default(),
            delay: watch::Sender::default(),
            resets: watch::Sender::default(),
        }
    }

    /// The receiver is closed when the fault ends.
    pub(crate) fn begin(&self, plan: Plan) -> watch::Receiver<Option<Hit>> {
        let (hit, receiver) = watch::channel(None);
        self.delay.send_replace(None);
        self.state.lock().fault = Some(Fault {
            plan,
            hit,
            consumer: None,
            deliveries: 0,
            calls: 0,
            failed_calls: 0,
            is_cut_off: false,
            poison: Poison::default(),
        });
        receiver
    }

    pub(crate) fn end(&self) {
        self.state.lock().fault = None;
        self.set_delay(Duration::ZERO);
    }

    pub(crate) fn set_delay(&self, delay: Duration) {
        self.delay.send_replace(Some(delay));
    }

    /// Freezes the service, and lets nothing of it arrive until the fault ends.
    pub(crate) fn cut_off(&self) {
        if let Some(fault) = &mut self.state.lock().fault {
            self.freeze(fault);
        }
    }

    pub(crate) fn close_dependencies(&self) {
        self.resets.send_replace(());
    }

    pub(super) fn resets(&self) -> watch::Receiver<()> {
        self.resets.subscribe()
    }

    pub(super) fn is_active(&self) -> bool {
        self.state.lock().fault.is_some()
    }

    pub(crate) fn calls(&self) -> u64 {
        self.state.lock().calls
    }

    fn freeze(&self, fault: &mut Fault) {
        fault.is_cut_off = true;
        self.instances.freeze();
    }

    /// Follows what the service has received and sent.
    pub(super) fn observe(&self, event: &AppEvent) {
        if let AppEvent::Delivered(_) = event {
            self.state.lock().has_delivery = true;
        } else if let AppEvent::Acked(ack) = event
            && !ack.is_progress
        {
            let state = &mut *self.state.lock();
            state.responses += 1;
            if let Some(fault) = state.fault.as_mut().filter(|fault| fault.failed_calls > 0) {
                fault.failed_calls = MAX_FAILED_CALLS;
            }
        }
    }

    /// Returns nothing if the fault leaves a message alone.
    pub(super) fn treat_message(
        &self,
        candidate: &Candidate,
        message: &Message<'_>,
    ) -> Option<Treatment> {
        let mut state = self.state.lock();
        let fault = state.fault.as_mut()?;
        if fault.is_cut_off {
            let is_outgoing = matches!(
                candidate.kind,
                MessageKind::Publish | MessageKind::WorkerAcknowledgement
            );
            return is_outgoing.then_some(Treatment::Drop);
        }
        if let Some(delivery) = &candidate.delivery {
            fault.deliveries += 1;
            fault.consumer = Some(delivery.consumer.clone());
            if fault.plan == Plan::Poison {
                fault.poison.add(delivery, message);
            }
        }
        let crash = match (fault.plan, candidate.kind) {
            (Plan::Crash(CrashPoint::AfterDelivery), MessageKind::Delivery)
            | (Plan::Crash(CrashPoint::AfterPublish), MessageKind::Acknowledgement)
            | (Plan::Crash(CrashPoint::AfterAcknowledgement), MessageKind::WorkerAcknowledgement) => {
                Treatment::Pass
            }
            (
                Plan::Crash(CrashPoint::BeforeAcknowledgement),
                MessageKind::WorkerAcknowledgement,
            ) => Treatment::Drop,
            (Plan::SlowWork { deliveries }, MessageKind::Delivery)
                if fault.deliveries >= deliveries =>
            {
                fault.strike();
                return None;
            }
            _ => return None,
        };
        self.freeze(fault);
        fault.strike();
        Some(crash)
    }

    pub(super) fn treat_request(&self, request: &Request<'_>) -> CallTreatment {
        let is_new = request.is_new;
        let state = &mut *self.state.lock();
        state.calls += u64::from(is_new && state.has_delivery);
        let Some(fault) = &mut state.fault else {
            return CallTreatment::Pass;
        };
        fault.calls += u64::from(is_new && fault.deliveries > 0);
        match fault.plan {
            _ if fault.is_cut_off => CallTreatment::Hold(for_ever(), None),
            Plan::Crash(CrashPoint::BeforeCall(call)) if fault.calls >= call => {
                CallTreatment::Hold(
                    for_ever(),
                    fault.strike().then_some(CallFate::RequestWithheld),
                )
            }
            Plan::SlowWork { .. }
                if is_new && fault.deliveries > 0 && state.responses >= MEASURED_MESSAGES =>
            {
                let calls_of_message =
                    (state.calls.saturating_sub(1) + state.responses / 2) / state.responses;
                CallTreatment::Hold(self.wait_share(calls_of_message), None)
            }
            Plan::FailedWork { call }
                if fault.calls >= call && fault.failed_calls < MAX_FAILED_CALLS =>
            {
                // No library hides a status of HTTP.
                fault.failed_calls += if request.is_http { MAX_FAILED_CALLS } else { 1 };
                fault.strike();
                CallTreatment::Fail
            }
            Plan::Poison if fault.poison.is_in(request.bytes) => {
                fault.strike();
                CallTreatment::Fail
            }
            Plan::Crash(_)
            | Plan::SlowWork { .. }
            | Plan::SlowJob { .. }
            | Plan::FailedWork { .. }
            | Plan::Poison => CallTreatment::Pass,
        }
    }

    pub(super) fn treat_response(&self) -> CallTreatment {
        let mut state = self.state.lock();
        let Some(fault) = &mut state.fault else {
            return CallTreatment::Pass;
        };
        match fault.plan {
            Plan::Crash(CrashPoint::AfterCall(call)) if fault.calls >= call => {
                self.freeze(fault);
                CallTreatment::Hold(
                    for_ever(),
                    fault.strike().then_some(CallFate::ResponseWithheld),
                )
            }
            Plan::SlowJob { call } if fault.calls >= call && fault.strike() => {
                CallTreatment::Hold(self.wait_share(1), Some(CallFate::Delayed))
            }
            Plan::Crash(_)
            | Plan::SlowWork { .. }
            | Plan::SlowJob { .. }
            | Plan::FailedWork { .. }
            | Plan::Poison => CallTreatment::Pass,
        }
    }

    /// Waits for the part of the delay that falls to one of several calls.
    fn wait_share(&self, calls: u64) -> Cue {
        let mut delay = self.delay.subscribe();
        Box::pin(async move {
            let known = delay
                .wait_for(Option::is_some)
                .await
                .ok()
                .and_then(|delay| *delay);
            pause_for(known.unwrap_or_default() / u32::try_from(calls.max(1)).unwrap_or(u32::MAX))
                .await;
        })
    }
}

fn for_ever() -> Cue {
    Box::pin(std::future::pending())
}
