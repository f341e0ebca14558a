//! Tests the calculation against a target whose servers have a given amount left.

mod account;
mod limits;
mod uploads;

use semver::Version;
use serde_json::{Value, json};

use super::{Answer, Capacity, Demand, Footprint, Occupant, Probe, Probed, Servers};
use crate::backup::plan::placement::Placement;
use lifeboat_model::internal::config::Storage;

const MIB: u64 = 1 << 20;

#[derive(Clone)]
struct Target {
    /// What each server can still reserve, in MiB. A single server is standalone.
    free: Vec<u64>,
    version: Option<Version>,
    /// The response to `$JS.API.INFO`.
    totals: Value,
    occupants: Vec<Occupant>,
    /// Whether probes for room fail.
    is_mute: bool,
    /// Whether the account rejects a probe with five replicas.
    limits_replicas: bool,
}

impl Target {
    fn with_free(free: &[u64]) -> Self {
        Self {
            free: free.to_vec(),
            version: Some(Version::new(2, 15, 1)),
            totals: json!({}),
            occupants: Vec::new(),
            is_mute: false,
            limits_replicas: false,
        }
    }

    fn on(self, minor: u64, patch: u64) -> Self {
        let version = Some(Version::new(2, minor, patch));
        Self { version, ..self }
    }

    fn with_account_limit(self, mib: u64) -> Self {
        let totals = json!({ "limits": { "max_storage": mib * MIB } });
        Self { totals, ..self }
    }

    fn having(mut self, stream: Footprint) -> Self {
        self.occupants.push(occupant(stream));
        self
    }

    fn mute(self) -> Self {
        Self {
            is_mute: true,
            ..self
        }
    }

    /// Returns the result of a calculation, and the probes that it has needed.
    fn trace<T>(&self, calculation: impl Fn(&Capacity) -> Probed<T>) -> (T, Vec<Probe>) {
        let totals = serde_json::from_value(self.totals.clone()).unwrap();
        let mut capacity = Capacity::new(&totals, self.occupants.clone(), self.free.len() == 1);
        let mut probes = Vec::new();
        loop {
            match calculation(&capacity) {
                Ok(result) => return (result, probes),
                Err(probe) => {
                    assert!(!probes.contains(&probe), "{probe:?} is sent twice");
                    capacity.add(probe.clone(), self.answer(&probe));
                    probes.push(probe);
                }
            }
        }
    }

    fn answer(&self, probe: &Probe) -> Answer {
        let all = self.free.len();
        let (servers, bytes) = match *probe {
            Probe::Servers(_) => {
                let oldest = self.version.clone();
                let count = oldest.as_ref().map(|_| all);
                return Answer::Servers(Servers { count, oldest });
            }
            _ if self.is_mute => return Answer::Unknown(String::from("denied")),
            Probe::Everywhere { .. } if self.limits_replicas => return Answer::NoRoom,
            Probe::Everywhere { bytes, .. } | Probe::Beside { bytes, .. } => (all, bytes),
            Probe::OnServers { servers, bytes, .. } => (servers.try_into().unwrap(), bytes),
        };
        match self
            .free
            .iter()
            .filter(|free| **free * MIB >= bytes)
            .count()
            >= servers
        {
            true => Answer::Room,
            false => Answer::NoRoom,
        }
    }
}

/// Describes a stream in files, with sizes in MiB.
fn stream(replicas: u64, reserved: u64, stored: u64) -> Footprint {
    Footprint {
        storage: Storage::File,
        replicas,
        reserved: reserved * MIB,
        stored: stored * MIB,
    }
}

fn in_memory(stream: Footprint) -> Footprint {
    let storage = Storage::Memory;
    Footprint { storage, ..stream }
}

/// Puts a stream on the first servers.
fn occupant(footprint: Footprint) -> Occupant {
    Occupant {
        name: String::from("OLD"),
        footprint,
        leader: Some(String::from("n1")),
        followers: (2..=footprint.replicas)
            .map(|number| format!("n{number}"))
            .collect(),
    }
}

fn new(footprint: Footprint) -> Demand {
    let config = json!({ "storage": footprint.storage.name() });
    Demand {
        footprint,
        placement: Placement::servers_of(config.as_object().unwrap(), false),
        replaced: None,
        has_new_name: true,
    }
}

fn replacing(old: Footprint, footprint: Footprint) -> Demand {
    Demand {
        replaced: Some(occupant(old)),
        has_new_name: false,
        ..new(footprint)
    }
}

#[test]
fn room_on_all_servers_is_asked_for_once() {
    let (placement, target) = (
        new(stream(1, 0, 0)).placement,
        Target::with_free(&[10, 10, 5]),
    );
    let probes_after = |first: &dyn Fn(&Capacity) -> Probed<()>| {
        let (_, probes) = target.trace(|capacity| {
            capacity.servers(None)?;
            first(capacity)?;
            capacity.everywhere(&placement, 4 * MIB).cloned()
        });
        probes.len() - 2
    };

    let everywhere =
        |mib| probes_after(&|capacity| capacity.everywhere(&placement, mib * MIB).map(drop));
    assert_eq!([3, 5, 6].map(everywhere), [1, 0, 1]);
    let on_servers = |servers| {
        probes_after(&|capacity| capacity.on_servers(&placement, servers, 4 * MIB).map(drop))
    };
    assert_eq!([2, 3].map(on_servers), [1, 0]);
}
