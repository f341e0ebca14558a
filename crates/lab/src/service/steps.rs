//! The steps with which each fault meets the orders of a service.

use std::time::Duration;

use lifeboat_check::history::{AccountFact, Event, ServiceFact, TimedEvent};
use lifeboat_spec::internal::{Fault, OrderTemplate};
use serde_json::{Map, Value, json};

use super::batch::Batch;
use super::description::{Orders, Service};
use super::drills::ServiceDrill;
use super::profile::Profile;

/// Before the first fault, and again after each one.
const FEW_ORDERS: u64 = 5;
const ORDERS_OF_FAULT: u64 = 20;
const BACKLOG_ORDERS: std::ops::RangeInclusive<u64> = 20..=400;
/// Without its dependencies slowed, a service gets about this much work as a backlog.
const BACKLOG_TIME: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(5)..=Duration::from_secs(45);
/// A slowed worker does up to 35 orders before the second instance starts, and more until that has connected.
/// Only that instance can get the expired messages of a batch, so the backlog has to last longer.
const ORDERS_OF_SLOW_WORK: u64 = 150;
const SHORT_OUTAGE: Duration = Duration::from_secs(3);
/// The faults of servers and connections hit in the middle of such orders.
const SHORT_PAUSE: Duration = Duration::from_millis(10);
const PAUSE_DURING_OUTAGE: Duration = Duration::from_millis(200);
const DRIVEN_WITHIN: Duration = Duration::from_mins(2);

/// How orders arrive.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    /// No fault has happened, so the service has to accept each.
    Calm,
    Burst,
    Steady,
    /// They keep arriving, also while earlier ones wait.
    Independent,
}

/// Writes the steps of a service.
struct Steps<'s> {
    service: &'s Service,
    profile: &'s Profile,
    list: Vec<Value>,
}

impl Service {
    /// A service with an interface of its own usually has a fixed port for it, or an outbox that all instances share.
    pub fn runs_alone(&self, profile: &Profile) -> bool {
        self.port.is_some() || self.has_interface(profile)
    }

    fn has_interface(&self, profile: &Profile) -> bool {
        matches!(self.orders, Orders::Driven(_)) && !profile.driver_publishes
    }

    /// Returns the steps of each fault. The first and the last fault also have those of the whole run.
    pub fn sections(&self, batch: &Batch, profile: &Profile) -> Vec<Vec<Value>> {
        let mut steps = Steps {
            service: self,
            profile,
            list: Vec::new(),
        };
        steps.place(FEW_ORDERS, Pace::Calm);
        steps.wait();
        let sections = batch.faults.iter().map(|&drill| {
            steps.add_faults(drill);
            steps.place(
                FEW_ORDERS,
                if drill == ServiceDrill::NoFault {
                    Pace::Calm
                } else {
                    Pace::Burst
                },
            );
            steps.wait();
            std::mem::take(&mut steps.list)
        });
        let mut sections: Vec<_> = sections.collect();
        if let Some((last, work)) = sections.last_mut().zip(self.work.as_ref()) {
            last.push(json!({ "report_work": { "command": work } }));
        }
        sections
    }

    /// Counts the orders that the service has accepted during each fault of a run.
    pub fn count_orders(
        &self,
        batch: &Batch,
        profile: &Profile,
        history: &[TimedEvent],
    ) -> Vec<u64> {
        let sections = self.sections(batch, profile);
        let faults = sections.iter().enumerate();
        let mut fault_of_steps =
            faults.flat_map(|(fault, steps)| std::iter::repeat_n(fault, steps.len()));
        let mut orders = vec![0; sections.len()];
        let mut fault = 0;
        for timed in history {
            if let Event::StepStarted { .. } = timed.event {
                fault = fault_of_steps.next().unwrap_or(fault);
            } else if let Event::Account {
                fact: AccountFact::Service(ServiceFact::Accepted { items }),
            } = &timed.event
            {
                orders[fault] += items.len() as u64;
            }
        }
        orders
    }
}

