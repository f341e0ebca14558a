//! Applies faults to the connections of all applications.

use std::time::{Duration, Instant};

use lifeboat_harness::{Cue, Direction, Passage};
use lifeboat_wait::pause_for;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::service_faults::ServiceFaults;
use super::trap::{Aim, Effect, Trap};
use crate::history::{AccountFact, AppEvent, Event, SENDER, ServiceFact};
use crate::interception::{Candidate, Interceptor, Judge, Targets, Treatment};
use lifeboat_archive::internal::protocol::Message;
use lifeboat_spec::internal::{MessageKind, StreamSpec};

#[derive(Default)]
pub(crate) struct ClientFaults(Mutex<State>);

#[derive(Default)]
struct State {
    targets: Targets,
    /// The traps of steps, which last until the drill ends.
    of_steps: Vec<Trap>,
    /// The traps of the current standard fault. The first one has to hit.
    standard: Vec<Trap>,
    /// Whether a worker has asked for a confirmation during that fault.
    has_confirmations: bool,
    /// When the last disconnection began, and how long new connections wait.
    outage: watch::Sender<Option<(Instant, Duration)>>,
    /// Whether new connections are closed at once.
    is_refusing: bool,
    is_holding: watch::Sender<bool>,
}

/// The application that a connection belongs to.
#[derive(Clone, Copy)]
pub(super) struct Owner<'s> {
    pub(super) name: &'s str,
    pub(super) faults: &'s ServiceFaults,
    pub(super) record: &'s dyn Fn(Event),
}

/// Treats the messages of one application.
struct Referee<'s> {
    state: &'s mut State,
    app: Owner<'s>,
}

impl ClientFaults {
    pub(super) fn new(declared: &[StreamSpec]) -> Self {
        let faults = Self::default();
        faults.0.lock().targets = Targets::of(declared);
        faults
    }

    pub(crate) fn targets<T>(&self, access: impl FnOnce(&mut Targets) -> T) -> T {
        access(&mut self.0.lock().targets)
    }

    pub(crate) fn add(&self, aim: Aim, effect: Effect) {
        self.0.lock().of_steps.push(Trap::new(aim, effect));
    }

    /// Ends the faults of steps. Returns a reason for each that has hit nothing.
    pub(crate) fn end(&self) -> Vec<String> {
        let traps = std::mem::take(&mut self.0.lock().of_steps);
        traps.iter().filter_map(Trap::describe_miss).collect()
    }

    pub(crate) fn add_standard(&self, aim: Aim, effect: Effect) {
        self.0.lock().standard.push(Trap::new(aim, effect));
    }

    /// Whether the standard fault has hit all that it can.
    pub(crate) fn has_standard_hit(&self) -> bool {
        let state = self.0.lock();
        let can_hit = |trap: &&Trap| {
            trap.aim.kind != Some(MessageKind::Confirmation) || state.has_confirmations
        };
        state
            .standard
            .iter()
            .filter(can_hit)
            .all(|trap| trap.first_hit.is_some())
    }

    /// Returns a reason if the standard fault has hit nothing.
    pub(crate) fn end_standard(&self) -> Option<String> {
        let mut state = self.0.lock();
        state.has_confirmations = false;
        std::mem::take(&mut state.standard).first()?.describe_miss()
    }

    /// Waits until [`Effect::Hold`] has hit. Returns the stream of that message.
    pub(crate) async fn wait_for_hold(&self) -> Option<String> {
        let mut is_holding = self.0.lock().is_holding.subscribe();
        drop(is_holding.wait_for(|is_holding| *is_holding).await);
        self.0.lock().standard.first()?.first_hit.clone()
    }

    pub(crate) fn release(&self) {
        self.0.lock().is_holding.send_replace(false);
    }

    pub(crate) fn disconnect(&self, outage: Duration, record: &dyn Fn(Event)) {
        self.0.lock().disconnect(outage, record);
    }

