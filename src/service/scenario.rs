//! Writes the scenario of each drill of a service.

use std::time::Duration;

use lifeboat_drill::Fault;
use toml::Value;

use super::description::{Orders, Service};
use super::drills::ServiceDrill;
use super::profile::Profile;
use crate::spec::OrderTemplate;

/// Before the fault, and again after it.
const FEW_ORDERS: u64 = 5;
const ORDERS_OF_FAULT: u64 = 20;
/// A crash or a failure gets new orders, because it uses up one delivery of each.
const ORDERS_OF_ROUND: u64 = 3;
/// Later calls for one message get no round of their own.
const MAX_CALLS: u64 = 8;
/// Slow jobs get rounds until their `ack_wait`s add up to this.
const SLOW_JOBS_TIME: Duration = Duration::from_secs(20);
const BACKLOG_ORDERS: std::ops::RangeInclusive<u64> = 20..=400;
/// Without its dependencies slowed, a service gets about this much work as a backlog.
const BACKLOG_TIME: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(5)..=Duration::from_secs(45);

/// One fault of a drill, with its own orders.
struct Round {
    fault: String,
    call: Option<u64>,
    orders: u64,
}

impl Service {
    /// A service with an interface of its own usually has a fixed port for it, or an outbox that all instances share.
    pub(crate) fn runs_alone(&self, profile: &Profile) -> bool {
        let has_interface = matches!(self.orders, Orders::Driven(_)) && !profile.driver_publishes;
        self.port.is_some() || has_interface
    }

    pub(crate) fn scenario(&self, drill: ServiceDrill, profile: &Profile) -> String {
        let mut head = vec![
            format!("name = {}", text(drill.name())),
            format!(
                "about = {}",
                text(&format!(
                    "The service does the work of each order, with the fault {}.",
                    drill.name()
                ))
            ),
            format!("directory = {}", text(&self.directory)),
        ];
        head.extend(
            (!self.definitions.is_empty())
                .then(|| format!("definitions = {}", list(&self.definitions))),
        );
        let steps = Vec::from_iter(
            self.steps(drill, profile)
                .iter()
                .map(|step| format!("    {{ {step} }},\n")),
        );
        head.push(format!("step = [\n{}]", steps.concat()));
        let mut tables = vec![
            head.join("\n"),
            format!("[cluster]\nnodes = {}", self.nodes),
            String::from("[workload]\nrate = 0"),
        ];
        let read = self
            .streams
            .iter()
            .filter(|stream| !stream.consumers.is_empty());
        tables.extend(read.map(|stream| {
            format!(
                "[[stream]]\nname = {}\nexternal_consumers = {}",
                text(&stream.name),
                list(&stream.consumers)
            )
        }));
        tables.extend([self.app_table(), self.expect_table(drill)]);
        tables.join("\n\n") + "\n"
    }

    fn app_table(&self) -> String {
        let mut lines = vec![format!(
            "[[app]]\nname = {}\ncommand = {}\npublishes = false\nconsumes = false",
            text(Self::APP),
            text(&self.command)
        )];
        let dependencies = self
            .dependencies
            .iter()
            .map(|dependency| format!("{} = {}", dependency.name, text(&dependency.address)));
        lines.extend((!self.dependencies.is_empty()).then(|| {
            format!(
                "dependencies = {{ {} }}",
                Vec::from_iter(dependencies).join(", ")
            )
        }));
        lines.extend(self.port.map(|port| format!("port = {port}")));
        lines.extend(
            self.kill
                .as_ref()
                .map(|kill| format!("kill = {}", text(kill))),
        );
        lines.extend(self.restarts.then(|| String::from("restarts = true")));
        lines.extend(
            self.allows_other_users
                .then(|| String::from("allow_other_users = true")),
        );
        lines.join("\n")
    }

    fn expect_table(&self, drill: ServiceDrill) -> String {
        let delivery = if self.is_exactly_once {
            "exactly-once"
        } else {
            "at-least-once"
        };
        let mut lines = vec![format!(
            "[expect]\nlost = \"nothing\"\ndelivery = \"{delivery}\"\nmin_acknowledged = 1"
        )];
        lines.extend(self.is_ordered.then(|| String::from("ordered = true")));
        // A new consumer starts from the beginning.
        lines.extend(
            (drill == ServiceDrill::DeletedConsumer).then(|| String::from("repeats = \"any\"")),
        );
        lines.join("\n")
    }

    fn steps(&self, drill: ServiceDrill, profile: &Profile) -> Vec<String> {
        let idle = self
            .idle
            .map_or_else(String::new, |idle| format!(" idle = {} ", time(idle)));
        let wait = format!("wait_consumed = {{{idle}}}");
        let mut steps = self.place(FEW_ORDERS, drill);
        steps.push(wait.clone());
        for Round {
            fault,
            call,
            orders,
        } in self.rounds(drill, profile)
        {
            let mut fields = vec![format!("fault = {}", text(&fault))];
            fields.extend(call.map(|call| format!("call = {call}")));
            fields.extend(
                (drill == ServiceDrill::Outage).then(|| format!("for = {}", time(self.outage))),
            );
            steps.push(format!("begin_fault = {{ {} }}", fields.join(", ")));
            steps.extend(self.place(orders, drill));
            steps.push(String::from("end_fault = {}"));
            let leaves_work = [ServiceDrill::Crash, ServiceDrill::SlowJob].contains(&drill);
            steps.extend(leaves_work.then(|| wait.clone()));
        }
        steps.extend(self.place(FEW_ORDERS, ServiceDrill::NoFault));
        steps.push(wait);
        steps.extend(
            self.work
                .as_ref()
                .map(|work| format!("report_work = {{ command = {} }}", text(work))),
        );
        steps
    }

