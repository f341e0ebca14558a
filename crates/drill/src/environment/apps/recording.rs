//! Records the traffic of an application in the history.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::mem::discriminant;
use std::sync::Arc;

use lifeboat_harness::{Cue, Direction, LoginProblem, Passage, Tap};
use lifeboat_model::internal::Digest;
use parking_lot::Mutex;

use super::client_faults::{ClientFaults, Owner};
use super::held_messages::HeldMessages;
use super::instances::Instances;
use super::login::{explain, is_refusal};
use super::service_faults::ServiceFaults;
use crate::checker::Activity;
use crate::history::{
    AccountFact, AppConsumer, AppEvent, Event, HistoryWriter, PublishOutcome, SENDER, ServiceFact,
};
use crate::interception::Interceptor;
use crate::traffic::{Contents, Requests, Session};
use lifeboat_spec::internal::{AppSpec, StreamSpec};

/// The most events of an application's traffic. Checkers keep the whole history in memory.
const MAX_EVENTS: u64 = 3_000_000;

/// The streams, with their consumers, that an application is not entitled to change.
///
/// What an application purges, deletes or edits counts as intended. An operator who purges ORDERS during a recovery has
/// lost its messages, so such a request stays out of the history, like that of a script.
#[derive(Default)]
pub(crate) struct Declarations(BTreeMap<String, BTreeSet<String>>);

impl Declarations {
    pub(crate) fn of(streams: &[StreamSpec]) -> Self {
        let entry = |stream: &StreamSpec| {
            (
                stream.name.clone(),
                stream.all_consumers().cloned().collect(),
            )
        };
        Self(streams.iter().map(entry).collect())
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events change no stream or consumer"
    )]
    fn are_changed_by(&self, event: &AppEvent) -> bool {
        match event {
            // A rollup is the effect of a publish.
            AppEvent::Removed(removal) => {
                !removal.is_rollup && self.0.contains_key(&removal.stream)
            }
            AppEvent::StreamConfigured { stream, .. } => self.0.contains_key(stream),
            AppEvent::ConsumerFound(consumer, rules) => rules.is_requested && self.has(consumer),
            AppEvent::ConsumerDeleted(consumer) => self.has(consumer),
            AppEvent::ConsumerReset(reset) => self.has(&reset.consumer),
            _ => false,
        }
    }

    fn has(&self, consumer: &AppConsumer) -> bool {
        let consumers = self.0.get(&consumer.stream);
        consumers.is_some_and(|names| names.contains(&consumer.name))
    }
}

/// What the applications of a drill share.
#[derive(Clone)]
pub(crate) struct Wiring {
    pub(super) history: Arc<HistoryWriter>,
    pub(super) faults: Arc<ClientFaults>,
    /// Whether the work of the applications decides the result.
    pub(super) checks_delivery: bool,
}

/// What the connections of an application share.
pub(super) struct Recording {
    spec: AppSpec,
    declarations: Declarations,
    history: Arc<HistoryWriter>,
    faults: Arc<ClientFaults>,
    pub(super) service_faults: ServiceFaults,
    pub(super) instances: Arc<Instances>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    requests: Requests,
    activity: Activity,
    outcomes: Outcomes,
    /// Empty unless the work of the applications decides the result.
    held: HeldMessages,
    events: u64,
    open_taps: usize,
    /// Why connections were not logged in, each cause once.
    login_problems: Vec<LoginProblem>,
}

/// Shows which failed publishes have succeeded at a later attempt.
#[derive(Default)]
struct Outcomes {
    acknowledged: HashSet<Digest>,
    /// The payload of the last publish that was rejected, and when it was sent.
    last_rejected: Option<(Digest, u64)>,
}

impl Outcomes {
    fn add(&mut self, event: &AppEvent) {
        let AppEvent::Published(publish) = event else {
            return;
        };
        match publish.outcome {
            PublishOutcome::Acknowledged(_) => drop(self.acknowledged.insert(publish.payload)),
            PublishOutcome::Rejected { .. } => {
                self.last_rejected = Some((publish.payload, publish.sent_at_us))
            }
            PublishOutcome::Unknown { .. } => {}
        }
    }
}

impl Recording {
    pub(super) fn new(spec: &AppSpec, declarations: Declarations, wiring: Wiring) -> Arc<Self> {
        let instances = Arc::default();
        let mut state = State::default();
        state.requests.contents = wiring.checks_delivery.then(Contents::default);
        Arc::new(Self {
            spec: spec.clone(),
            declarations,
            history: wiring.history,
            faults: wiring.faults,
            service_faults: ServiceFaults::new(Arc::clone(&instances)),
            instances,
            state: Mutex::new(state),
        })
    }

    pub(super) fn tap(self: &Arc<Self>) -> Box<dyn Tap> {
        self.state.lock().open_taps += 1;
        Box::new(Connection {
            recording: Arc::clone(self),
            instance: self.instances.newest(),
            session: Session::default(),
            interceptor: Interceptor::default(),
        })
    }

    pub(super) fn record(&self, what: AppEvent) {
        let state = &mut *self.state.lock();
        state.held.add(self.history.now_us(), &what);
        self.write(&mut state.activity, what);
    }

    pub(super) fn record_fact(&self, fact: ServiceFact) {
        let fact = AccountFact::Service(fact);
        self.history.record(Event::Account { fact });
    }

    pub(super) fn set_back(&self) {
        self.state.lock().held.set_back(self.history.now_us());
    }

