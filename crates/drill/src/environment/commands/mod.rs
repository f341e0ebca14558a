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

use super::context::DrillContext;
use super::step_error::{Outcome, not_run};
use contexts::secrets_of;
use output::OutputLog;

impl DrillContext<'_> {
    /// Starts a shell command in the directory that the scenario has for them.
    pub(crate) fn start_command(&self, launch: &Launch<'_>) -> Outcome<RunningCommand> {
        let start = || {
            let surroundings = self.surroundings(launch)?;
            let clusters = self.clusters.all();
            let logins =
                clusters.flat_map(|one| one.accounts().iter().chain([one.system_credentials()]));
            let secrets = logins
                .chain(self.setup.access.logins())
                .flat_map(secrets_of)
                .collect();
            let log = OutputLog::open(&self.artifacts.command_log(launch.label), secrets)?;
            RunningCommand::start(
                &launch.command.text,
                &self.setup.command_directory,
                surroundings,
                log,
            )
        };
        start().map_err(|error| {
            let directory = self.setup.command_directory.display();
            not_run(format!("cannot start a command in {directory}: {error}"))
        })
    }
}