    /// Makes each attempt to connect fail, so that clients use up their attempts.
    pub(crate) fn set_refusing(&self, is_refusing: bool) {
        self.0.lock().is_refusing = is_refusing;
    }

    /// See [`lifeboat_harness::Tap::admission`].
    pub(crate) fn admission(&self) -> Cue {
        let outage = *self.0.lock().outage.borrow();
        Box::pin(async move {
            if let Some(rest) =
                outage.and_then(|(start, length)| length.checked_sub(start.elapsed()))
            {
                pause_for(rest).await;
            }
        })
    }

    pub(super) fn disconnection(&self) -> Cue {
        let state = self.0.lock();
        let mut outage = state.outage.subscribe();
        if state.is_refusing {
            outage.mark_changed();
        }
        Box::pin(async move { drop(outage.changed().await) })
    }

    pub(super) fn intercept(
        &self,
        interceptor: &mut Interceptor,
        direction: Direction,
        bytes: &[u8],
        app: Owner<'_>,
    ) -> Option<Vec<Passage>> {
        let state = &mut *self.0.lock();
        interceptor.intercept(direction, bytes, &mut Referee { state, app })
    }
}

impl State {
    fn disconnect(&self, outage: Duration, record: &dyn Fn(Event)) {
        record(Event::Account {
            fact: AccountFact::Service(ServiceFact::Disconnected),
        });
        self.outage.send_replace(Some((Instant::now(), outage)));
    }

    fn hold(&self) -> Treatment {
        let mut is_holding = self.is_holding.subscribe();
        Treatment::Hold(Box::pin(async move {
            drop(is_holding.wait_for(|is_holding| !is_holding).await);
        }))
    }

    /// Every trap counts the message. If several hit, the standard fault applies, or else the oldest step.
    ///
    /// The orders of the drill itself only start the faults of servers, because their sender is not under test.
    fn effect_on(&mut self, candidate: &Candidate, app: &str) -> Option<Effect> {
        let mut effect = None;
        for trap in self.standard.iter_mut().chain(&mut self.of_steps) {
            if (app != SENDER || trap.effect == Effect::Hold) && trap.catches(candidate) {
                effect = effect.or(Some(trap.effect));
            }
        }
        effect
    }
}

impl Judge for Referee<'_> {
    fn is_active(&self) -> bool {
        !self.state.of_steps.is_empty()
            || !self.state.standard.is_empty()
            || self.app.faults.is_active()
    }

    fn targets(&self) -> &Targets {
        &self.state.targets
    }

    fn treat(&mut self, candidate: Candidate, message: &Message<'_>) -> Treatment {
        if let Some(treatment) = self.app.faults.treat_message(&candidate, message) {
            return treatment;
        }
        let state = &mut *self.state;
        state.has_confirmations |= candidate.asks_for_confirmation;
        let Some(effect) = state.effect_on(&candidate, self.app.name) else {
            return match candidate.kind == MessageKind::Publish && *state.is_holding.borrow() {
                true => state.hold(),
                false => Treatment::Pass,
            };
        };
        let text = format!(
            "a fault has hit one {} of {}",
            candidate.kind, candidate.stream
        );
        (self.app.record)(Event::Remark { text });
        if let (Some(delivery), Effect::Drop | Effect::Disconnect(_)) = (candidate.delivery, effect)
        {
            (self.app.record)(Event::App {
                app: self.app.name.to_owned(),
                what: AppEvent::DeliveryDropped(delivery),
            });
        }
        match effect {
            Effect::Drop => Treatment::Drop,
            Effect::Reject => Treatment::Reject,
            Effect::Delay(time) => Treatment::Hold(Box::pin(pause_for(time))),
            Effect::Disconnect(outage) => {
                state.disconnect(outage, self.app.record);
                Treatment::Hold(Box::pin(std::future::pending()))
            }
            Effect::Hold => {
                state.is_holding.send_replace(true);
                state.hold()
            }
        }
    }
}
