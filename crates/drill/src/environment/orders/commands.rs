//! Runs the commands of the user that place orders and list the work.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::timeout;

use crate::environment::commands::Launch;
use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, not_run};
use crate::history::DRIVER;
use lifeboat_spec::internal::{CommandSpec, HostTools};

pub(super) const RETRY_DELAY: Duration = Duration::from_millis(300);
const GRACE: Duration = Duration::from_secs(5);
const MAX_OUTPUT_BYTES: u64 = 64 << 20;
const SHOWN_LINES: usize = 3;
const BYTE_ORDER_MARK: char = '\u{feff}';

pub(super) struct UserCommand<'c> {
    /// The name of its log.
    pub(super) label: &'c str,
    /// Commands that run at once need different files for their output.
    pub(super) output_name: &'c str,
    pub(super) text: &'c str,
    pub(super) variables: Vec<(&'c str, String)>,
    pub(super) within: Duration,
}

/// A command that has ended.
pub(super) struct Output {
    pub(super) text: String,
    /// How it has failed, with the end of its standard error.
    pub(super) failure: Option<String>,
}

impl Output {
    pub(super) fn lines(&self) -> impl Iterator<Item = &str> {
        self.text
            .trim_start_matches(BYTE_ORDER_MARK)
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
    }
}

impl DrillContext<'_> {
    /// The command gets the real addresses of the dependencies, so that no fault hits its calls.
    pub(super) async fn run_for_output(&self, command: UserCommand<'_>) -> Outcome<Output> {
        let UserCommand {
            label,
            output_name,
            text: command,
            mut variables,
            within,
        } = command;
        let path = self
            .artifacts
            .command_log(output_name)
            .with_extension("out");
        let path = std::path::absolute(path).map_err(not_run)?;
        for app in self.apps.named().iter().rev() {
            variables.extend(
                app.instances()
                    .port()
                    .map(|port| ("LIFEBOAT_PORT", port.to_string())),
            );
        }
        let dependencies = self.setup.apps.iter().flat_map(|app| &app.dependencies);
        variables.extend(
            dependencies.map(|dependency| (dependency.name.as_str(), dependency.address.clone())),
        );
        let mut paths = Vec::from_iter(
            variables
                .into_iter()
                .map(|(name, value)| (name.to_owned(), PathBuf::from(value))),
        );
        paths.push((String::from("LIFEBOAT_OUTPUT"), path.clone()));
        let spec = CommandSpec {
            text: format!("exec >\"$LIFEBOAT_OUTPUT\"; {command}"),
            user: None,
            host_tools: HostTools::Run,
        };
        let mut running = self.start_command(&Launch {
            label,
            command: &spec,
            addresses: &self.addresses_of_app(self.own_client(DRIVER).await?.urls()),
            paths: &paths,
            is_script: false,
        })?;
        let failure = match timeout(within, running.wait()).await {
            Ok(Ok(status)) => (!status.success()).then(|| format!("ended with {status}")),
            Ok(Err(error)) => return Err(not_run(error)),
            Err(_) => Some(format!("did not end within {within:?}")),
        };
        let lines = running.end(GRACE).await;
        let errors = lines[lines.len().saturating_sub(SHOWN_LINES)..].join(" | ");
        let text = read_output(&path);
        // The shell has written the file itself.
        let masked = self
            .secrets(command)
            .mask(text.as_deref().unwrap_or_default());
        std::fs::write(&path, masked).map_err(not_run)?;
        Ok(Output {
            text: text?,
            failure: failure.map(|failure| {
                if errors.is_empty() {
                    failure
                } else {
                    format!("{failure}: {errors}")
                }
            }),
        })
    }
}

fn read_output(path: &Path) -> Outcome<String> {
    let mut bytes = Vec::new();
    // A shell creates no file if the command has a syntax error.
    if let Ok(file) = File::open(path) {
        file.take(MAX_OUTPUT_BYTES + 1)
            .read_to_end(&mut bytes)
            .map_err(not_run)?;
    }
    if bytes.len() as u64 > MAX_OUTPUT_BYTES {
        return Err(not_run(
            "it printed more than 64 MiB; let it list only recent work",
        ));
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
