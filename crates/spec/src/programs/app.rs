//! `[[app]]`: an application that runs during the drill, and whose traffic is recorded.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use super::command::{CommandSpec, HostTools};
use super::dependency::Dependency;
use crate::at::{At, Result, check_name};
use crate::cluster::AccessSpec;
use crate::values::Within;
use lifeboat_check::history::Roles;

const MAX_APPS: usize = 16;

/// An application. It starts before the first step, and runs until the end.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AppTable {
    /// Name of the application
    name: At<String>,
    /// Shell command, run in the directory of the scenario; it has to connect to `$NATS_URL`
    #[schemars(title = "text")]
    command: At<String>,
    /// User of `config` or `credentials`, whose permissions apply [default: the drill's own]
    user: Option<String>,
    /// Whether it has to publish after the last step [default: if it did before]
    publishes: Option<bool>,
    /// Whether it has to consume after the last step [default: if it did before]
    consumes: Option<bool>,
    /// Time limit to connect after a start, and to work again after the last step [default: 60s]
    #[serde(default)]
    within: Within,
    /// Require TLS, with a new certificate whose CA is in `$NATS_CA` [default: if another field for TLS is set, or `tls` of the cluster]
    tls: Option<At<bool>>,
    /// PEM file with a server certificate that the application trusts, instead of a new one
    #[schemars(title = "path")]
    tls_certificate: Option<At<String>>,
    /// PEM file with the private key of that certificate
    #[schemars(title = "path")]
    tls_key: Option<At<String>>,
    /// Expect the TLS handshake before the greeting of the server, like `handshake_first`
    #[serde(default)]
    tls_first: bool,
    /// Accept any login from every user of this machine, who can then read all streams
    #[serde(default)]
    allow_other_users: bool,
    /// Port of `$NATS_URL` on 127.0.0.1, for an application with a fixed address [default: a free one]
    #[schemars(range(min = 1, max = 65535))]
    port: Option<At<u64>>,
    /// Databases and other services that faults can slow and fail, such as `{ DATABASE = "127.0.0.1:5432" }`; each variable gets the address of a proxy
    #[serde(default)]
    dependencies: BTreeMap<At<String>, At<String>>,
    /// Shell command that ends an instance which SIGKILL does not reach, such as `docker rm --force $LIFEBOAT_INSTANCE`
    #[schemars(title = "text")]
    kill: Option<At<String>>,
    /// Start it again if it exits, as a supervisor would
    #[serde(default)]
    restarts: bool,
    /// After a fault, wait for `ack_wait` and the delays of its NAKs, instead of letting its unfinished messages come again at once
    #[serde(default)]
    real_timers: bool,
}

/// The TLS of an application's addresses.
#[derive(Debug, Clone)]
pub struct AppTls {
    /// The paths of the certificate and its key, as the scenario has them. Without them, the drill creates both.
    pub files: Option<(String, String)>,
    pub is_first: bool,
}

#[derive(Debug, Clone)]
pub struct AppSpec {
    pub name: String,
    /// Empty for a client of a test or a lab.
    pub command: String,
    pub user: Option<String>,
    pub roles: Roles,
    pub within: Duration,
    pub tls: Option<AppTls>,
    pub allows_other_users: bool,
    pub port: Option<u16>,
    pub dependencies: Vec<Dependency>,
    pub kill: Option<String>,
    pub restarts: bool,
    pub has_real_timers: bool,
}

impl AppSpec {
    /// The name of all clients at the addresses of a lab. That of an `[[app]]` can't have a space.
    pub const GUESTS: &str = "own clients";

    /// An application without a process, which may do what it wants to, and when it wants to.
    pub fn of_client(name: &str) -> Self {
        let mut roles = Roles::default();
        (roles.publishes, roles.consumes) = (Some(false), Some(false));
        roles.may_disconnect = true;
        Self {
            name: name.to_owned(),
            command: String::new(),
            user: None,
            roles,
            within: *Within::default(),
            tls: None,
            allows_other_users: false,
            port: None,
            dependencies: Vec::new(),
            kill: None,
            restarts: false,
            has_real_timers: false,
        }
    }

    pub fn command_spec(&self) -> CommandSpec {
        CommandSpec {
            text: self.command.clone(),
            user: self.user.clone(),
            host_tools: HostTools::Run,
        }
    }

    /// Checks whether it can run beside other applications.
    pub fn check_among<'a>(
        &self,
        others: impl Iterator<Item = &'a Self>,
    ) -> std::result::Result<(), String> {
        let (name, others) = (&self.name, Vec::from_iter(others));
        check_name(name, "app name")?;
        if others.iter().any(|other| other.name == *name) {
            return Err(format!("duplicate app `{name}`"));
        }
        if others.len() == MAX_APPS {
            return Err(format!("a scenario has at most {MAX_APPS} apps"));
        }
        Ok(())
    }
}

pub fn check_command(command: &At<String>, example: &str) -> Result<()> {
    if command.trim().is_empty() || command.contains('\0') {
        return Err(command.error(format!("expected a shell command, such as `{example}`")));
    }
    Ok(())
}

impl AppTable {
    pub fn resolve_all(tables: &[Self], access: &AccessSpec) -> Result<Vec<AppSpec>> {
        let mut apps: Vec<AppSpec> = Vec::new();
        for table in tables {
            let (name, command) = (&table.name, &table.command);
            check_command(command, "python worker.py")?;
            if let Some(kill) = &table.kill {
                check_command(kill, "docker rm --force $LIFEBOAT_INSTANCE")?;
            }
            let port = table
                .port
                .as_ref()
                .map(|port| port.in_range(1..=65535, "as a port"))
                .transpose()?;
            let dependencies = table.dependencies.iter().map(|(name, address)| {
                Dependency::new(name, address).map_err(|error| name.error(error.to_string()))
            });
            let mut roles = Roles::default();
            (roles.publishes, roles.consumes) = (table.publishes, table.consumes);
            let app = AppSpec {
                name: (**name).clone(),
                command: (**command).clone(),
                user: table.user.clone(),
                roles,
                within: *table.within,
                tls: table.resolve_tls(access)?,
                allows_other_users: table.allow_other_users,
                port: port.and_then(|port| port.try_into().ok()),
                dependencies: dependencies.collect::<Result<_>>()?,
                kill: table.kill.as_deref().cloned(),
                restarts: table.restarts,
                has_real_timers: table.real_timers,
            };
            app.check_among(apps.iter())
                .map_err(|text| name.error(text))?;
            apps.push(app);
        }
        Ok(apps)
    }

    fn resolve_tls(&self, access: &AccessSpec) -> Result<Option<AppTls>> {
        let files = match (&self.tls_certificate, &self.tls_key) {
            (Some(certificate), Some(key)) => Some(((**certificate).clone(), (**key).clone())),
            (Some(one), None) | (None, Some(one)) => {
                return Err(one.error("set both `tls_certificate` and `tls_key`, or neither"));
            }
            (None, None) => None,
        };
        let (is_implied, is_first) = (files.is_some() || self.tls_first, self.tls_first);
        match &self.tls {
            Some(tls) if !**tls && is_implied => {
                Err(tls.error("the other fields for TLS need it: remove them, or `tls = false`"))
            }
            tls => {
                let is_set = is_implied || tls.as_deref().copied().or(access.tls) == Some(true);
                Ok(is_set.then_some(AppTls { files, is_first }))
            }
        }
    }
}
