//! What is known of the room on a target, and the probes that find out more.

use std::collections::BTreeMap;

use semver::Version;

use super::account::Account;
use super::demand::Occupant;
use crate::backup::plan::placement::Placement;
use lifeboat_client::internal::AccountTotals;

pub(crate) const MAX_REPLICAS: u64 = 5;
/// Less than this is not worth a request to a cluster, or a note if a request fails.
pub(super) const NEGLIGIBLE_BYTES: u64 = 1 << 20;

/// A question to the servers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Probe {
    /// Which servers does this cluster have, or else the domain?
    Servers(Option<String>),
    /// Can every server of a placement reserve these bytes?
    Everywhere { placement: Placement, bytes: u64 },
    /// Can this number of servers reserve them?
    OnServers {
        placement: Placement,
        servers: u64,
        bytes: u64,
    },
    /// Can a standalone server reserve them beside an existing stream?
    Beside { stream: String, bytes: u64 },
}

/// A result, or the probe that it needs first.
pub(crate) type Probed<T> = Result<T, Probe>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    Room,
    NoRoom,
    /// The reason why the probe has failed.
    Unknown(String),
    Servers(Servers),
}

/// Neither field is set if no server responds to a ping.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Servers {
    pub(crate) count: Option<usize>,
    pub(crate) oldest: Option<Version>,
}

pub(crate) struct Capacity {
    pub(super) account: Account,
    pub(super) occupants: Vec<Occupant>,
    pub(crate) is_standalone: bool,
    /// The most bytes for which all servers of a placement were found to have room. Later plans can begin with it.
    pub(crate) confirmed: BTreeMap<Placement, u64>,
    answers: BTreeMap<Probe, Answer>,
}

impl Capacity {
    pub(crate) fn new(
        totals: &AccountTotals,
        occupants: Vec<Occupant>,
        is_standalone: bool,
    ) -> Self {
        Self {
            account: Account::new(totals, &occupants),
            occupants,
            is_standalone,
            confirmed: BTreeMap::new(),
            answers: BTreeMap::new(),
        }
    }

    pub(crate) fn add(&mut self, probe: Probe, answer: Answer) {
        let everywhere = match &probe {
            Probe::Everywhere { placement, bytes } => Some((placement, *bytes)),
            Probe::OnServers {
                placement,
                servers,
                bytes,
            } => {
                let count = self.servers(placement.cluster()).unwrap_or_default().count;
                (count == usize::try_from(*servers).ok()).then_some((placement, *bytes))
            }
            Probe::Servers(_) | Probe::Beside { .. } => None,
        };
        if let Some((placement, bytes)) = everywhere.filter(|_| answer == Answer::Room) {
            let confirmed = self.confirmed.entry(placement.clone()).or_default();
            *confirmed = bytes.max(*confirmed);
        }
        self.answers.insert(probe, answer);
    }

    pub(super) fn answer(&self, probe: Probe) -> Probed<&Answer> {
        self.answers.get(&probe).ok_or(probe)
    }

    pub(super) fn servers(&self, cluster: Option<&str>) -> Probed<Servers> {
        Ok(
            match self.answer(Probe::Servers(cluster.map(str::to_owned)))? {
                Answer::Servers(servers) => servers.clone(),
                Answer::Room | Answer::NoRoom | Answer::Unknown(_) => Servers::default(),
            },
        )
    }

    pub(super) fn everywhere(&self, placement: &Placement, bytes: u64) -> Probed<&Answer> {
        if bytes <= self.confirmed.get(placement).copied().unwrap_or(0) {
            return Ok(&Answer::Room);
        }
        let placement = placement.clone();
        self.answer(Probe::Everywhere { placement, bytes })
    }

    pub(super) fn on_servers(
        &self,
        placement: &Placement,
        servers: u64,
        bytes: u64,
    ) -> Probed<&Answer> {
        let placement = placement.clone();
        self.answer(Probe::OnServers {
            placement,
            servers,
            bytes,
        })
    }
}
