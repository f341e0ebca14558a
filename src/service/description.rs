//! The service that the user has described.

use std::time::Duration;

use lifeboat_check::history::DeliveryGuarantee;

use crate::spec::{Dependency, OrderTemplate};

const CONTAINER_TOOLS: [&str; 4] = ["docker", "docker-compose", "podman", "podman-compose"];

/// The service of a user, with paths as seen from the directory of its scenarios.
#[derive(Debug, Clone)]
pub(crate) struct Service {
    pub(crate) command: String,
    pub(crate) directory: String,
    pub(crate) orders: Orders,
    pub(crate) work: Option<String>,
    pub(crate) dependencies: Vec<Dependency>,
    pub(crate) guarantee: DeliveryGuarantee,
    pub(crate) is_ordered: bool,
    pub(crate) definitions: Vec<String>,
    pub(crate) streams: Vec<DefinedStream>,
    pub(crate) port: Option<u16>,
    pub(crate) kill: Option<String>,
    pub(crate) restarts: bool,
    pub(crate) allows_other_users: bool,
    pub(crate) idle: Option<Duration>,
    pub(crate) outage: Duration,
    pub(crate) nodes: u8,
}

#[derive(Debug, Clone)]
pub(crate) enum Orders {
    Sent(Vec<OrderTemplate>),
    Driven(String),
}

#[derive(Debug, Clone)]
pub(crate) struct DefinedStream {
    pub(crate) name: String,
    pub(crate) replicas: u64,
    pub(crate) consumers: Vec<String>,
}

impl Service {
    pub(super) const APP: &str = "service";

    /// SIGKILL would end only the client of the container engine.
    pub(super) fn needs_kill_command(&self) -> bool {
        let mut programs = self
            .command
            .split_whitespace()
            .filter_map(|word| word.rsplit('/').next());
        self.kill.is_none() && programs.any(|program| CONTAINER_TOOLS.contains(&program))
    }
}
