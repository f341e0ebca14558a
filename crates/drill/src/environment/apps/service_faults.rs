//! Decides what a fault of a service does to each of its messages and calls. `faults::service` does the rest.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lifeboat_harness::Cue;
use lifeboat_wait::pause_for;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::active_fault::{ActiveFault, Failures};
use super::instances::Instances;
use super::order_calls::{Conversation, OrderCalls};
use super::plan::{CrashPoint, Hit, Plan};
use crate::history::{AppDelivery, AppEvent, CallFate, CallFault};
use crate::interception::{Candidate, Treatment};
use lifeboat_archive::internal::protocol::Message;
use lifeboat_spec::internal::MessageKind;

/// The finished messages that show how many calls each one needs.
const MEASURED_MESSAGES: u64 = 3;

/// What happens to a piece of a request or a response.
pub(super) enum CallTreatment {
    Pass,
    /// The fate is set if it is worth recording.
    Hold(Cue, Option<CallFate>),
    Fail,
    LoseResponse,
}

pub(crate) struct ServiceFaults {
    instances: Arc<Instances>,
    state: Mutex<State>,
    /// How long the work of a message takes longer. It depends on `ack_wait`, so calls wait until that is known.
    delay: watch::Sender<Option<Duration>>,
    /// Closes all connections to dependencies.
    resets: watch::Sender<()>,
    /// The dependency that is away.
    absence: watch::Sender<Option<String>>,
}

#[derive(Default)]
struct State {
    fault: Option<ActiveFault>,
    calls: OrderCalls,
    /// The number of calls before the first delivery of the drill.
    calls_before_work: Option<u64>,
    responses: u64,
}

impl ServiceFaults {
    pub(super) fn new(instances: Arc<Instances>) -> Self {
        Self {
            instances,
            state: Mutex::default(),
            delay: watch::Sender::default(),
            resets: watch::Sender::default(),
            absence: watch::Sender::default(),
        }
    }

    /// The receiver is closed when the fault ends.
    pub(crate) fn begin(&self, plan: Plan) -> watch::Receiver<Option<Hit>> {
        let (hit, receiver) = watch::channel(None);
        self.delay.send_replace(None);
        let mut state = self.state.lock();
        state.calls.forget_deliveries();
        state.fault = Some(ActiveFault::new(plan, hit));
        receiver
    }

    pub(crate) fn end(&self) {
        self.state.lock().fault = None;
        self.absence.send_replace(None);
        self.set_delay(Duration::ZERO);
    }

