//! Runs the shell commands of users, so that they reach the clusters of the drill and end with it.

mod confinement;
mod contexts;
mod denials;
mod host_tools;
mod landlock;
mod launch;
mod output;
mod process;
mod stores;
mod variables;
mod wrappers;

pub(crate) use confinement::check_confinement;
pub use contexts::{CliContext, write_contexts};
pub(crate) use launch::Launch;
pub(crate) use process::RunningCommand;
pub use wrappers::DrillServers;

use std::io;

use super::context::DrillContext;
use super::step_error::{Outcome, not_run};
use contexts::secrets_of;
use lifeboat_spec::internal::access::{Scripts, Secrets, insert_secrets};
use output::OutputLog;

impl DrillContext<'_> {
    /// Starts a shell command in the directory that the scenario has for them.
    pub(crate) fn start_command(&self, launch: &Launch<'_>) -> Outcome<RunningCommand> {
        let start = || {
            let surroundings = self.surroundings(launch)?;
            let text = insert_secrets(&launch.command.text).map_err(io::Error::other)?;
            Scripts::read(&text, &self.setup.command_directory)
                .check_line_endings()
                .map_err(io::Error::other)?;
            let secrets = self.secrets(&text);
            let log = OutputLog::open(&self.artifacts.command_log(launch.label), secrets)?;
            RunningCommand::start(&text, &self.setup.command_directory, surroundings, log)
        };
        start().map_err(|error| {
            let directory = self.setup.command_directory.display();
            not_run(format!("cannot start a command in {directory}: {error}"))
        })
    }

    /// Returns what the output of a command must not show: the user's secrets, and the logins of the drill.
    pub(crate) fn secrets(&self, command: &str) -> Secrets {
        let mut secrets = Secrets::inherited();
        secrets.learn(command);
        for other in self.setup.commands() {
            secrets.learn(&other.text);
        }
        let clusters = self.clusters.all();
        let logins = clusters.flat_map(|cluster| {
            cluster
                .accounts()
                .iter()
                .chain([cluster.system_credentials()])
        });
        let values = logins
            .chain(self.setup.access.logins())
            .flat_map(secrets_of);
        for value in values {
            secrets.add(&value);
        }
        secrets
    }
}
