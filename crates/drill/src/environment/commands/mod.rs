//! Runs the shell commands of users, so that they reach the clusters of the drill and end with it.

mod contexts;
mod output;
mod process;
mod stores;
mod variables;
mod wrappers;

use std::path::PathBuf;

pub use contexts::{CliContext, write_contexts};
pub(crate) use process::RunningCommand;
pub use wrappers::DrillServers;

use super::context::DrillContext;
use super::step_error::{Outcome, not_run};
use contexts::secrets_of;
use output::OutputLog;

impl DrillContext<'_> {
    /// Starts a shell command in the directory of the scenario. It reaches the current cluster at `urls`. Its output is
    /// appended to `commands/LABEL.log` in the artifacts. `paths` are more variables.
    pub(crate) fn start_command(
        &self,
        label: &str,
        command: &str,
        urls: &[String],
        paths: &[(String, PathBuf)],
    ) -> Outcome<RunningCommand> {
        let start = || {
            let mut surroundings = self.surroundings(urls)?;
            let paths = paths.iter().map(|(name, path)| (name.into(), path.into()));
            surroundings.variables.extend(paths);
            let clusters = self.clusters.all();
            let logins =
                clusters.flat_map(|one| one.accounts().iter().chain([one.system_credentials()]));
            let secrets = logins.flat_map(secrets_of).collect();
            let log = OutputLog::open(&self.artifacts.command_log(label), secrets)?;
            RunningCommand::start(command, &self.setup.directory, surroundings, log)
        };
        start().map_err(|error| {
            let directory = self.setup.directory.display();
            not_run(format!("cannot start a command in {directory}: {error}"))
        })
    }
}
