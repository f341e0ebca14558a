//! Runs the commands of the user that place orders and list the work, and reads the IDs that they print.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use tokio::time::timeout;

use super::reports::Report;
use crate::environment::commands::Launch;
use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, not_run};
use crate::history::DRIVER;
use crate::spec::{CommandSpec, HostTools};
use crate::traffic::IdSearch;

const GRACE: Duration = Duration::from_secs(5);
const MAX_OUTPUT_BYTES: u64 = 64 << 20;
const MAX_ID_BYTES: usize = 256;
const SHOWN_LINES: usize = 3;
/// A service can open its own port some time after it has connected to NATS.
const ACCEPTS_WITHIN: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_millis(300);
/// Work can follow its acknowledgement by this time, as with a batch that is written later.
const SETTLES_WITHIN: Duration = Duration::from_secs(3);

/// A command that has ended.
struct Output {
    text: String,
    /// How it has failed, with the end of its standard error.
    failure: Option<String>,
}

impl Output {
    fn lines(&self) -> impl Iterator<Item = &str> {
        self.text
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
    }
}

impl DrillContext<'_> {
    /// A fault can make the command fail, so only the printed IDs count.
    pub(crate) async fn drive_orders(
        &self,
        command: &str,
        orders: u64,
        within: Duration,
    ) -> Outcome {
        if self.has_service_failed() {
            return Ok(());
        }
        self.begin_orders();
        let started = Instant::now();
        let output = loop {
            let prefix = format!("d{:012x}", fastrand::Rng::new().u64(..1 << 48));
            let variables = vec![
                ("LIFEBOAT_ORDERS", orders.to_string()),
                ("LIFEBOAT_PREFIX", prefix),
            ];
            let output = self
                .run_for_output("drive", command, variables, within)
                .await?;
            if output.lines().next().is_some()
                || self.has_service_failed()
                || started.elapsed() >= ACCEPTS_WITHIN
            {
                break output;
            }
            pause_for(RETRY_DELAY).await;
        };
        let mut known = self.service.lock().orders.placed.clone();
        if known.is_empty() && output.lines().next().is_none() {
            let failure = output
                .failure
                .map_or_else(String::new, |failure| format!(", and {failure}"));
            return Err(not_run(format!(
                "it printed no ID{failure}; let it print the ID of each accepted order on a line"
            )));
        }
        for id in output.lines() {
            if id.len() > MAX_ID_BYTES || id.contains(char::is_whitespace) {
                return Err(not_run(
                    "it printed a line that is not an ID; let it print only the ID of each accepted order, and all else to standard error",
                ));
            }
            if !known.insert(id.to_owned()) {
                return Err(not_run(format!(
                    "it printed the ID {id} twice; each order needs a new one, which can begin with $LIFEBOAT_PREFIX"
                )));
            }
        }
        self.record_orders(output.lines().map(str::to_owned).collect());
        Ok(())
    }

    /// Repeats the command until it lists every order, or the list stays the same.
    pub(crate) async fn report_work(
        &self,
        command: &str,
        consumer: Option<&str>,
        within: Duration,
    ) -> Outcome {
        let placed = self.service.lock().orders.placed.clone();
        let (mut work, mut changed_at) = (Vec::new(), Instant::now());
        let started = Instant::now();
        loop {
            let output = self
                .run_for_output("work", command, Vec::new(), within)
                .await?;
            // `grep` exits with 1 if it finds nothing, and `cat` if the file does not exist yet.
            let is_early = output.text.is_empty() && started.elapsed() < SETTLES_WITHIN;
            if let Some(failure) = output.failure.as_ref().filter(|_| !is_early) {
                return Err(not_run(format!("it {failure}")));
            }
            let listed = find_orders(&output, &placed);
            let is_complete = BTreeSet::from_iter(&listed).len() == placed.len();
            if listed.len() != work.len() {
                changed_at = Instant::now();
            }
            work = listed;
            if (is_complete && output.failure.is_none())
                || changed_at.elapsed() >= SETTLES_WITHIN
                || started.elapsed() >= within
            {
                break;
            }
            pause_for(RETRY_DELAY).await;
        }
        self.record_report(Report::Processed {
            consumer: consumer.map(str::to_owned),
            items: work.into_iter().map(String::into_bytes).collect(),
        });
        Ok(())
    }

    /// The command gets the real addresses of the dependencies, so that no fault hits its calls.
    async fn run_for_output(
        &self,
        label: &str,
        command: &str,
        mut variables: Vec<(&str, String)>,
        within: Duration,
    ) -> Outcome<Output> {
        let path = self.artifacts.command_log(label).with_extension("out");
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

/// Returns the IDs of this drill in each line. Other lines are the work of other drills.
fn find_orders(output: &Output, placed: &BTreeSet<String>) -> Vec<String> {
    let search = IdSearch::new(placed);
    let ids = output.lines().flat_map(|line| {
        if placed.contains(line) {
            BTreeSet::from([line])
        } else {
            search.find(line.as_bytes())
        }
    });
    ids.map(str::to_owned).collect()
}
