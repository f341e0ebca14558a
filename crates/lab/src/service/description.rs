//! The service that the user has described.

use std::time::Duration;

use lifeboat_check::history::DeliveryGuarantee;

use lifeboat_spec::internal::{Dependency, OrderTemplate};

const CONTAINER_TOOLS: [&str; 4] = ["docker", "docker-compose", "podman", "podman-compose"];

/// The service of a user, with paths as seen from the directory of its scenarios.
#[derive(Debug, Clone)]
pub struct Service {
    pub command: String,
    pub directory: String,
    pub orders: Orders,
    pub work: Option<String>,
    pub dependencies: Vec<Dependency>,
    pub guarantee: DeliveryGuarantee,
    pub is_ordered: bool,
    pub definitions: Vec<String>,
    pub streams: Vec<DefinedStream>,
    pub port: Option<u16>,
    pub kill: Option<String>,
    pub restarts: bool,
    pub allows_other_users: bool,
    pub idle: Option<Duration>,
    pub outage: Duration,
    pub nodes: u8,
}

#[derive(Debug, Clone)]
pub enum Orders {
    Sent(Vec<OrderTemplate>),
    Driven(String),
}

#[derive(Debug, Clone)]
pub struct DefinedStream {
    pub name: String,
    pub replicas: u64,
    pub consumers: Vec<String>,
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