impl Steps<'_> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other drills are one standard fault"
    )]
    fn add_faults(&mut self, drill: ServiceDrill) {
        let fault = json!({ "fault": drill.name() });
        match drill {
            ServiceDrill::NoFault => {}
            ServiceDrill::Crash => self.crash(),
            ServiceDrill::FailedWork => {
                self.hit_each_call(Fault::FailedCall);
                self.hit_each_call(Fault::FailedWork);
                self.hit_each_call(Fault::LostResponse);
                // Only later orders can overtake one that has failed.
                if self.service.is_ordered && self.profile.has_worker {
                    self.during(fault, FEW_ORDERS, Pace::Burst);
                }
            }
            ServiceDrill::SlowJob => self.hit_each_call(Fault::SlowJob),
            ServiceDrill::DependencyOutage => {
                for dependency in self.profile.used_dependencies() {
                    let fault =
                        json!({ "fault": Fault::DependencyOutage, "dependency": dependency });
                    self.during(fault, FEW_ORDERS, Pace::Burst);
                    self.wait();
                }
            }
            ServiceDrill::Backlog => self.during(fault, self.backlog_orders(), Pace::Burst),
            ServiceDrill::Disconnect => {
                self.during(fault, ORDERS_OF_FAULT, Pace::Steady);
                // A worker that was busy has lost no pull request, so it is disconnected again while it waits.
                if self.profile.has_worker && !self.profile.connects_on_demand {
                    self.wait();
                    self.list.push(json!({ "disconnect_clients": {} }));
                }
            }
            ServiceDrill::ShortOutage => self.refuse_connections(SHORT_OUTAGE),
            ServiceDrill::Outage => self.refuse_connections(self.service.outage),
            ServiceDrill::MalformedMessage => self.during(fault, ORDERS_OF_FAULT, Pace::Steady),
            _ if drill >= ServiceDrill::Delay => self.during(fault, ORDERS_OF_FAULT, Pace::Steady),
            _ => self.during(fault, ORDERS_OF_FAULT, Pace::Burst),
        }
    }

    /// Each crash gets a new order, because it uses up a delivery.
    fn crash(&mut self) {
        let profile = self.profile;
        if profile.has_worker {
            self.crash_at(Fault::CrashAfterDelivery, 1);
        }
        if profile.used_dependencies().next().is_some() {
            self.hit_each_call(Fault::CrashBeforeCall);
            self.hit_each_call(Fault::CrashAfterCall);
        }
        // Only some orders can lead to a publish.
        if profile.forwards {
            self.crash_at(Fault::CrashAfterPublish, ORDERS_OF_FAULT);
        }
        if profile.acknowledges {
            self.crash_at(Fault::CrashBeforeAcknowledgement, 1);
            self.crash_at(Fault::CrashAfterAcknowledgement, 1);
        }
    }

    fn crash_at(&mut self, fault: Fault, orders: u64) {
        self.during(json!({ "fault": fault }), orders, Pace::Burst);
        self.wait();
    }

    fn refuse_connections(&mut self, length: Duration) {
        let fault = json!({ "fault": Fault::Outage, "for": time(length) });
        let has_interface = self.service.has_interface(self.profile);
        self.during(
            fault,
            ORDERS_OF_FAULT,
            if has_interface {
                Pace::Independent
            } else {
                Pace::Steady
            },
        );
    }

    fn hit_each_call(&mut self, fault: Fault) {
        match &self.service.orders {
            Orders::Sent(templates) => self.list.extend(templates.iter().map(|template| {
                let (subject, payload) = (template.subject(), template.payload());
                json!({ "each_call": { "fault": fault, "subject": subject, "payload": payload } })
            })),
            Orders::Driven(command) => self
                .list
                .push(json!({ "each_call": { "fault": fault, "command": command } })),
        }
    }

    fn during(&mut self, fault: Value, orders: u64, pace: Pace) {
        self.list
            .push(Map::from_iter([(String::from("begin_fault"), fault)]).into());
        self.place(orders, pace);
        self.list.push(json!({ "end_fault": {} }));
    }

    fn wait(&mut self) {
        self.list
            .push(json!({ "wait_consumed": { "idle": self.service.idle.map(time) } }));
    }

    fn place(&mut self, orders: u64, pace: Pace) {
        match &self.service.orders {
            Orders::Sent(templates) => {
                let every = (pace == Pace::Steady).then(|| time(SHORT_PAUSE));
                let step = |template: &OrderTemplate| {
                    let (subject, payload) = (template.subject(), template.payload());
                    json!({ "send": { "subject": subject, "payload": payload, "orders": orders, "every": every } })
                };
                self.list.extend(templates.iter().map(step));
            }
            Orders::Driven(command) => self.list.push(json!({ "drive": {
                "command": command,
                "orders": orders,
                "every": (pace == Pace::Independent).then(|| time(PAUSE_DURING_OUTAGE)),
                "accepts_all": (pace == Pace::Calm).then_some(true),
                "within": time(DRIVEN_WITHIN + self.service.outage),
            } })),
        }
    }

    fn backlog_orders(&self) -> u64 {
        let (shortest, longest) = BACKLOG_TIME.into_inner();
        let orders = if self.service.dependencies.is_empty() {
            self.orders_within((self.profile.ack_wait * 3 / 2).clamp(shortest, longest))
        } else {
            let least = ORDERS_OF_SLOW_WORK.min(self.orders_within(longest));
            self.orders_within(shortest).max(least)
        };
        orders.clamp(*BACKLOG_ORDERS.start(), *BACKLOG_ORDERS.end())
    }

    /// How many orders the service does in that time without a fault.
    fn orders_within(&self, time: Duration) -> u64 {
        let orders = time.as_millis() / self.profile.time_of_message.as_millis().max(1);
        u64::try_from(orders).unwrap_or(u64::MAX)
    }
}

fn time(duration: Duration) -> String {
    humantime::format_duration(duration).to_string()
}