    pub(super) fn activity<T>(&self, read: impl FnOnce(&Activity) -> T) -> T {
        read(&self.state.lock().activity)
    }

    pub(super) fn requests<T>(&self, read: impl FnOnce(&Requests) -> T) -> T {
        read(&self.state.lock().requests)
    }

    pub(super) fn held_messages<T>(&self, read: impl FnOnce(&HeldMessages) -> T) -> T {
        read(&self.state.lock().held)
    }

    /// When the newest publish was sent whose payload no stream has acknowledged yet.
    pub(super) fn last_unsettled_publish_us(&self) -> Option<u64> {
        let state = self.state.lock();
        let open = state
            .requests
            .open_publishes()
            .filter(|publish| self.is_for_stream(&publish.subject));
        open.map(|publish| (publish.payload, publish.sent_at_us))
            .chain(state.outcomes.last_rejected)
            .filter_map(|(payload, sent_at_us)| {
                (!state.outcomes.acknowledged.contains(&payload)).then_some(sent_at_us)
            })
            .max()
    }

    fn is_for_stream(&self, subject: &str) -> bool {
        self.faults
            .targets(|targets| targets.stream_of(subject).is_some())
    }

    /// Whether a connection is open, even without a login.
    pub(super) fn has_open_taps(&self) -> bool {
        self.state.lock().open_taps > 0
    }

    /// Describes why a connection was not logged in, unless the history has a cause already.
    pub(super) fn login_hint(&self) -> Option<String> {
        let problems = &self.state.lock().login_problems;
        let clearest = (problems.iter()).min_by_key(|one| **one == LoginProblem::Abandoned);
        let clearest = clearest.filter(|_| !problems.iter().any(is_refusal));
        clearest.map(|problem| explain(problem, &self.spec))
    }

    fn add_login_problem(&self, problem: &LoginProblem) {
        let state = &mut *self.state.lock();
        let mut known = state.login_problems.iter();
        if known.any(|known| discriminant(known) == discriminant(problem)) {
            return;
        }
        state.login_problems.push(problem.clone());
        if is_refusal(problem) {
            let cause = explain(problem, &self.spec);
            let reason = format!("a connection could not be followed: {cause}");
            self.write(&mut state.activity, AppEvent::Unrecorded { reason });
        }
    }

    /// Records the requests that have no response, after the last connection has ended.
    pub(super) fn finish(&self) {
        self.follow(|requests, sink| requests.give_up_until(u64::MAX, sink));
    }

    fn write(&self, activity: &mut Activity, what: AppEvent) {
        activity.add(self.history.now_us(), &what);
        self.faults.targets(|targets| targets.add(&what));
        let app = self.spec.name.clone();
        self.history.record(Event::App { app, what });
    }

    fn follow(&self, read: impl FnOnce(&mut Requests, &mut dyn FnMut(AppEvent))) {
        let State {
            requests,
            activity,
            outcomes,
            held,
            events,
            ..
        } = &mut *self.state.lock();
        let checks_delivery = requests.contents.is_some();
        read(requests, &mut |what| {
            let is_for_clients =
                matches!(&what, AppEvent::Sent(publish) if !self.is_for_stream(&publish.subject));
            if is_for_clients || self.declarations.are_changed_by(&what) {
                return;
            }
            self.service_faults.observe(&what);
            if checks_delivery {
                held.add(self.history.now_us(), &what);
            }
            *events += 1;
            if *events <= MAX_EVENTS {
                outcomes.add(&what);
                return self.write(activity, what);
            }
            // The drill still has to see whether the application works.
            activity.add(self.history.now_us(), &what);
            if *events == MAX_EVENTS + 1 {
                let reason = format!(
                    "only its first {MAX_EVENTS} publishes, deliveries and acknowledgements were recorded; lower its rate"
                );
                self.write(activity, AppEvent::Unrecorded { reason });
            }
        });
    }
}

struct Connection {
    recording: Arc<Recording>,
    instance: Option<u32>,
    session: Session,
    interceptor: Interceptor,
}

impl Tap for Connection {
    fn client_sent(&mut self, bytes: &[u8]) {
        let now_us = self.recording.history.now_us();
        (self.recording).follow(|requests, sink| self.session.send(now_us, bytes, requests, sink));
    }

    fn client_receives(&mut self, bytes: &[u8]) {
        self.recording.follow(|requests, sink| {
            self.session.receive(bytes, requests, &mut |mut event| {
                if let AppEvent::Delivered(delivery) = &mut event {
                    delivery.instance = self.instance;
                }
                sink(event);
            });
        });
    }

    fn login_failed(&mut self, problem: &LoginProblem) {
        self.recording.add_login_problem(problem);
    }

    fn intercept(&mut self, direction: Direction, bytes: &[u8]) -> Option<Vec<Passage>> {
        let recording = &*self.recording;
        let owner = Owner {
            name: &recording.spec.name,
            faults: &recording.service_faults,
            record: &|event| recording.history.record(event),
        };
        recording
            .faults
            .intercept(&mut self.interceptor, direction, bytes, owner)
    }

    fn admission(&mut self) -> Cue {
        if self.recording.spec.name == SENDER {
            return Box::pin(std::future::ready(()));
        }
        self.recording.faults.admission()
    }

    fn disconnection(&mut self) -> Cue {
        if self.recording.spec.name == SENDER {
            return Box::pin(std::future::pending());
        }
        self.recording.faults.disconnection()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.recording.follow(|_, sink| self.session.close(sink));
        self.recording.state.lock().open_taps -= 1;
    }
}
