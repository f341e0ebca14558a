//! Writes the scenario of each drill of a service.

use std::time::Duration;

use lifeboat_drill::Fault;
use serde_json::{Map, Value, json};

use super::description::{Orders, Service};
use super::drills::ServiceDrill;
use super::profile::Profile;
use crate::scenario::Document;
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
        let name = drill.name();
        let head = json!({
            "name": name,
            "about": format!("The service does the work of each order, with the fault {name}."),
            "directory": self.directory,
            "definitions": (!self.definitions.is_empty()).then_some(&self.definitions),
        });
        let streams: Vec<_> = self
            .streams
            .iter()
            .filter(|stream| !stream.consumers.is_empty())
            .map(|stream| json!({ "name": stream.name, "external_consumers": stream.consumers }))
            .collect();
        let tables = json!({
            "cluster": { "nodes": self.nodes },
            "workload": { "rate": 0 },
            "stream": (!streams.is_empty()).then_some(streams),
            "app": [self.app()],
            "expect": {
                "lost": "nothing",
                "delivery": if self.is_exactly_once { "exactly-once" } else { "at-least-once" },
                "min_acknowledged": 1,
                "ordered": self.is_ordered.then_some(true),
                // A new consumer starts from the beginning.
                "repeats": (drill == ServiceDrill::DeletedConsumer).then_some("any"),
            },
        });
        let mut file = Document::default()
            .fields(&head)
            .list("step", &self.steps(drill, profile))
            .tables(&tables);
        // The command reports that gap once, after it has tried all faults.
        if self.is_exactly_once && self.work.is_none() {
            file = file
                .comment(
                    "Without `report_work`, a service that omits or repeats its work can pass.",
                )
                .fields(&json!({ "unchecked": "anything" }));
        }
        file.into_text()
    }

    fn app(&self) -> Value {
        let dependencies: Map<_, _> = self
            .dependencies
            .iter()
            .map(|dependency| (dependency.name.clone(), json!(dependency.address)))
            .collect();
        json!({
            "name": Self::APP,
            "command": self.command,
            "publishes": false,
            "consumes": false,
            "dependencies": (!dependencies.is_empty()).then_some(dependencies),
            "port": self.port,
            "kill": self.kill,
            "restarts": self.restarts.then_some(true),
            "allow_other_users": self.allows_other_users.then_some(true),
        })
    }

    fn steps(&self, drill: ServiceDrill, profile: &Profile) -> Vec<Value> {
        let wait = json!({ "wait_consumed": { "idle": self.idle.map(time) } });
        let outage = (drill == ServiceDrill::Outage).then(|| time(self.outage));
        let mut steps = self.place(FEW_ORDERS, drill);
        steps.push(wait.clone());
        for round in self.rounds(drill, profile) {
            let fault = json!({ "fault": round.fault, "call": round.call, "for": outage });
            steps.push(json!({ "begin_fault": fault }));
            steps.extend(self.place(round.orders, drill));
            steps.push(json!({ "end_fault": {} }));
            let leaves_work = [ServiceDrill::Crash, ServiceDrill::SlowJob].contains(&drill);
            steps.extend(leaves_work.then(|| wait.clone()));
        }
        steps.extend(self.place(FEW_ORDERS, ServiceDrill::NoFault));
        steps.push(wait);
        if let Some(work) = &self.work {
            steps.push(json!({ "report_work": { "command": work } }));
        }
        steps
    }

    fn place(&self, orders: u64, drill: ServiceDrill) -> Vec<Value> {
        match &self.orders {
            Orders::Sent(templates) => {
                // The faults of servers and connections hit in the middle of the orders.
                let every = (drill >= ServiceDrill::Delay).then_some("10ms");
                let step = |template: &OrderTemplate| {
                    let (subject, payload) = (template.subject(), template.payload());
                    json!({ "send": { "subject": subject, "payload": payload, "orders": orders, "every": every } })
                };
                templates.iter().map(step).collect()
            }
            Orders::Driven(command) => {
                let mut within = Duration::from_secs(120);
                if drill == ServiceDrill::Outage {
                    within += self.outage;
                }
                let drive = json!({ "command": command, "orders": orders, "within": time(within) });
                vec![json!({ "drive": drive })]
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

fn time(duration: Duration) -> String {
    humantime::format_duration(duration).to_string()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::scenario::load;

    #[test]
    fn the_commands_of_a_user_stay_text() {
        let command = "printf '%s\\n' \"a\" '''\n[[step]]\nwipe = \"n1\"\n\\";
        let service = Service {
            command: command.to_owned(),
            directory: String::from("."),
            orders: Orders::Driven(command.to_owned()),
            work: Some(command.to_owned()),
            dependencies: Vec::new(),
            is_exactly_once: true,
            is_ordered: false,
            definitions: Vec::new(),
            streams: Vec::new(),
            port: None,
            kill: Some(command.to_owned()),
            restarts: false,
            allows_other_users: false,
            idle: None,
            outage: Duration::ZERO,
            nodes: 1,
        };
        let text = service.scenario(ServiceDrill::NoFault, &Profile::default());
        let file: Value = toml::from_str(&text).unwrap();
        for field in [
            "/app/0/command",
            "/app/0/kill",
            "/step/0/drive/command",
            "/step/4/report_work/command",
        ] {
            assert_eq!(file.pointer(field).unwrap(), command, "{field}");
        }
        assert_eq!(load(Path::new("x.toml"), &text).unwrap().steps.len(), 5);
    }
}
