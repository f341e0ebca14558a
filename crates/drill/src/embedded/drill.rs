//! A drill before it runs.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::{Error, Result};
use super::results::DrillResult;
use super::running::RunningDrill;
use super::servers::{self, ARTIFACTS};
use crate::drill::{check_requirements, run_drill};
use crate::environment::{DrillSettings, Silent, check_configs};
use crate::scenario::{Catalog, Scenario, ScenarioRecorder, Source, load_unfinished};

/// A scenario, and the options to run it.
///
/// As for the command line, `LIFEBOAT_SERVER`, `LIFEBOAT_SERVER_VERSION`, `LIFEBOAT_OFFLINE` and `LIFEBOAT_RUNTIME`
/// choose the server and where it runs. A missing server is downloaded.
#[derive(Debug, Clone)]
#[must_use]
pub struct Drill {
    path: PathBuf,
    text: String,
    server_version: Option<String>,
    artifacts: PathBuf,
    seed: Option<u64>,
}

impl Drill {
    /// Loads a scenario file, or a built-in drill by its name.
    ///
    /// # Errors
    /// If there is neither, or the scenario is invalid.
    pub fn load(file_or_name: impl AsRef<Path>) -> Result<Self> {
        let name = file_or_name.as_ref().to_string_lossy();
        let found = Catalog::built_in().and_then(|catalog| catalog.find_text(&name));
        let (path, text) = found.map_err(Error::new)?;
        Self::new(path, text)
    }

    /// Reads the text of a scenario file. Its paths and commands start in the working directory. For [`Self::start`],
    /// it needs no steps.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn parse(text: &str) -> Result<Self> {
        Self::new(PathBuf::from("scenario"), text.to_owned())
    }

    fn new(path: PathBuf, text: String) -> Result<Self> {
        load_unfinished(&path, &text).map_err(Error::new)?;
        Ok(Self {
            path,
            text,
            server_version: None,
            artifacts: PathBuf::from(ARTIFACTS),
            seed: None,
        })
    }

    /// Runs this version of nats-server, such as `2.14.6` or `2.14`.
    pub fn server_version(mut self, version: &str) -> Self {
        self.server_version = Some(version.to_owned());
        self
    }

    /// Creates the directory of the run in this directory, instead of `lifeboat-runs`.
    pub fn artifacts(mut self, directory: impl Into<PathBuf>) -> Self {
        self.artifacts = directory.into();
        self
    }

    /// Sets the seed of all random choices.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Runs all steps and checks the result, like `lifeboat drill run`.
    ///
    /// # Errors
    /// If the drill could not run. A drill that fails is no error: see [`DrillResult::ensure_passed`].
    pub async fn run(self) -> Result<DrillResult> {
        let source = Source::parse(&self.path, self.text.clone()).map_err(Error::new)?;
        let settings = self.settings(&source.scenario).await?;
        let record = Box::pin(run_drill(&source, &settings, Arc::new(Silent))).await;
        record.map(DrillResult::new).map_err(Error::new)
    }

    /// Starts the cluster, the streams and the workload, like `lifeboat lab up`. No step runs yet.
    ///
    /// # Errors
    /// If the cluster did not start.
    pub async fn start(self) -> Result<RunningDrill> {
        let scenario = load_unfinished(&self.path, &self.text).map_err(Error::new)?;
        let settings = self.settings(&scenario).await?;
        let started = ScenarioRecorder::start(&self.path, &self.text);
        let (recorder, planned) = started.map_err(Error::new)?;
        RunningDrill::start(recorder, planned, settings).await
    }

    async fn settings(&self, scenario: &Scenario) -> Result<DrillSettings> {
        let servers = servers::find(self.server_version.as_deref(), None).await?;
        let (name, version) = (&scenario.name, &servers.binary.version);
        if let Some(required) = scenario
            .servers
            .as_ref()
            .filter(|_| !scenario.applies_to(version))
        {
            let text = format!("{name} applies to nats-server {required}, not {version}");
            return Err(Error::new(text));
        }
        check_requirements(scenario, servers.runtime).map_err(Error::new)?;
        let checked = check_configs(&scenario.setup, &servers.binary, servers.offline).await;
        checked.map_err(Error::new)?;
        Ok(DrillSettings {
            server: servers.binary,
            runtime: servers.runtime,
            artifacts_root: self.artifacts.clone(),
            seed: self.seed,
            offline: servers.offline,
        })
    }
}