    pub(crate) fn end_unless_hit(&self) {
        if self
            .state
            .lock()
            .fault
            .take_if(|fault| !fault.has_hit())
            .is_some()
        {
            self.end();
        }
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

    /// When a fault closes a connection to a dependency.
    pub(super) fn disconnection(&self, dependency: String) -> Cue {
        let (mut resets, mut absence) = (self.resets.subscribe(), self.absence.subscribe());
        Box::pin(async move {
            tokio::select! {
                _reset = resets.changed() => {}
                _absent = absence.wait_for(|absent| absent.as_ref() == Some(&dependency)) => {}
            }
        })
    }

    pub(super) fn is_active(&self) -> bool {
        self.state.lock().fault.is_some()
    }

    /// Whether the current fault depends on how long the service waits.
    pub(crate) fn depends_on_time(&self) -> bool {
        let state = self.state.lock();
        matches!(
            state.fault.as_ref().map(|fault| &fault.plan),
            Some(Plan::SlowWork { .. } | Plan::Outage { .. } | Plan::Call(..))
        )
    }

    pub(crate) fn is_failing(&self) -> bool {
        let state = self.state.lock();
        state.fault.as_ref().is_some_and(ActiveFault::is_failing)
    }

    pub(crate) fn calls<T>(&self, access: impl FnOnce(&mut OrderCalls) -> T) -> T {
        access(&mut self.state.lock().calls)
    }

    /// The first deliveries of the messages that can't be done while the fault lasts.
    pub(crate) fn poisoned(&self) -> Vec<AppDelivery> {
        let state = self.state.lock();
        state
            .fault
            .as_ref()
            .map(|fault| fault.poison.victims.clone())
            .unwrap_or_default()
    }

    fn freeze(&self, fault: &mut ActiveFault) {
        fault.is_cut_off = true;
        self.instances.freeze();
    }

    /// Follows what the service has received and sent. A response or a redelivery ends the attempt whose calls fail.
    pub(super) fn observe(&self, event: &AppEvent) {
        let state = &mut *self.state.lock();
        let ends_attempt = if let AppEvent::Delivered(delivery) = event {
            state.calls_before_work.get_or_insert(state.calls.count);
            state.calls.add_delivery();
            delivery.attempt > 1
        } else if let AppEvent::Acked(ack) = event
            && !ack.is_progress
        {
            state.responses += 1;
            state.calls.add_response();
            true
        } else {
            false
        };
        if let Some(fault) = state.fault.as_mut().filter(|_| ends_attempt) {
            fault.failures = None;
        }
    }

    /// Returns nothing if the fault leaves a message alone.
    pub(super) fn treat_message(
        &self,
        candidate: &Candidate,
        message: &Message<'_>,
    ) -> Option<Treatment> {
        let State { fault, calls, .. } = &mut *self.state.lock();
        let fault = fault.as_mut()?;
        if fault.is_cut_off {
            let is_outgoing = matches!(
                candidate.kind,
                MessageKind::Publish | MessageKind::WorkerAcknowledgement
            );
            return is_outgoing.then_some(Treatment::Drop);
        }
        if let Some(delivery) = &candidate.delivery {
            fault.add_delivery(delivery, message, calls);
        }
        let Plan::Crash(point) = fault.plan else {
            return None;
        };
        let treatment = match (point, candidate.kind) {
            (CrashPoint::AfterDelivery, MessageKind::Delivery)
            | (CrashPoint::AfterPublish, MessageKind::Acknowledgement)
            | (CrashPoint::AfterAcknowledgement, MessageKind::WorkerAcknowledgement) => {
                Treatment::Pass
            }
            (CrashPoint::BeforeAcknowledgement, MessageKind::WorkerAcknowledgement) => {
                Treatment::Drop
            }
            _ => return None,
        };
        self.freeze(fault);
        fault.strike(Hit::default());
        Some(treatment)
    }

    pub(super) fn treat_request(
        &self,
        conversation: &mut Conversation,
        bytes: &[u8],
    ) -> CallTreatment {
        let state = &mut *self.state.lock();
        let piece = state.calls.add_request_bytes(conversation, bytes);
        let calls_of_message = state.calls_of_message();
        let Some(fault) = &mut state.fault else {
            return CallTreatment::Pass;
        };
        let dependency = &conversation.dependency;
        if fault.is_cut_off {
            return CallTreatment::Hold(for_ever(), None);
        }
        if let Some(failures) = fault
            .failures
            .as_mut()
            .filter(|failures| failures.dependency == *dependency)
        {
            failures.count += 1;
            failures.last_at = Instant::now();
            return CallTreatment::Fail;
        }
        let faults = [
            CallFault::SingleFailure,
            CallFault::LastingFailure,
            CallFault::KillBefore,
        ];
        match (
            fault.strike_call(&piece, &faults, &state.calls),
            &fault.plan,
        ) {
            (Some(CallFault::KillBefore), _) => {
                CallTreatment::Hold(for_ever(), Some(CallFate::RequestWithheld))
            }
            (Some(failure), _) => {
                fault.failures = (failure == CallFault::LastingFailure).then(|| Failures {
                    dependency: dependency.clone(),
                    count: 1,
                    last_at: Instant::now(),
                });
                CallTreatment::Fail
            }
            (None, Plan::Call(CallFault::KillBefore, _)) if fault.has_hit() => {
                CallTreatment::Hold(for_ever(), None)
            }
            (None, Plan::SlowWork { .. })
                if piece.is_first && piece.number > 0 && fault.deliveries > 0 =>
            {
                calls_of_message.map_or(CallTreatment::Pass, |calls| {
                    CallTreatment::Hold(self.wait_share(calls), None)
                })
            }
            (None, Plan::Outage { dependency: aim })
                if !fault.has_hit()
                    && piece.position.is_some()
                    && aim.as_ref().is_none_or(|aim| aim == dependency) =>
            {
                fault.strike(Hit {
                    position: piece.position,
                    ..Hit::default()
                });
                self.absence.send_replace(Some(dependency.clone()));
                CallTreatment::Hold(for_ever(), None)
            }
            (None, Plan::Poison) if fault.poison.is_in(bytes) => {
                fault.strike(Hit::default());
                CallTreatment::Fail
            }
            (None, _) => CallTreatment::Pass,
        }
    }

    pub(super) fn treat_response(
        &self,
        conversation: &mut Conversation,
        bytes: &[u8],
    ) -> CallTreatment {
        let state = &mut *self.state.lock();
        let piece = state.calls.add_response_bytes(conversation, bytes);
        let Some(fault) = &mut state.fault else {
            return CallTreatment::Pass;
        };
        match fault.strike_call(
            &piece,
            &[
                CallFault::LostResponse,
                CallFault::KillAfter,
                CallFault::Slowness,
            ],
            &state.calls,
        ) {
            Some(CallFault::LostResponse) => CallTreatment::LoseResponse,
            Some(CallFault::KillAfter) => {
                self.freeze(fault);
                CallTreatment::Hold(for_ever(), Some(CallFate::ResponseWithheld))
            }
            Some(_) => CallTreatment::Hold(self.wait_share(1), Some(CallFate::Delayed)),
            None if fault.is_cut_off => CallTreatment::Hold(for_ever(), None),
            None => CallTreatment::Pass,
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

impl State {
    /// The average, without the call that has just begun.
    fn calls_of_message(&self) -> Option<u64> {
        let calls = (self.calls.count - self.calls_before_work?).saturating_sub(1);
        (self.responses >= MEASURED_MESSAGES).then(|| (calls + self.responses / 2) / self.responses)
    }
}

fn for_ever() -> Cue {
    Box::pin(std::future::pending())
}
