//! Writes the scenario of each drill of a service.

use lifeboat_check::history::DeliveryGuarantee;
use serde_json::{Map, Value, json};

use super::batch::Batch;
use super::description::Service;
use super::drills::ServiceDrill;
use super::profile::Profile;
use lifeboat_drill::internal::scenario::Document;

impl Service {
    pub fn scenario(&self, batch: &Batch, profile: &Profile) -> String {
        let drill = batch.drill;
        let name = drill.name();
        let faults: Vec<_> = batch.faults.iter().map(|fault| fault.name()).collect();
        // Only a fault may cost an order.
        let is_strict =
            drill == ServiceDrill::NoFault && self.guarantee == DeliveryGuarantee::AtMostOnce;
        let head = json!({
            "name": name,
            "about": format!("The service does the work of each order, with the fault {}.", faults.join(", then ")),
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
            "app": [self.app(batch)],
            "expect": {
                "lost": "nothing",
                "delivery": if is_strict { DeliveryGuarantee::ExactlyOnce } else { self.guarantee },
                "min_acknowledged": 1,
                "ordered": self.is_ordered.then_some(true),
                // A new consumer starts from the beginning.
                "repeats": (drill == ServiceDrill::DeletedConsumer).then_some("any"),
            },
        });
        let mut file = Document::default()
            .fields(&head)
            .list("step", &self.sections(batch, profile).concat())
            .tables(&tables);
        // The command reports that gap once, after it has tried all faults.
        if self.guarantee != DeliveryGuarantee::AtLeastOnce && self.work.is_none() {
            file = file
                .comment(
                    "Without `report_work`, a service that omits or repeats its work can pass.",
                )
                .fields(&json!({ "unchecked": "anything" }));
        }
        file.into_text()
    }

    fn app(&self, batch: &Batch) -> Value {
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
            "real_timers": batch.has_real_timers.then_some(true),
            "allow_other_users": self.allows_other_users.then_some(true),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use super::*;
    use crate::service::Orders;
    use lifeboat_drill::internal::scenario::load;

    #[test]
    fn the_commands_of_a_user_stay_text() {
        let command = "printf '%s\\n' \"a\" '''\n[[step]]\nwipe = \"n1\"\n\\";
        let service = Service {
            command: command.to_owned(),
            directory: String::from("."),
            orders: Orders::Driven(command.to_owned()),
            work: Some(command.to_owned()),
            dependencies: Vec::new(),
            guarantee: DeliveryGuarantee::ExactlyOnce,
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
        let text = service.scenario(&Batch::single(ServiceDrill::NoFault), &Profile::default());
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