    fn place(&self, orders: u64, drill: ServiceDrill) -> Vec<String> {
        match &self.orders {
            Orders::Sent(templates) => {
                // The faults of servers and connections hit in the middle of the orders.
                let every = if drill >= ServiceDrill::Delay {
                    ", every = \"10ms\""
                } else {
                    ""
                };
                let step = |template: &OrderTemplate| {
                    let (subject, payload) = (text(template.subject()), text(template.payload()));
                    format!(
                        "send = {{ subject = {subject}, payload = {payload}, orders = {orders}{every} }}"
                    )
                };
                templates.iter().map(step).collect()
            }
            Orders::Driven(command) => {
                let within = Duration::from_secs(120)
                    + if drill == ServiceDrill::Outage {
                        self.outage
                    } else {
                        Duration::ZERO
                    };
                vec![format!(
                    "drive = {{ command = {}, orders = {orders}, within = {} }}",
                    text(command),
                    time(within)
                )]
            }
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other drills have one round"
    )]
    fn rounds(&self, drill: ServiceDrill, profile: &Profile) -> Vec<Round> {
        let single = |orders| {
            vec![Round {
                fault: drill.name().to_owned(),
                call: None,
                orders,
            }]
        };
        match drill {
            ServiceDrill::NoFault => Vec::new(),
            ServiceDrill::Crash => crashes(profile),
            ServiceDrill::FailedWork => each_call(Fault::FailedWork, profile).collect(),
            ServiceDrill::SlowJob => slow_jobs(profile),
            ServiceDrill::Backlog => single(self.backlog_orders(profile)),
            _ => single(ORDERS_OF_FAULT),
        }
    }

    fn backlog_orders(&self, profile: &Profile) -> u64 {
        let mut time = *BACKLOG_TIME.start();
        if self.dependencies.is_empty() {
            time = (profile.ack_wait * 3 / 2).clamp(time, *BACKLOG_TIME.end());
        }
        let orders = time.as_millis() / profile.time_of_message.as_millis().max(1);
        u64::try_from(orders)
            .unwrap_or(u64::MAX)
            .clamp(*BACKLOG_ORDERS.start(), *BACKLOG_ORDERS.end())
    }
}

impl Round {
    fn new(fault: Fault, call: Option<u64>) -> Self {
        Self {
            fault: fault.to_string(),
            call,
            orders: ORDERS_OF_ROUND,
        }
    }
}

fn each_call(fault: Fault, profile: &Profile) -> impl Iterator<Item = Round> {
    (1..=profile.calls.min(MAX_CALLS)).map(move |call| Round::new(fault, Some(call)))
}

/// Each round outlasts `ack_wait`, so not every call can get one. The most telling call is the one before the last: the worker has
/// then looked for an earlier result, and has not yet written its own.
fn slow_jobs(profile: &Profile) -> Vec<Round> {
    let mut calls = Vec::from_iter((1..=profile.calls.clamp(1, MAX_CALLS)).rev());
    if calls.len() > 1 {
        calls.swap(0, 1);
    }
    let rounds = SLOW_JOBS_TIME.as_secs() / profile.ack_wait.as_secs().max(1);
    calls.truncate(usize::try_from(rounds).unwrap_or(usize::MAX).max(1));
    let round = |call| Round::new(Fault::SlowJob, Some(call));
    calls.into_iter().map(round).collect()
}

/// A crash before one call leaves the dependency as one after the previous call does, so only the last call needs both.
fn crashes(profile: &Profile) -> Vec<Round> {
    let mut rounds = Vec::new();
    if profile.has_worker {
        rounds.push(Round::new(Fault::CrashAfterDelivery, None));
        rounds.extend(each_call(Fault::CrashBeforeCall, profile));
        rounds.extend(each_call(Fault::CrashAfterCall, profile).last());
    }
    if profile.forwards {
        rounds.push(Round::new(Fault::CrashAfterPublish, None));
    }
    if profile.acknowledges {
        rounds.extend(
            [
                Fault::CrashBeforeAcknowledgement,
                Fault::CrashAfterAcknowledgement,
            ]
            .map(|fault| Round::new(fault, None)),
        );
    }
    rounds
}

fn text(value: &str) -> Value {
    Value::from(value)
}

fn list(values: &[String]) -> Value {
    Value::from(values.to_vec())
}

fn time(duration: Duration) -> Value {
    Value::from(humantime::format_duration(duration).to_string())
}
